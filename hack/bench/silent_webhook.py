"""Creates per second while 100 requests of another namespace wait for a silent webhook, relative to before and after.

python -m hack.bench.silent_webhook

Both namespaces use the same quotas, and the in-flight limit applies to all requests. A phase includes the arrival of the
waiting requests and their failure after ten seconds.
"""

import tempfile
import time
from collections.abc import Mapping, Sequence
from contextlib import ExitStack
from itertools import pairwise
from pathlib import Path
from statistics import fmean, harmonic_mean
from typing import Final

from hack.bench import fixtures, wrk
from hack.bench.compare import Variant, ratio
from hack.bench.http_client import Address, Connection, head
from hack.bench.installation import Installation, installation
from tests.builders import a_binding
from tests.harness.admission_folder import AdmissionFolder
from tests.harness.webhooks import WebhookServer, configuration, silent

_NAMESPACE: Final = "garden-silent"
_CONNECTIONS: Final = 100
_PHASES: Final = 3
_SILENT_SECONDS: Final = 10


def main() -> None:
    with ExitStack() as stack:
        made = _install(stack)
        address = Address.of(made.server)
        busy, waiting = (
            [stack.enter_context(Connection(address)) for _ in range(_CONNECTIONS)]
            for _ in range(2)
        )
        load = Variant(made, busy)
        _measure(load, 1)  # warms up
        alone, beside = [_measure(load, 3)], []
        for _ in range(_PHASES):
            beside.append(_beside(load, waiting))
            alone.append(_measure(load, 3))
        for what in alone[0]:
            values = [each[what] for each in beside]
            baseline = [fmean(pair) for pair in pairwise(each[what] for each in alone)]
            print(f"{what}: {fmean(baseline):.0f} alone, ratio {ratio(values, baseline)}")
        made.audit()
        print("every revision is exact")


def _install(stack: ExitStack) -> Installation:
    directory = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="quotaapi-bench-")))
    hooks, folder = (
        stack.enter_context(WebhookServer(directory)),
        AdmissionFolder(directory / "admission"),
    )
    selector = {"matchLabels": {"kubernetes.io/metadata.name": _NAMESPACE}}
    webhook = hooks.webhook(
        "silent.example.com", silent, namespaceSelector=selector, timeoutSeconds=_SILENT_SECONDS
    )
    folder.write(configuration("Validating", "silent", webhook))
    made = stack.enter_context(installation(arguments=folder.arguments, start=False))
    [tokens] = made.server.data_dir.parent.glob("*.tokens.csv")
    tokens.write_text(f"{wrk.TOKEN},bench,bench\n")  # not in system:masters
    made.server.start()
    made.prepare()
    binding = a_binding(name=fixtures.BINDING, namespace=_NAMESPACE, quotas=("total", "each"))
    made.with_api(lambda api: api.have(binding))
    return made


def _beside(load: Variant, waiting: Sequence[Connection]) -> Mapping[str, float]:
    path, kind = f"namespaces/{_NAMESPACE}/shoots", "Content-Type: application/json\r\n"
    for number, connection in enumerate(waiting):
        body = fixtures.template().replace("NAME", f"shoot-{number}").encode()
        connection.send(head("POST", path, headers=kind, length=len(body)) + body)
    found = _measure(load, _SILENT_SECONDS + 0.5)
    if (statuses := {connection.answer().status for connection in waiting}) != {500}:
        raise RuntimeError(f"unexpected statuses {statuses}")
    return found


def _measure(load: Variant, seconds: float) -> Mapping[str, float]:
    rounds, end = [], time.monotonic() + seconds
    while time.monotonic() < end:
        rounds.append(load.round(f"create:{_CONNECTIONS}"))
    return {
        "creates per second": harmonic_mean([each["per second"] for each in rounds]),
        "µs of CPU per create": fmean(each["µs of CPU"] for each in rounds),
    }


if __name__ == "__main__":
    main()
