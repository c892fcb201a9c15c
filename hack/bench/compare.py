"""Compares commits or options: python -m hack.bench.compare main . '. --v=3'

Each variant is a commit, or `.` for the working tree, followed by options of `quotaapi serve`. The first one is the
baseline. The speed of a machine varies from second to second, and that of a program from process to process. So the
variants take turns in short rounds, in random order, and their processes are replaced several times.

With --together they run at the same time on one core instead. They then meet the same disturbances, which makes the
ratios of CPU times more precise on a busy machine. Rates say nothing in this mode, and are left out.
"""

import argparse
import itertools
import math
import os
import random
import shlex
import subprocess
import tempfile
import time
from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager
from pathlib import Path
from statistics import fmean, median, stdev
from typing import Final

from apis.meta.encoding.codec import encode
from hack.bench import fixtures
from hack.bench.http_client import Address, Connection, head
from hack.bench.installation import Installation, installation
from hack.bench.plots import number
from hack.bench.processes import resident_mb
from hack.bench.report import table
from tests.builders import a_profile
from tests.faults.releases import START
from tests.harness.server import ROOT

_SHOOTS: Final = f"namespaces/{fixtures.NAMESPACE}/shoots"
_LOADS: Final = {
    "create:1": 30,
    "create:20": 120,
    "create:100": 300,
    "patch:20": 120,
    "get:20": 300,
    "list:1": 3,
    "watch:100": 20,
}
"""Requests in a round, by verb and number of connections. For `watch`, one connection patches while 100 watch.
`list` returns all shoots that were created so far."""
_WATCHED: Final = "cloudprofiles"
_PROFILE: Final = "watched"
_CONNECTIONS: Final = 100
_CPU: Final = "µs of CPU"

Samples = defaultdict[str, defaultdict[int, list[float]]]
"""By what was measured and by the variant's position: one value for each round."""


class Variant:
    """A running server. Its connections stay open, unlike wrk's, so that short rounds do not measure TLS handshakes."""

    def __init__(
        self,
        made: Installation,
        connections: Sequence[Connection],
        watchers: Sequence[Connection] = (),
    ) -> None:
        self.made = made
        self._connections = connections
        self._watchers = watchers
        self._serial = 0

    def round(self, load: str) -> Mapping[str, float]:
        verb, width = load.split(":")
        count = _LOADS[load]
        requests = [self._request(verb) for _ in range(count)]
        cpu, started = self.made.server_cpu(), time.perf_counter()
        if verb == "watch":
            _closed_loop(self._connections[:1], requests)
            self._receive_events()
        else:
            _closed_loop(self._connections[: int(width)], requests)
        return {
            "per second": count / (time.perf_counter() - started),
            _CPU: (self.made.server_cpu() - cpu) / count * 1e6,
        }

    def _request(self, verb: str) -> bytes:
        if verb == "get":
            return head("GET", f"{_SHOOTS}/shoot-1")
        self._serial += 1
        if verb == "list":
            # Lists with equal selectors would share their work.
            return head("GET", f"{_SHOOTS}?labelSelector=team!={self._serial}")
        if verb in ("patch", "watch"):
            body = b'{"metadata":{"labels":{"serial":"%d"}}}' % self._serial
            method, path, kind = "PATCH", f"{_WATCHED}/{_PROFILE}", "merge-patch+json"
            if verb == "patch":
                path = f"{_SHOOTS}/shoot-{1 + self._serial % _CONNECTIONS}"
        else:
            body = fixtures.template().replace("NAME", f"shoot-{self._serial}").encode()
            method, path, kind = "POST", _SHOOTS, "json"
        headers = f"Content-Type: application/{kind}\r\n"
        return head(method, path, headers=headers, length=len(body)) + body

    def _receive_events(self) -> None:
        last = b'"serial":"%d"' % self._serial
        for watcher in self._watchers:
            received = b""
            while last not in received:
                received = received[-len(last) :] + watcher.receive()


def _closed_loop(connections: Sequence[Connection], requests: Sequence[bytes]) -> None:
    """Each connection sends the next request when it has a response."""
    unsent = iter(requests)
    for connection in connections:
        connection.send(next(unsent))
    for connection in itertools.islice(itertools.cycle(connections), len(requests)):
        if (status := connection.answer().status) not in (200, 201):
            raise RuntimeError(f"unexpected status {status}")
        if request := next(unsent, None):
            connection.send(request)


def main(arguments: Sequence[str] | None = None) -> None:
    parser = argparse.ArgumentParser("python -m hack.bench.compare", description=__doc__)
    parser.add_argument("variants", nargs="+")
    parser.add_argument("--starts", type=int, default=4, help="processes for each variant")
    parser.add_argument("--rounds", type=int, default=10, help="rounds for each process")
    parser.add_argument("--load", action="append", choices=_LOADS, help="VERB:CONNECTIONS")
    parser.add_argument("--together", action="store_true", help="compare CPU times only")
    options = parser.parse_args(arguments)
    samples: Samples = defaultdict(lambda: defaultdict(list))
    for _ in range(options.starts):
        with ExitStack() as stack:
            running = list(enumerate(stack.enter_context(_served(v)) for v in options.variants))
            run = _together if options.together else _in_turn
            for load in list(options.load or _LOADS) * options.rounds:
                positions, variants = zip(*random.sample(running, len(running)), strict=True)
                for position, found in zip(positions, run(variants, load), strict=True):
                    for what, value in found.items():
                        samples[f"{load}, {what}"][position].append(value)
            for position, variant in running:
                samples["MB at the end"][position].append(resident_mb(variant.made.server.pid))
    print(_table(options.variants, samples))


def _in_turn(variants: Sequence[Variant], load: str) -> Sequence[Mapping[str, float]]:
    return [variant.round(load) for variant in variants]


def _together(variants: Sequence[Variant], load: str) -> Sequence[Mapping[str, float]]:
    for variant in variants:
        os.sched_setaffinity(variant.made.server.pid, {max(os.sched_getaffinity(0))})
    with ThreadPoolExecutor(len(variants)) as threads:
        return list(threads.map(lambda variant: {_CPU: variant.round(load)[_CPU]}, variants))


@contextmanager
def _served(description: str) -> Iterator[Variant]:
    commit, *arguments = shlex.split(description)
    with ExitStack() as stack:
        program = ["-m", "quotaapi"]
        if commit != ".":
            tree = stack.enter_context(tempfile.TemporaryDirectory(prefix="quotaapi-bench-"))
            archive = subprocess.check_output(["git", "archive", commit], cwd=ROOT)
            subprocess.run(["tar", "-x", "-C", tree], input=archive, check=True)
            start = Path(tree, "start.py")
            start.write_text(START)
            program = [str(start)]
        made = stack.enter_context(installation(program=program, arguments=arguments))
        made.prepare()
        address = Address.of(made.server)
        connections = [stack.enter_context(Connection(address)) for _ in range(_CONNECTIONS)]
        watchers = [stack.enter_context(Connection(address)) for _ in range(_CONNECTIONS)]
        connections[0].post(_WATCHED, encode(a_profile(name=_PROFILE))).expect(201)
        for watcher in watchers:
            watcher.send(head("GET", f"{_WATCHED}?watch=1&timeoutSeconds=86400"))
            if not watcher.receive().startswith(b"HTTP/1.1 200"):
                raise RuntimeError("a watch was refused")
        variant = Variant(made, connections, watchers)
        variant.round("create:100")  # warms up
        yield variant


def _table(variants: Sequence[str], samples: Samples) -> str:
    lines = [
        [what, number(median(of[0])), *(ratio(of[n], of[0]) for n in range(1, len(variants)))]
        for what, of in samples.items()
    ]
    return table(("", *variants), lines)


def ratio(values: Sequence[float], baseline: Sequence[float]) -> str:
    """The geometric mean of the ratios of all rounds, with two standard errors."""
    logs = [math.log(value / base) for value, base in zip(values, baseline, strict=True)]
    mean = math.exp(fmean(logs))
    error = 2 * mean * stdev(logs) / math.sqrt(len(logs)) if len(logs) > 1 else math.inf
    return f"{mean:.3f} ± {error:.3f}"


if __name__ == "__main__":
    main()
