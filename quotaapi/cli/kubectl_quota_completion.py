"""Shell completion of `kubectl quota`. kubectl finds it as `kubectl_complete-quota` on the PATH.

kubectl passes the words after `quota`, of which the last is being typed and may be empty. It expects one candidate
per line, and then a colon with one of Cobra's ShellCompDirectives.
"""

import argparse
import asyncio
import re
import sys
from collections.abc import Sequence
from contextlib import redirect_stderr
from dataclasses import dataclass
from io import StringIO
from typing import Final

from apis.garden.v1beta1.budget import budget_metrics
from apis.garden.v1beta1.common import quota_of
from apis.meta.unstructured import dict_at, own_namespace
from apis.meta.values import Object
from quotaapi.cli.connection_flags import kubeconfig_of, overrides_of
from quotaapi.cli.kubectl_quota_flags import AMOUNT, COMMANDS, QUOTA, add_common, parsers
from quotaapi.cli.parser import CommandParser
from quotaapi.console.calls import if_allowed
from quotaapi.console.names import full_name, metric_word
from quotaapi.console.plugin.requests import read_requests
from quotaapi.console.plugin.scope import chosen_quotas
from quotaapi.console.plugin.session import Session, connect
from quotaapi.kube.errors import KubeError
from quotaapi.kube.kube_api import ClusterAccessError

FILES: Final = 0
NO_SPACE: Final = 2
NO_FILES: Final = 4

_SECONDS: Final = 3
"""How long a shell may hang while names are looked up."""
_POSITIONAL: Final = {"approve": "REQUEST", "deny": "REQUEST", "extend": "CLUSTER"}
_LOOKED_UP: Final = ("NAMESPACE", "METRIC", QUOTA, AMOUNT, *_POSITIONAL.values())
_HELP_ENTRY: Final = re.compile(r"^  (-\S+(?: \S+)*)", re.MULTILINE)


@dataclass(frozen=True, slots=True)
class Slot:
    """The place of the word that is being typed. It takes one of the `words`, or a value of the kind `metavar`."""

    words: Sequence[str] = ()
    metavar: str = ""


def main(argv: Sequence[str] | None = None) -> int:
    *before, typed = (sys.argv[1:] if argv is None else argv) or [""]
    if typed.startswith("--") and "=" in typed:
        flag, _, typed = typed.partition("=")
        before.append(flag)
    slot = slot_after(before, typed)
    words = _look_up(slot.metavar, before) if slot.metavar in _LOOKED_UP else slot.words
    directive = {"FILE": FILES, AMOUNT: NO_FILES | NO_SPACE}.get(slot.metavar, NO_FILES)
    lines = [*sorted({word for word in words if word.startswith(typed)}), f":{directive}"]
    sys.stdout.write("\n".join(lines) + "\n")
    return 0


def slot_after(before: Sequence[str], typed: str) -> Slot:
    """Returns what may follow the words `before`, given the beginning of it."""
    parser, commands = parsers()
    flags, command, arguments, awaited = _flags(parser), "", 0, ""
    for word in before:
        if awaited:
            awaited = ""
        elif word.startswith("-"):
            awaited = flags.get(word, "")
        elif not command and word in commands:
            command, flags = word, _flags(commands[word])
        else:
            arguments += 1
    if awaited.startswith("{"):
        return Slot(awaited.strip("{}").split(","))
    if awaited:
        return Slot(metavar=awaited)
    if typed.startswith("-"):
        return Slot(list(flags))
    if not command:
        return Slot([f"{name}\t{about}" for name, about in COMMANDS.items()])
    return Slot(metavar="" if arguments else _POSITIONAL.get(command, ""))


def _flags(parser: argparse.ArgumentParser) -> dict[str, str]:
    """Returns each flag with its metavar, if it takes a value. Only its help tells a parser's flags publicly."""
    flags: dict[str, str] = {}
    for entry in _HELP_ENTRY.findall(parser.format_help()):
        spellings = [each.partition(" ") for each in entry.split(", ")]
        metavar = spellings[-1][2].partition(" ")[0]
        flags |= {flag: metavar for flag, _, _ in spellings}
    return flags


def _look_up(metavar: str, before: Sequence[str]) -> list[str]:
    """Asks the server for names. Errors and warnings are dropped, since they would garble the command line."""
    parser = CommandParser("kubectl quota")
    add_common(parser)
    complete = before[:-1] if before[-1] in ("-n", "--namespace") else before
    with redirect_stderr(StringIO()):
        try:
            options, _ = parser.parse_known_args(complete)
            return asyncio.run(asyncio.wait_for(_connected(metavar, options), _SECONDS))
        except (ClusterAccessError, KubeError, OSError, SystemExit):
            return []


async def _connected(metavar: str, options: argparse.Namespace) -> list[str]:
    namespace = "" if options.all_namespaces else options.namespace
    async with connect(kubeconfig_of(options), overrides_of(options), namespace) as session:
        return await _names(session, metavar)


async def _names(session: Session, metavar: str) -> list[str]:
    if metavar == "NAMESPACE":
        found = await session.read_if_possible("/api/v1/namespaces") or {"items": ()}
        return [each["metadata"]["name"] for each in found["items"]]
    if metavar == "CLUSTER":
        return _spellings(await session.list("shoots"), session.namespace)
    quotas = await chosen_quotas(session)
    if metavar == "REQUEST":
        return _spellings(await read_requests(session, quotas, here=True) or (), session.namespace)
    applied = await if_allowed(session.list("appliedquotas")) or ()
    if metavar == QUOTA:
        return [*map(full_name, quotas or ()), *("/".join(quota_of(each)) for each in applied)]
    specs = [each["spec"] for each in (*(quotas or ()), *applied)]
    metrics = (
        name for spec in specs for name in (*dict_at(spec, "metrics"), *budget_metrics(spec))
    )
    return [metric_word(name) + ("=" if metavar == AMOUNT else "") for name in metrics]


def _spellings(objects: Sequence[Object], here: str) -> list[str]:
    return [
        it["metadata"]["name"] if own_namespace(it) == here else full_name(it) for it in objects
    ]
