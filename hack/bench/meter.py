"""The `--meter` benchmark, which compares the cost of pods under the meter, an empty webhook and a ResourceQuota."""

import asyncio
import uuid
from collections.abc import Callable, Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import Self

from hack.bench import clients, pods, servers, wrk
from hack.bench.cluster import Cluster, Installation, wait
from hack.bench.report import Table, say
from hack.bench.servers import BenchError
from hack.bench.workloads import Workload

_CONNECTIONS = 20

_ARRIVAL_SECONDS = 30
_STAGE_SECONDS = 2
"""The time between two lifecycle stages of a pod, when pods arrive one by one.

It's longer than the interval at which the meter's controller runs, so the meter sees every stage.
"""


@dataclass(frozen=True, slots=True)
class MeterScale:
    """The size of the benchmark. See the command-line options for the meaning of each field."""

    lives: int
    replicas: int
    rounds: int
    seconds: int
    rates: Sequence[int]


@dataclass(frozen=True, slots=True)
class _Contender:
    """One of the setups being compared: a cluster, and pods that go through one kind of admission control."""

    name: str
    cluster: Cluster
    pods: Workload

    def existing(self, workload: Workload) -> int:
        return asyncio.run(clients.count_objects(self.cluster.api, workload))

    def wait_used(self, count: int) -> None:
        """Waits until the quota reports `count` pods. Returns immediately if this setup has no quota."""
        if self.pods.quota:
            wait(
                f"the quota counts {count} pods",
                lambda: asyncio.run(clients.used(self.cluster.api, self.pods)) == count,
            )

    def lives(self, count: int) -> Iterator[str]:
        """Takes `count` new pods through their lifecycle, and yields the name of each stage once the cluster
        has processed it.

        All pods complete one stage before the next begins, so that the meter can't skip a stage for any of
        them.
        """
        prefix = uuid.uuid4().hex[:6]
        for stage, write in pods.life(self.pods.collection, self.pods.build).items():
            writes = (write(f"{prefix}-{number}") for number in range(count))
            asyncio.run(clients.send(self.cluster.api, writes, _CONNECTIONS))
            if stage == "finish":
                self.wait_used(0)
            if stage == "delete" and self.pods is pods.UNDER_METER:
                wait("the claims are gone", lambda: not self.existing(pods.CLAIMS))
            self.cluster.wait_quiet()
            yield stage

    def arrivals(self, per_second: int) -> int:
        """Creates pods at a steady rate, takes each through its lifecycle, and returns the number of pods."""
        prefix = uuid.uuid4().hex[:6]
        stages = pods.life(self.pods.collection, self.pods.build).values()
        names = [f"{prefix}-{number}" for number in range(per_second * _ARRIVAL_SECONDS)]
        lives = ([write(name) for write in stages] for name in names)
        asyncio.run(clients.send_paced(self.cluster.api, lives, per_second, _STAGE_SECONDS))
        if self.pods is pods.UNDER_METER:
            wait("the claims are gone", lambda: not self.existing(pods.CLAIMS))
        return len(names)

    def warmed_up(self) -> Self:
        """Lets the processes open their connections and fill their caches."""
        list(self.lives(_CONNECTIONS))
        return self


def prepare_metering(cluster: Installation) -> None:
    """Creates a namespace for the pods, a quota for them, and a role that allows the meter to read them."""
    asyncio.run(clients.prepare(cluster.api, pods.UNDER_METER))
    asyncio.run(clients.seconds_until_ready(cluster.api, *pods.CLAIMS.setup))


class MeterComparison:
    """Runs the `--meter` benchmark.

    It starts one cluster for each checkout, and another for the empty webhook and the ResourceQuota. The
    clusters run until the ExitStack `running` is closed.
    """

    def __init__(
        self, checkouts: Mapping[str, Path], scale: MeterScale, running: ExitStack
    ) -> None:
        self._scale = scale
        self._running = running
        self._failed: list[str] = []
        say("starting the clusters")
        with ThreadPoolExecutor() as threads:
            metered = threads.map(self._metered, checkouts, checkouts.values())
            peers = self._peers()
            self._metered_ones = list(metered)
        self._contenders = [*self._metered_ones, *peers]

    def tables(self) -> Iterator[Table]:
        """Runs all measurements. If one setup fails, the others continue, and BenchError is raised at the end."""
        # The lifecycle is measured first, because the creates leave the clusters with different numbers of
        # pods.
        life = self._table("CPU time for a pod's life, ms")
        self._turns(self._contenders, self._lives, life)
        yield life
        for rate in self._scale.rates:
            paced = self._table(f"CPU time for a pod's life at {rate} pods/s, ms")
            self._turns(self._contenders, partial(self._arrivals, rate), paced)
            yield paced
        creates = self._table(f"pod creates, {_CONNECTIONS} connections")
        for number in range(self._scale.rounds):
            self._turns(self._contenders[:: -1 if number % 2 else 1], self._creates, creates)
        yield creates
        counted = self._table("after the load", ratios=False)
        self._turns(self._metered_ones, self._count, counted)
        yield counted
        if self._failed:
            raise BenchError(f"failed: {', '.join(self._failed)}")

    def _metered(self, name: str, checkout: Path) -> _Contender:
        cluster = Installation(checkout, self._scale.replicas, self._running)
        prepare_metering(cluster)
        cluster.start_meters()
        asyncio.run(clients.seconds_until_ready(cluster.api, pods.METER))
        return _Contender(name, cluster, pods.UNDER_METER).warmed_up()

    def _peers(self) -> list[_Contender]:
        cluster = Cluster(self._running)
        cluster.start_controllers()
        webhook, client_config = self._running.enter_context(servers.idle_webhook(cluster.api))
        cluster.parts["meter or webhook"] = [webhook]
        idle = pods.under_webhook(client_config)
        asyncio.run(clients.prepare(cluster.api, idle, pods.UNDER_RESOURCE_QUOTA))
        return [
            _Contender("idle webhook", cluster, idle).warmed_up(),
            _Contender("ResourceQuota", cluster, pods.UNDER_RESOURCE_QUOTA).warmed_up(),
        ]

    def _turns(
        self, contenders: list[_Contender], turn: Callable[[_Contender, Table], None], table: Table
    ) -> None:
        for contender in contenders:
            try:
                if contender.name not in self._failed:
                    turn(contender, table)
            except* (BenchError, TimeoutError) as errors:
                say(f"{contender.name} has failed, and is left out: {errors.exceptions[0]!r}")
                self._failed.append(contender.name)

    def _lives(self, contender: _Contender, table: Table) -> None:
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

    def _arrivals(self, per_second: int, contender: _Contender, table: Table) -> None:
        contender.cluster.wait_quiet()
        before = contender.cluster.cpu_seconds()
        count = contender.arrivals(per_second)
        spent = _ms_each(before, contender.cluster.cpu_seconds(), count)
        say(f"{contender.name}: {spent['all']:.1f} ms for a pod's life at {per_second} pods/s")
        for part, ms in spent.items():
            table.add(part, contender.name, ms)

    def _creates(self, contender: _Contender, table: Table) -> None:
        cluster = contender.cluster
        workload = contender.pods
        existing = contender.existing(workload)
        before = cluster.cpu_seconds()
        load = wrk.create(
            cluster.api, workload, connections=_CONNECTIONS, seconds=self._scale.seconds
        )
        say(f"{contender.name}: {load.per_second:.0f} creates/s, {load.failed} failed")
        cluster.wait_quiet()
        table.add("creates/s", contender.name, load.per_second)
        table.add("median latency, ms", contender.name, load.median_ms)
        table.add("creates that failed", contender.name, load.failed)
        after = cluster.cpu_seconds()
        for part, ms in _ms_each(before, after, contender.existing(workload) - existing).items():
            table.add(f"CPU time for each, µs: {part}", contender.name, ms * 1e3)

    def _count(self, contender: _Contender, table: Table) -> None:
        """Checks that the quota counts exactly the existing pods, once the reservations for abandoned creates
        have expired.
        """
        existing = contender.existing(contender.pods)
        contender.wait_used(existing)
        table.add("pods that exist, and that the quota counts", contender.name, existing)

    def _table(self, title: str, *, ratios: bool = True) -> Table:
        contenders = self._contenders if ratios else self._metered_ones
        return Table(title, [contender.name for contender in contenders], ratios=ratios)


def _ms_each(
    before: Mapping[str, float], after: Mapping[str, float], count: int
) -> dict[str, float]:
    """Returns the CPU time per pod in milliseconds, for the whole cluster (key `all`) and for each of its
    components.
    """
    spent = {part: (after[part] - before[part]) / count * 1e3 for part in after}
    return {"all": sum(spent.values()), **spent}
