"""The entry point of `quotaapi doctor`."""

import argparse
import asyncio
import sys
import time
from collections.abc import Sequence
from typing import Final

from quotaapi.cli.connection_flags import add_connection_flags, kubeconfig_of, overrides_of
from quotaapi.cli.doctor.checks import CHECKS, NEED_THE_API, Severity
from quotaapi.cli.doctor.state import ClusterState, read_state
from quotaapi.cli.parser import CommandParser
from quotaapi.kube.api_client import KubeClient
from quotaapi.kube.errors import Forbidden, KubeError
from quotaapi.kube.kube_api import ClusterAccessError

_DESCRIPTION: Final = (
    "Check quotaapi's installation in a cluster, and say how to fix any problems. This only reads, and works even "
    "if quotaapi is down. Exit codes: 0, no errors, although there may be warnings; 1, errors were found; "
    "2, the cluster can't be read."
)


def run(arguments: Sequence[str]) -> int:
    """Runs the command, and returns its exit code."""
    parser = CommandParser("quotaapi doctor", description=_DESCRIPTION)
    add_connection_flags(parser)
    try:
        state = asyncio.run(_read(parser.parse_args(arguments)))
    except (ClusterAccessError, KubeError) as error:
        hint = (
            ". Run this command as a cluster administrator" if isinstance(error, Forbidden) else ""
        )
        print(f"quotaapi doctor: cannot read the cluster: {error}{hint}", file=sys.stderr)
        return 2
    return _report(state)


async def _read(options: argparse.Namespace) -> ClusterState:
    client = await KubeClient.connect(
        kubeconfig_of(options), time.monotonic, overrides=overrides_of(options)
    )
    try:
        return await read_state(client)
    finally:
        await client.close()


def _report(state: ClusterState) -> int:
    has_api = state.api_service is not None and not state.api_error
    severities = set()
    for title, check in CHECKS.items():
        findings = list(check(state))
        if not findings:
            print(f"{'ok' if has_api or check not in NEED_THE_API else 'skipped':8} {title}")
        for finding in findings:
            severities.add(finding.severity)
            print(f"{finding.severity:8} {title}: {finding.problem}\n{'':8} {finding.remedy}")
    return 1 if Severity.ERROR in severities else 0
