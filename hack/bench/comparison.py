"""The default benchmark, which compares servers on reads, memory and creates.

The servers take turns, so that they are all measured under the same conditions on the machine.
"""

import asyncio
from collections import Counter
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from statistics import median

from hack.bench import clients, wrk
from hack.bench.report import Table, say
from hack.bench.servers import BenchError, Server

_GET_CONNECTIONS = 20
_EVENTS = 20


@dataclass(frozen=True, slots=True)
class Scale:
    """The size of the benchmark. See the command-line options for the meaning of each field."""

    shoots: int
    watchers: int
    lists: int
    connections: Sequence[int]
    rounds: int
    seconds: int


class Comparison:
    """Runs the default benchmark on servers that don't contain any objects yet."""

    def __init__(self, servers: Sequence[Server], scale: Scale) -> None:
        self._servers = servers
        self._scale = scale
        self._failed_creates: Counter[tuple[str, str]] = Counter()

    def tables(self) -> Iterator[Table]:
        """Runs all measurements, and yields each table as soon as it is complete."""
        for server in self._servers:
            asyncio.run(clients.prepare(server))
        if self._scale.shoots:
            self._fill()
            yield self._reads()
            yield self._memory()
        # Creates come last, because they leave the servers with different numbers of objects.
        yield self._creates()
        yield self._exactness()
        for server in self._servers:
            if server.is_quotaapi:
                say(f"{server.name}: verifying every revision")
                server.verify()

    def _fill(self) -> None:
        for server in self._servers:
            say(f"{server.name}: creating {self._scale.shoots:,} shoots")
            shoots = server.shoots
            asyncio.run(clients.fill(server, self._scale.shoots, [shoots.collection], shoots.build))

    def _reads(self) -> Table:
        scale = self._scale
        table = self._table("reads")
        for server in self._turns("reads"):
            load = wrk.get(server, clients.STORED, scale.shoots, connections=_GET_CONNECTIONS, seconds=scale.seconds)
            if load.failed:
                raise BenchError(f"{load.failed} GETs of {server.name} failed")
            table.add(f"GETs/s, {_GET_CONNECTIONS} connections", server.name, load.per_second)
            listed = asyncio.run(clients.list_ms(server))
            table.add(f"list of {scale.shoots:,} shoots, ms", server.name, listed)
        return table

    def _memory(self) -> Table:
        scale = self._scale
        table = self._table("memory and watches")
        for server in self._servers:
            say(f"{server.name}: watchers and unread lists")
            table.add(f"{scale.shoots:,} shoots: RSS, MB", server.name, server.resident_mb())
            delays, observation = asyncio.run(clients.watch(server, scale.watchers, _EVENTS))
            load = f"{scale.watchers:,} watchers"
            table.add(f"{load}: from a write to the last of them, ms", server.name, median(delays))
            observations = {load: observation}
            # kube-apiserver is left out, since nothing here bounds the memory that it might take.
            if server.is_quotaapi:
                observations[f"{scale.lists:,} unread lists"] = asyncio.run(
                    clients.leave_lists_unread(server, scale.lists, scale.seconds)
                )
            for load, seen in observations.items():
                table.add(f"{load}: peak RSS, MB", server.name, seen.peak_mb)
                table.add(f"{load}: median GET meanwhile, ms", server.name, median(seen.get_ms))
                table.add(f"{load}: slowest GET meanwhile, ms", server.name, max(seen.get_ms))
        return table

    def _creates(self) -> Table:
        scale = self._scale
        table = self._table("Creates under a quota")
        for connections in scale.connections:
            clients_text = f"{connections} connection{'s' if connections > 1 else ''}"
            for server in self._turns(f"creates, {clients_text}"):
                for workload in server.workloads:
                    load = wrk.create(server, workload, connections=connections, seconds=scale.seconds)
                    # Waits for the creates that were in flight, which would slow down the next turn.
                    asyncio.run(clients.usage(server, workload))
                    self._failed_creates[server.name, workload.name] += load.failed
                    row = f"{workload.name}, {clients_text}"
                    say(f"{server.name}: {load.per_second:.0f} creates/s")
                    table.add(f"{row}: creates/s", server.name, load.per_second)
                    table.add(f"{row}: median latency, ms", server.name, load.median_ms)
        return table

    def _exactness(self) -> Table:
        """Compares each quota's usage with the number of existing objects.

        Raises BenchError if quotaapi has miscounted.
        """
        table = self._table("After the load", ratios=False)
        for server in self._servers:
            for workload in server.workloads:
                used, existing = asyncio.run(clients.usage(server, workload))
                failed = self._failed_creates[server.name, workload.name]
                table.add(f"{workload.name} that exist", server.name, existing)
                table.add(f"{workload.name} that the quota counts", server.name, used)
                table.add(f"{workload.name} whose create failed", server.name, failed)
                if server.is_quotaapi and used != existing:
                    raise BenchError(f"{server.name} counts {used} of {existing} {workload.name}")
        return table

    def _turns(self, what: str) -> Iterator[Server]:
        """Yields each server once per round. The order alternates, so that no server always goes first."""
        for number in range(self._scale.rounds):
            say(f"{what}: round {number + 1} of {self._scale.rounds}")
            yield from reversed(self._servers) if number % 2 else self._servers

    def _table(self, title: str, *, ratios: bool = True) -> Table:
        return Table(title, [server.name for server in self._servers], ratios=ratios)
