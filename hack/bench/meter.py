"""The `--meter` benchmark, which compares the cost of pods under the meter, an empty webhook and a ResourceQuota."""

import asyncio
from collections.abc import Callable, Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from dataclasses import dataclass
from functools import partial
from pathlib import Path

from hack.bench import clients, pods, servers, wrk
from hack.bench.cluster import Cluster, Installation
from hack.bench.contender import CONNECTIONS, Contender
from hack.bench.report import Table, say
from hack.bench.servers import BenchError

_CONTROLLERS = ("deployment", "replicaset")


@dataclass(frozen=True, slots=True)
class MeterScale:
    """The size of the benchmark. See the command-line options for the meaning of each field."""

    lives: int
    deployment: int
    rounds: int
    seconds: int
    rates: Sequence[int]


class MeterComparison:
    """Runs the `--meter` benchmark.

    `installations` maps the name of a column to a checkout and its number of replicas. Each gets a cluster, and the
    empty webhook and the ResourceQuota share another. The clusters run until the ExitStack `running` is closed.
    """

    def __init__(self, installations: Mapping[str, tuple[Path, int]], scale: MeterScale, running: ExitStack) -> None:
        self._scale = scale
        self._running = running
        self._failed: list[str] = []
        say("starting the clusters")
        with ThreadPoolExecutor() as threads:
            metered = threads.map(lambda name: self._metered(name, *installations[name]), installations)
            peers = self._peers()
            self._metered_ones = list(metered)
        self._contenders = [*self._metered_ones, *peers]

    def tables(self) -> Iterator[Table]:
        """Runs all measurements. If one setup fails, the others continue, and BenchError is raised at the end."""
        # The lifecycle is measured first, because the other measurements leave their pods behind.
        if self._scale.lives:
            life = self._table("CPU time for a pod's life, ms")
            self._turns(self._contenders, self._lives, life)
            yield life
        for rate in self._scale.rates:
            paced = self._table(f"CPU time for a pod's life at {rate} pods/s, ms")
            self._turns(self._contenders, partial(self._arrivals, rate), paced)
            yield paced
        everyday = self._table("Creating pods")
        self._rounds(self._single_creates, everyday)
        with_quota = [contender for contender in self._contenders if contender.pods.quota]
        self._turns(with_quota, self._deployment, everyday)
        yield everyday
        creates = self._table(f"A burst over {CONNECTIONS} connections")
        self._rounds(self._creates, creates)
        self._turns(self._metered_ones, self._count, creates)
        yield creates
        if self._failed:
            raise BenchError(f"failed: {', '.join(self._failed)}")

    def _metered(self, name: str, checkout: Path, replicas: int) -> Contender:
        cluster = Installation(checkout, replicas, self._running, _CONTROLLERS)
        asyncio.run(clients.prepare(cluster.api, pods.WITHOUT_QUOTA, pods.UNDER_METER))
        asyncio.run(clients.seconds_until_ready(cluster.api, *pods.CLAIMS.setup))
        cluster.start_meters()
        asyncio.run(clients.seconds_until_ready(cluster.api, pods.METER))
        return Contender(name, cluster, pods.UNDER_METER).warmed_up()

    def _peers(self) -> list[Contender]:
        cluster = Cluster(self._running)
        cluster.start_controllers(_CONTROLLERS)
        webhook, client_config = self._running.enter_context(servers.idle_webhook(cluster.api))
        cluster.parts["meter or webhook"] = [webhook]
        idle = pods.under_webhook(client_config)
        asyncio.run(clients.prepare(cluster.api, idle, pods.UNDER_RESOURCE_QUOTA, pods.WITHOUT_QUOTA))
        return [
            Contender("Empty webhook", cluster, idle).warmed_up(),
            Contender("ResourceQuota", cluster, pods.UNDER_RESOURCE_QUOTA).warmed_up(),
        ]

    def _rounds(self, turn: Callable[[Contender, Table], None], table: Table) -> None:
        for number in range(self._scale.rounds):
            self._turns(self._contenders[:: -1 if number % 2 else 1], turn, table)

    def _turns(self, contenders: list[Contender], turn: Callable[[Contender, Table], None], table: Table) -> None:
        for contender in contenders:
            try:
                if contender.name not in self._failed:
                    turn(contender, table)
            except* (BenchError, TimeoutError) as errors:
                say(f"{contender.name} has failed, and is left out: {errors.exceptions[0]!r}")
                self._failed.append(contender.name)

    def _lives(self, contender: Contender, table: Table) -> None:
        count = self._scale.lives
        contender.cluster.wait_quiet()
        first = contender.cluster.cpu_seconds()
        last = first
        for stage in contender.lives(count):
            before = last
            last = contender.cluster.cpu_seconds()
            table.add(stage, contender.name, _ms_each(before, last, count)["all"])
        spent = _ms_each(first, last, count)
        say(f"{contender.name}: {spent['all']:.1f} ms for a pod's life")
        for part, ms in spent.items():
            table.add(f"whole life: {part}", contender.name, ms)

    def _arrivals(self, per_second: int, contender: Contender, table: Table) -> None:
        contender.cluster.wait_quiet()
        before = contender.cluster.cpu_seconds()
        count = contender.arrivals(per_second)
        spent = _ms_each(before, contender.cluster.cpu_seconds(), count)
        say(f"{contender.name}: {spent['all']:.1f} ms for a pod's life at {per_second} pods/s")
        for part, ms in spent.items():
            table.add(part, contender.name, ms)

    def _single_creates(self, contender: Contender, table: Table) -> None:
        checked, unchecked = contender.single_create_ms()
        table.add("Latency of one create (ms)", contender.name, checked)
        table.add("… more than without a quota", contender.name, checked - unchecked)

    def _deployment(self, contender: Contender, table: Table) -> None:
        replicas = self._scale.deployment
        seconds = contender.deployment_seconds(replicas)
        say(f"{contender.name}: {seconds:.1f} s for the Deployment")
        table.add(f"A Deployment of {replicas:,} pods (s)", contender.name, seconds)
        contender.cluster.wait_quiet()

    def _creates(self, contender: Contender, table: Table) -> None:
        cluster = contender.cluster
        workload = contender.pods
        existing = contender.existing(workload)
        counters = contender.counters()
        before = cluster.cpu_seconds()
        load = wrk.create(cluster.api, workload, connections=CONNECTIONS, seconds=self._scale.seconds)
        say(f"{contender.name}: {load.per_second:.0f} creates/s, {load.failed} failed")
        cluster.wait_quiet()
        table.add("Creates per second", contender.name, load.per_second)
        table.add("Median latency (ms)", contender.name, load.median_ms)
        table.add("Failed creates", contender.name, load.failed)
        after = cluster.cpu_seconds()
        created = contender.existing(workload) - existing
        for part, ms in _ms_each(before, after, created).items():
            row = "CPU time per create (ms)" if part == "all" else f"… {part}"
            table.add(row, contender.name, ms)
        for what, count in contender.counters().items():
            row = f"{what.capitalize()} per 100 creates"
            table.add(row, contender.name, (count - counters[what]) / created * 100)

    def _count(self, contender: Contender, table: Table) -> None:
        """Checks that the quota counts exactly the existing pods.

        It waits for the reservations of abandoned creates to expire.
        """
        existing = contender.existing(contender.pods)
        contender.wait_used(existing)
        table.add("Pods at the end, all counted", contender.name, existing)

    def _table(self, title: str) -> Table:
        return Table(title, [contender.name for contender in self._contenders])


def _ms_each(before: Mapping[str, float], after: Mapping[str, float], count: int) -> dict[str, float]:
    """Returns the CPU time per pod in milliseconds, for each component of the cluster.

    The key `all` contains the total.
    """
    spent = {part: (after[part] - before[part]) / count * 1e3 for part in after}
    return {"all": sum(spent.values()), **spent}
