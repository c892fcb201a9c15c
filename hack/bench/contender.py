"""The ways in which the `--meter` benchmark sends pods through one kind of admission control."""

import asyncio
import time
import uuid
from collections.abc import Iterator
from dataclasses import dataclass
from statistics import median
from typing import Self

from hack.bench import clients, pods
from hack.bench.cluster import Cluster, Installation, wait
from hack.bench.workloads import Workload, Write

CONNECTIONS = 20

_SINGLE_PODS = 12
_DEPLOYMENT_SECONDS = 600
_COUNTERS = {"batches": "quotaapi_admission_batches_total", "conflicts": "quotaapi_admission_conflicts_total"}

_ARRIVAL_SECONDS = 30
_STAGE_SECONDS = 2
"""The time between two lifecycle stages of a pod, when pods arrive one by one.

It's longer than the interval at which the meter's controller runs, so the meter sees every stage.
"""


@dataclass(frozen=True, slots=True)
class Contender:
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

    def counters(self) -> dict[str, float]:
        """Returns the numbers of batches and conflicts in quotaapi's servers so far, if this setup has any."""
        if not isinstance(self.cluster, Installation):
            return {}
        return {what: self.cluster.counter(name) for what, name in _COUNTERS.items()}

    def single_create_ms(self) -> tuple[float, float]:
        """Returns the median latency of creating one pod, with this admission control and without it.

        The two kinds of pods alternate in the same cluster.
        """
        writes = (
            Write(workload.collection, pods.typical_pod(uuid.uuid4().hex))
            for _ in range(_SINGLE_PODS)
            for workload in (self.pods, pods.WITHOUT_QUOTA)
        )
        latencies = asyncio.run(clients.latencies_ms(self.cluster.api, writes))
        return median(latencies[::2]), median(latencies[1::2])

    def deployment_seconds(self, replicas: int) -> float:
        """Creates a Deployment, and returns the time until all of its pods exist."""
        expected = self.existing(self.pods) + replicas
        write = pods.deployment(self.pods, replicas)
        start = time.perf_counter()
        self.cluster.request(write.method, write.path, write.body)
        wait("the Deployment's pods exist", lambda: self.existing(self.pods) >= expected, _DEPLOYMENT_SECONDS)
        return time.perf_counter() - start

    def lives(self, count: int) -> Iterator[str]:
        """Takes `count` new pods through their lifecycle.

        Yields the name of each stage once the cluster has processed it.

        All pods complete one stage before the next begins, so that the meter can't skip a stage for any of
        them.
        """
        prefix = uuid.uuid4().hex[:6]
        for stage, write in pods.life(self.pods.collection, self.pods.build).items():
            writes = (write(f"{prefix}-{number}") for number in range(count))
            asyncio.run(clients.send(self.cluster.api, writes, CONNECTIONS))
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
        list(self.lives(CONNECTIONS))
        return self
