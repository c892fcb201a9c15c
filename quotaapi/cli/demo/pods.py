"""Converts the demo's workloads into the API requests that a meter would have sent for their pods."""

from collections.abc import Iterable, Iterator
from datetime import datetime, timedelta
from typing import Final
from zlib import crc32

from admission.meter_pricing.gpu_slices import GPU
from admission.meter_pricing.price_list import CostPart, MeterPrices
from admission.quota.model.usage import Usage, decode, encode
from apis.garden.v1beta1.common.metric_names import COST
from apis.meta.types.quantity import NANOS
from apis.meta.values import Object
from quotaapi.cli.demo import story_requests
from quotaapi.cli.demo.company import Workload
from quotaapi.cli.demo.story_requests import StoryRequest
from quotaapi.kube.keys import Key
from quotaapi.meter.api_resources import ApiResource

_PODS: Final = ApiResource("", "v1", "pods")
_FRIDAY: Final = 4
_HOUR: Final = timedelta(hours=1)


class Pods:
    """Builds the API requests that create, start and delete the claims of the demo's pods.

    `now` is the time at which the demo's history ends.
    """

    def __init__(self, now: datetime, prices: MeterPrices) -> None:
        self._now = now
        self._prices = prices

    def of_workload(self, workload: Workload) -> Iterator[StoryRequest]:
        """Yields the requests for a workload's running and pending pods."""
        start, end = self._lifetime(workload)
        for index in range(workload.replicas):
            yield from story_requests.run(
                start, end, self._claim(workload, index), _node_labels(workload), self._parts(workload)
            )
        for index in range(workload.replicas, workload.replicas + workload.pending):
            yield from story_requests.admit(self._now - _HOUR, None, self._claim(workload, index))

    def of_batch_job(self, job: Workload) -> Iterator[StoryRequest]:
        """Yields the API requests for a job that ran on every working day until now.

        The job's size varies from day to day.

        A single claim stands for all runs of the job. Its `status.running` is set to each day's size at
        midnight. A separate claim for each run would take three times as many requests, and slow down the
        start of the demo.
        """
        start, _ = self._lifetime(job)
        claim = self._claim(job, 0)
        yield from story_requests.admit(start, self._now, claim)
        midnight = self._now.replace(hour=0, minute=0, second=0)
        previous = 0
        for days in reversed(range(int(job.age))):
            day = midnight - timedelta(days=days)
            quarters = _load(job, day)
            if quarters != previous and day < self._now:
                size = job._replace(cpus=job.cpus * quarters // 4, gpus=job.gpus * quarters // 4)
                running = encode(self._usage(size)) if quarters else None
                yield story_requests.set_running(day, claim, running, _node_labels(job), self._parts(size))
            previous = quarters

    def of_refused(self, workload: Workload) -> Iterator[StoryRequest]:
        """Yields the API requests for a workload whose pods are refused.

        The last request is dated exactly `workload.age` days ago.
        """
        last, _ = self._lifetime(workload)
        pause = min(_HOUR, last - last.replace(hour=0, minute=0, second=0)) / workload.replicas
        for index in range(workload.replicas):
            yield story_requests.refuse(last - index * pause, self._claim(workload, index))

    def cost_between(self, workloads: Iterable[Workload], since: datetime, until: datetime) -> float:
        """Returns how many euros the given workloads cost between `since` and `until`. Pending pods are free."""
        total = 0.0
        for workload in workloads:
            start, end = self._lifetime(workload)
            hours = max((min(end or until, until) - max(start, since)) / _HOUR, 0)
            total += hours * workload.replicas * self._usage(workload)[COST] / NANOS
        return total

    def _claim(self, workload: Workload, index: int) -> Object:
        """Returns the claim for one pod of a workload."""
        kind, name = workload.name.split("/")
        random = f"{crc32(f'{workload}{index}'.encode()):08x}"[:5]
        key = Key(workload.namespace, f"{name}-{index if kind == 'StatefulSet' else random}")
        claim = story_requests.metered(_PODS, key, encode(self._usage(workload)))
        attribution = {"workload": workload.name, "labels": {"owner": workload.owner}}
        claim["spec"]["objectRef"] |= attribution
        return claim

    def _lifetime(self, workload: Workload) -> tuple[datetime, datetime | None]:
        start = self._now - timedelta(days=workload.age)
        return start, start + timedelta(days=workload.days) if workload.days else None

    def _usage(self, workload: Workload) -> Usage:
        """Returns the amounts that one pod counts against quotas.

        These are its resource requests, its cost per hour, and `pods: 1`.
        """
        cpus = workload.cpus
        requests = {"pods": "1", "requests.cpu": str(cpus), "requests.memory": f"{4 * cpus}Gi"}
        usage = decode(requests | ({GPU: str(workload.gpus)} if workload.gpus else {}))
        rates = self._prices.on_node(_node_labels(workload))
        return {**usage, COST: self._prices.cost(usage, rates)}

    def _parts(self, workload: Workload) -> Iterable[CostPart]:
        """Returns the quantities and prices that make up the hourly cost of one pod."""
        return self._prices.parts(self._usage(workload), self._prices.on_node(_node_labels(workload)))


def _node_labels(workload: Workload) -> dict[str, str]:
    return {"nvidia.com/gpu.product": workload.gpu_type}


def _load(job: Workload, day: datetime) -> int:
    """Returns a job's size on a given day, as a number from 0 to 4, where 4 is the job's full size.

    The result is at least 2 on weekdays, and 0 on weekends.
    """
    if day.weekday() > _FRIDAY:
        return 0
    return 2 + crc32(f"{job.name}{day.toordinal() // 2}".encode()) % 3
