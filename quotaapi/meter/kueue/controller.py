"""The loop that deactivates existing Workloads while their budget is spent, and reactivates them afterwards.

`workloads` explains the design. The loop's keys are namespaces. A budget runs out and renews without any write, so
there is nothing to watch, and each namespace with unfinished Workloads is polled.
"""

import asyncio
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field
from datetime import UTC, datetime
from typing import Final, NamedTuple

from apis.garden.v1beta1.metering.meter import PODS
from apis.kubernetes.kueue import workloads_path
from apis.meta import metrics
from apis.meta.values import Object
from quotaapi.kube.controller_loop import Again, ControllerLoop
from quotaapi.kube.errors import KubeError, NotFound, Refused
from quotaapi.kube.informer import Informer
from quotaapi.kube.keys import Key
from quotaapi.kube.objects import find
from quotaapi.meter.kueue import activation
from quotaapi.meter.kueue.budgets import BudgetReader, Budgets
from quotaapi.meter.kueue.demand import metrics_of
from quotaapi.meter.kueue.occupancy import Occupancy
from quotaapi.meter.kueue.workloads import Step, Workload, next_step, origin_of, parse_workload
from quotaapi.meter.service import MeterService

POLL_SECONDS: Final = 10.0
LOW_BUDGET_POLL_SECONDS: Final = 2.0
_PAUSE_SECONDS: Final = 0.5
"""The delay after a change to a Workload, so that one pass handles a burst of changes."""
_WORK_SECONDS: Final = 2.0
"""The time after which a pass over a long queue stops, to read the budgets again and let other namespaces go first."""
_WORKERS: Final = 4

_WAITING: Final = metrics.gauge(
    "quotaapi_meter_deactivated_workloads",
    "Number of Kueue Workloads that are inactive because of a spent budget. All replicas count the same ones.",
)


class _Demand(NamedTuple):
    """The metrics that a Workload would spend. They are predicted again when `basis` changes."""

    basis: object
    metrics: frozenset[str]


@dataclass(slots=True)
class _Namespace:
    """The Workloads of a namespace that are unfinished or labelled, and their demands, both by name."""

    occupancy: Occupancy
    workloads: dict[str, Workload] = field(default_factory=dict)
    demands: dict[str, _Demand] = field(default_factory=dict)


class WorkloadController:
    """Keeps `spec.active` of the cluster's Workloads in line with the budgets. It is idle until Kueue is installed."""

    def __init__(self, service: MeterService, monotonic: Callable[[], float]) -> None:
        self._service = service
        self._cluster = service.context.cluster
        self.budgets = BudgetReader(service)
        self._monotonic = monotonic
        self._namespaces: dict[str, _Namespace] = {}
        self._loop: ControllerLoop[str] = ControllerLoop(
            "meter-kueue", self.reconcile, expected=(KubeError,), workers=_WORKERS, longest_retry_seconds=POLL_SECONDS
        )
        self.informer = Informer(
            self._cluster, workloads_path(), parse_workload, self._changed, optional=True, expected=(NotFound,)
        )

    async def run(self) -> None:
        """Runs until cancelled."""
        async with asyncio.TaskGroup() as tasks:
            tasks.create_task(self.informer.run())
            await self.informer.synced.wait()
            await self._loop.run()

    async def suspend(self, pod: Object, metric: str) -> bool:
        """Deactivates the Workload of a pod that is due for eviction, because the budget for `metric` is spent.

        Returns False if the pod has no Workload. Otherwise, call it again until the pod stops, because the write can
        lose a race. Raises KubeError.
        """
        origin = origin_of(pod)
        namespace = self._namespaces.get(origin.key.namespace)
        workloads = namespace.workloads.values() if namespace else ()
        own = [workload for workload in workloads if origin.links & workload.links]
        for workload in own:
            if workload.is_active and not workload.is_ending:
                budgets = await self.budgets.read(origin.key.namespace)
                if why := budgets.explain({metric}):
                    await activation.deactivate(self._cluster, workload, why, metric)
        return bool(own)

    async def reconcile(self, name: str) -> Again:
        """Makes one pass over the Workloads in a namespace. Raises KubeError."""
        namespace = self._namespaces.get(name)
        if namespace is None:
            return None
        # This copy must be older than the budgets.
        workloads = sorted(namespace.workloads.values(), key=lambda workload: workload.rank)
        budgets = await self.budgets.read(name)
        worked_seconds = 0.0
        admitted = []
        refusals: list[Refused] = []
        for workload in workloads:
            if worked_seconds > _WORK_SECONDS:
                return _PAUSE_SECONDS
            began = self._monotonic()
            with _collecting(refusals):
                why = await self._obstacle(namespace, workload, budgets)
                step = next_step(workload, lacks_budget=bool(why))
                if step is Step.DEACTIVATE_IF_IDLE:
                    admitted.append((workload, why))
                elif step:
                    await self._take(step, workload, why)
            worked_seconds += self._monotonic() - began
            await asyncio.sleep(0)  # Admission reviews must not wait for a long queue.
        # These come last, or Kueue would give their capacity to the same team's queued Workloads.
        await self._release_idle(namespace, admitted, refusals)
        if refusals:
            raise refusals[0]
        return LOW_BUDGET_POLL_SECONDS if budgets.is_low else POLL_SECONDS

    async def _take(self, step: Step, workload: Workload, why: str) -> None:
        if step is Step.REACTIVATE:
            was_waiting = not (workload.is_active or workload.is_finished)
            if await activation.reactivate(self._cluster, workload) and was_waiting:
                self._notify(workload, activation.REACTIVATED)
        elif step is Step.KEEP_WAITING and why == workload.message:
            self._notify(workload, activation.WAITING, why)
        else:
            await activation.deactivate(self._cluster, workload, why)

    async def _release_idle(
        self, namespace: _Namespace, admitted: Sequence[tuple[Workload, str]], refusals: list[Refused]
    ) -> None:
        """Deactivates the admitted Workloads that have no pods. Each comes with the reason why it can't get any."""
        if (pods := self._service.inventories.get(PODS)) is None:
            return
        occupancy = namespace.occupancy
        followed = [workload for workload, _ in admitted]
        await occupancy.update(pods, followed, namespace.workloads.values())
        deadline = self._monotonic() + _WORK_SECONDS
        for workload, why in admitted:
            if occupancy.is_incomplete(workload):
                self._notify(workload, activation.INCOMPLETE, why)
            elif occupancy.is_idle(workload) and self._monotonic() < deadline:
                with _collecting(refusals):
                    await activation.deactivate(self._cluster, workload, why)

    async def _obstacle(self, namespace: _Namespace, workload: Workload, budgets: Budgets) -> str:
        """Returns the explanation of the spent budgets that a Workload needs, or an empty string if there are none."""
        if not budgets.spent or not (workload.is_active or workload.is_labelled):
            return ""
        key = workload.key
        meters = [inventory.config.meter["metadata"] for inventory in self._service.inventories.values()]
        # Predict again at admission, because a ResourceClaimTemplate may have been created after the job.
        state = (workload.uid, workload.generation, workload.is_reserved)
        basis = (state, meters, self._service.context.limited)
        demand = namespace.demands.get(key.name)
        if demand is None or demand.basis != basis:
            obj = await find(self._cluster, f"{workloads_path(key.namespace)}/{key.name}")
            demand = _Demand(basis, await metrics_of(self._service, obj) if obj else frozenset())
            if key.name in namespace.workloads:
                namespace.demands[key.name] = demand
        # A running pod may have spent a metric that can't be predicted from its template.
        return budgets.explain({*demand.metrics, workload.evicted_for})

    def _notify(self, workload: Workload, reason: str, why: str = "") -> None:
        context = self._service.context
        now = datetime.fromtimestamp(context.settings.unix_time(), UTC)
        for event in activation.events_for(workload, reason, why, now):
            context.events.offer(event)

    def _changed(self, key: Key, before: Workload | None) -> None:
        workload = self.informer.values.get(key)
        _WAITING.inc(_is_waiting(workload) - _is_waiting(before))
        empty = _Namespace(Occupancy(key.namespace, self._monotonic))
        namespace = self._namespaces.setdefault(key.namespace, empty)
        if workload and (workload.is_labelled or not workload.is_finished):
            namespace.workloads[key.name] = workload
            self._loop.add(key.namespace, _PAUSE_SECONDS)
            return
        namespace.workloads.pop(key.name, None)
        namespace.demands.pop(key.name, None)
        if not namespace.workloads:
            del self._namespaces[key.namespace]


def _is_waiting(workload: Workload | None) -> bool:
    return workload is not None and workload.is_labelled and not workload.is_active


@contextmanager
def _collecting(refusals: list[Refused]) -> Iterator[None]:
    """Adds a refused API request to the list instead of raising it, so that one Workload can't hold up the others."""
    try:
        yield
    except Refused as error:
        refusals.append(error)
