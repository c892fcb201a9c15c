"""The `--fleet` benchmark, which compares the hub of many clusters with the hub of one.

Both hubs are stand-alone servers with the same namespaces and claims. The chart runs two servers and two replicas of
each meter, so one simulated replica per cluster is the share of one server.

The hubs are measured at the same time, so that other load on the machine affects them equally. The CPU time of a
create doesn't include what the hub would have used in that time anyway.
"""

import asyncio
import time
from collections.abc import AsyncIterator, Awaitable, Iterator, Sequence
from contextlib import asynccontextmanager
from dataclasses import dataclass
from pathlib import Path

from apis.garden.v1beta1.metering.claim_owners import metered_name
from hack.bench import clients, servers, workloads
from hack.bench.members import API, METERS, RETRIED, Members
from hack.bench.report import Table, say
from hack.bench.servers import TOKEN, BenchError, Server
from hack.bench.workloads import Write, manifest
from quotaapi.kube.api_client import KubeClient
from quotaapi.kube.informer import WATCH_SECONDS

_CONNECTIONS = 20
_CREATES = 1000
_WRITE_PAUSE_SECONDS = 0.02
_LABELS = {"team": "fleet"}
_WORKLOAD = workloads.claims("fleet", _LABELS)


def tables(checkout: Path, clusters: int, claims: int, rounds: int) -> Iterator[Table]:
    """Runs the benchmark with `claims` in all. Raises BenchError if a request fails, or if a watch misses an event."""
    namespaces = [workloads.namespace(f"team-{number}", _LABELS) for number in range(clusters)]
    with (
        servers.quotaapi(f"{clusters} clusters", checkout, namespaces) as large,
        servers.quotaapi("one cluster", checkout, namespaces) as small,
    ):
        yield asyncio.run(_compare(large, small, clusters, claims, rounds))


@dataclass(slots=True)
class _Hub:
    server: Server
    members: Members
    table: Table
    clusters: int
    namespaces: int
    claims: int
    idle_cores: float = 0.0

    async def prepare(self) -> None:
        meter = {"version": "v1", "namespaceSelector": {}}
        writes = [Write(f"{API}/meters", manifest("Meter", name, spec=meter)) for name in METERS]
        writes += (Write(f"{API}/meteredclusters", manifest("MeteredCluster", name, spec={})) for name in self._names())
        await clients.send(self.server, writes, _CONNECTIONS)
        await clients.seconds_until_ready(self.server, *_WORKLOAD.setup)
        # This is faster, because simultaneous writes in one namespace share a transaction.
        by_namespace = sorted(range(self.claims), key=lambda number: number % self.namespaces)
        await clients.send(self.server, map(self._claim, by_namespace))

    async def connect(self, tasks: asyncio.TaskGroup) -> list[asyncio.Task[None]]:
        """Starts the meters one after another, so that their periodic requests are spread evenly."""

        async def join(number: int, name: str) -> list[asyncio.Task[None]]:
            await asyncio.sleep(number * WATCH_SECONDS / self.clusters)
            return await self.members.join(name, tasks)

        started = await asyncio.gather(*(join(number, name) for number, name in enumerate(self._names())))
        return [task for of_cluster in started for task in of_cluster]

    async def measure_idle(self) -> None:
        etcd_before = self.server.etcd.cpu_seconds()
        cpu_seconds, seconds = await self._timed(asyncio.sleep(WATCH_SECONDS))
        self.idle_cores = cpu_seconds / seconds
        self._add("idle CPU of the server, millicores", self.idle_cores * 1e3)
        self._add("idle CPU of etcd, millicores", (self.server.etcd.cpu_seconds() - etcd_before) / seconds * 1e3)
        self._add("memory of the server, MB", self.server.resident_mb())
        self._add("memory of etcd, MB", self.server.etcd.resident_mb())

    async def measure_creates(self) -> None:
        cpu_seconds, seconds = await self._timed(self._create(_CREATES))
        self._add("CPU time of a create, µs", (cpu_seconds - self.idle_cores * seconds) / _CREATES * 1e6)
        self._add("the same, including the idle CPU, µs", cpu_seconds / _CREATES * 1e6)

    async def measure_list(self) -> None:
        """Measures one cluster's list of claims. The figure includes the creates that go on between its pages."""
        before = self.server.cpu_seconds() + self.server.etcd.cpu_seconds()
        async with asyncio.TaskGroup() as tasks, clients.session_for(self.server) as session:
            listing = tasks.create_task(self.members.list_claims(self._names()[0]))
            while not listing.done():
                await clients.send_in(session, self._claim(self.claims))
                self.claims += 1
                await asyncio.sleep(_WRITE_PAUSE_SECONDS)
        cpu_seconds = self.server.cpu_seconds() + self.server.etcd.cpu_seconds() - before
        self._add("CPU time of the server and etcd during a cluster's list, ms", cpu_seconds * 1e3)

    async def check(self) -> None:
        (bill,) = (await self.members.request("GET", "bills"))["items"]
        self._add("gaps", len(bill.get("gaps", ())))
        for status in RETRIED:
            self._add(f"responses with status {status}", self.members.retries[status])
        self._add("repeated lists of claims", self.members.relists)
        if (known := self.members.known_claims) != self.claims:
            raise BenchError(f"{self.server.name}: the meters know {known} of {self.claims} claims")

    def _names(self) -> Sequence[str]:
        return [f"cluster-{number}" for number in range(self.clusters)]

    async def _create(self, count: int) -> None:
        numbers = range(self.claims, self.claims + count)
        self.claims += count
        await clients.send(self.server, map(self._claim, numbers), _CONNECTIONS)

    def _claim(self, number: int) -> Write:
        namespace = f"team-{number % self.namespaces}"
        name = f"pod-{number}"
        cluster = f"cluster-{number % self.clusters}"
        claim = _WORKLOAD.build(metered_name(cluster, "", "pods", namespace, name))
        claim["metadata"]["finalizers"] = ["quota.garden.sapcloud.io/metered"]
        claim["spec"]["objectRef"] = {"cluster": cluster, "resource": "pods", "namespace": namespace, "name": name}
        return Write(workloads.claims_in(namespace), claim)

    async def _timed(self, work: Awaitable[None]) -> tuple[float, float]:
        """Returns the server's CPU time and the elapsed time, in seconds."""
        before = self.server.cpu_seconds()
        start = time.monotonic()
        await work
        return self.server.cpu_seconds() - before, time.monotonic() - start

    def _add(self, row: str, value: float) -> None:
        say(f"{self.server.name}: {row}: {value:.0f}")
        self.table.add(row, self.server.name, value)


@asynccontextmanager
async def _members(hub: Server) -> AsyncIterator[Members]:
    # Unlike a meter's own client, this one has no limit on its connections, so all members can share it.
    client = KubeClient.anonymous(hub.url, hub.directory / "ca.crt", time.monotonic)
    try:
        async with clients.session_for(hub) as session:
            yield Members(session, client.with_token(TOKEN))
    finally:
        await client.close()


async def _compare(large: Server, small: Server, clusters: int, claims: int, rounds: int) -> Table:
    table = Table(f"{claims:,} claims", [large.name, small.name])
    async with _members(large) as of_large, _members(small) as of_small, asyncio.TaskGroup() as tasks:
        hubs = [
            _Hub(large, of_large, table, clusters=clusters, namespaces=clusters, claims=claims),
            _Hub(small, of_small, table, clusters=1, namespaces=clusters, claims=claims),
        ]
        say("creating the claims")
        await asyncio.gather(*(hub.prepare() for hub in hubs))
        say("starting the meters")
        meters = [task for hub in hubs for task in await hub.connect(tasks)]
        await asyncio.gather(*(hub.measure_idle() for hub in hubs))
        for _ in range(rounds):
            await asyncio.gather(*(hub.measure_list() for hub in hubs))
            await asyncio.gather(*(hub.measure_creates() for hub in hubs))
        # By then, every meter has run for long enough to have a gap.
        await asyncio.sleep(WATCH_SECONDS)
        for hub in hubs:
            await hub.check()
        for task in meters:
            task.cancel()
    return table
