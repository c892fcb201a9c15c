"""The `--claims` benchmark, which compares QuotaClaims with Shoots.

It also compares a quota that covers many claims with an empty one.
"""

import asyncio
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, replace
from itertools import product
from uuid import uuid4

from hack.bench import clients, workloads, wrk
from hack.bench.report import Table, say
from hack.bench.servers import BenchError, Server
from hack.bench.workloads import SHOOTS, Object, Workload, Write

_CONNECTIONS = 100
_RATE = f"creates/s, {_CONNECTIONS} connections"
_CREATES = {1: 300, _CONNECTIONS: 1500}
"""How many objects are created to measure their CPU time, by the number of connections."""
_LABELS = {"team": "large"}
_PREFIX = "team-"
_LARGE = workloads.claims(f"{_PREFIX}0", _LABELS)
_ALL = replace(_LARGE, collection=workloads.ALL_CLAIMS)


@dataclass(frozen=True, slots=True)
class ClaimScale:
    """The size of the benchmark. See the command-line options for the meaning of each field."""

    namespaces: int
    claims: int
    rounds: int
    seconds: int

    def labelled_namespaces(self) -> list[Object]:
        """Returns the Namespaces that the large quota selects."""
        return [workloads.namespace(f"{_PREFIX}{n}", _LABELS) for n in range(self.namespaces)]


class ClaimComparison:
    """Runs the `--claims` benchmark on servers that don't contain any objects yet.

    The server `large` knows the labelled namespaces, and receives the large quota. `small` receives Shoots,
    and a new empty quota in each round. `other` runs another checkout, and is only used to compare the CPU
    time of a create with `small`.
    """

    def __init__(self, large: Server, small: Server, other: Server | None, scale: ClaimScale) -> None:
        self._large = large
        self._small = small
        self._other = other
        self._scale = scale
        title = f"{scale.namespaces:,} namespaces with {scale.claims:,} claims"
        self._size = Table(title, [large.name], ratios=False)

    def tables(self) -> Iterator[Table]:
        """Runs all measurements. Raises BenchError if a create fails or a server miscounts."""
        self._fill()
        if self._other is not None:
            yield self._cost_of_creates(self._other)
        rounds = [self._round(number) for number in range(self._scale.rounds)]
        yield _rates("claims and shoots", rounds, {"claims": "claims", "shoots": "shoots"})
        yield _rates("size of the quota", rounds, {"large quota": "large", "empty quota": "claims"})
        name = self._large.name
        for rates in rounds:
            self._size.add(f"{_RATE}, spread over all namespaces", name, rates["spread"])
        self._size.add("claims after the load", name, _counted(self._large, _ALL))
        self._size.add("peak RSS up to then, MB", name, self._large.peak_resident_mb())
        yield self._size
        say("verifying every revision")
        with ThreadPoolExecutor() as threads:
            list(threads.map(Server.verify, (self._large, self._small)))

    def _fill(self) -> None:
        """Creates the claims first and their quota last, so that the new quota has to pick up all existing claims."""
        scale = self._scale
        large = self._large
        for server in filter(None, (self._small, self._other)):
            asyncio.run(clients.prepare(server))
        say(f"creating {scale.claims:,} claims")
        paths = [workloads.claims_in(f"{_PREFIX}{n}") for n in range(scale.namespaces)]
        asyncio.run(clients.fill(large, scale.claims, paths, _LARGE.build))
        say("creating their quota")
        seconds = asyncio.run(clients.seconds_until_ready(large, *_LARGE.setup))
        _counted(large, _ALL)
        self._size.add("from creating the quota until it is Ready, s", large.name, seconds)
        self._size.add("peak RSS until Ready, MB", large.name, large.peak_resident_mb())

    def _cost_of_creates(self, other: Server) -> Table:
        """Compares the CPU time of a create in the two checkouts, for single and for concurrent requests.

        Both servers run at the same time, so that any other load on the machine affects them equally.
        """
        contenders = [("this checkout", self._small), (other.name, other)]
        table = Table("CPU time of a create, µs", [name for name, _ in contenders])
        claims = workloads.claims("compared", {"kubernetes.io/metadata.name": "compared"})
        for _, server in contenders:
            asyncio.run(clients.seconds_until_ready(server, *claims.setup))
        rounds = range(self._scale.rounds)
        for number, workload, connections in product(rounds, (claims, SHOOTS), _CREATES):
            row = f"{workload.name}, {connections} at a time"
            say(f"{row}: round {number + 1} of {len(rounds)}")
            with ThreadPoolExecutor() as threads:
                loads = {
                    name: threads.submit(self._cpu_seconds_per_create, server, workload, connections)
                    for name, server in contenders
                }
            for name, load in loads.items():
                table.add(row, name, load.result() * 1e6)
        return table

    def _cpu_seconds_per_create(self, server: Server, workload: Workload, connections: int) -> float:
        """Returns the CPU time that the server and its etcd together spend on one create."""
        count = _CREATES[connections]
        writes = [Write(workload.collection, workload.build(uuid4().hex[:10])) for _ in range(count)]
        before = server.cpu_seconds() + server.etcd.cpu_seconds()
        asyncio.run(clients.send(server, writes, connections))
        return (server.cpu_seconds() + server.etcd.cpu_seconds() - before) / count

    def _round(self, number: int) -> dict[str, float]:
        """Runs each load once, and returns its rate in creates per second.

        The order is reversed in every other round, so that no load always goes first.
        """
        say(f"creates: round {number + 1} of {self._scale.rounds}")
        name = f"empty-{number}"
        empty = workloads.claims(name, {"kubernetes.io/metadata.name": name})
        asyncio.run(clients.seconds_until_ready(self._small, *empty.setup))
        spread = replace(_LARGE, collection=workloads.claims_in(f"{_PREFIX}NUMBER"))
        turns = [
            ("spread", self._large, spread, _ALL),
            ("large", self._large, _LARGE, _ALL),
            ("claims", self._small, empty, empty),
            ("shoots", self._small, SHOOTS, SHOOTS),
        ]
        rates = {}
        for label, server, workload, counted in reversed(turns) if number % 2 else turns:
            load = wrk.create(
                server,
                workload,
                connections=_CONNECTIONS,
                seconds=self._scale.seconds,
                collections=self._scale.namespaces,
            )
            if load.failed:
                raise BenchError(f"{label}: {load.failed} creates failed")
            _counted(server, counted)
            rates[label] = load.per_second
        return rates


def _rates(title: str, rounds: list[dict[str, float]], loads: dict[str, str]) -> Table:
    """Returns a table that compares the rates of two loads. `loads` maps each column heading to the name of a load."""
    table = Table(title, list(loads))
    for rates in rounds:
        for heading, load in loads.items():
            table.add(_RATE, heading, rates[load])
    return table


def _counted(server: Server, workload: Workload) -> int:
    """Waits for creates that are still in flight, and returns the number of objects.

    Raises BenchError if the quota reports a different number.
    """
    used, existing = asyncio.run(clients.usage(server, workload))
    if used != existing:
        raise BenchError(f"{server.name} counts {used} of {existing} {workload.name}")
    return existing
