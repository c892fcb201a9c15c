"""Finds out whether the Workloads that Kueue has admitted have any pods.

A pod counts from the moment that it has passed the meter's webhook, because a pending pod can start at any time.
A pod that Kueue has started, but that can't be traced to a Workload, counts for all Workloads in its namespace.

The meter's cache of pods is only trusted to say that a Workload's pods are still there. That it has none is always
read from the cluster.
"""

from collections import defaultdict
from collections.abc import Callable, Iterable, Sequence
from typing import Final

from apis.garden.v1beta1.metering.meter import PODS
from apis.kubernetes.pods import has_finished, is_gated
from apis.meta.unstructured import is_terminating
from apis.meta.values import Object
from quotaapi.kube.keys import Key
from quotaapi.kube.listing import list_all
from quotaapi.meter.inventory.cache import Inventory
from quotaapi.meter.inventory.comparison import Comparison
from quotaapi.meter.kueue.workloads import PodOrigin, Workload, origin_of

IDLE_SECONDS: Final = 5.0
"""How long a Workload must lack pods to count as idle or incomplete.

After a pod has ended, its job needs time to finish, or to tell Kueue that it needs fewer pods.
"""


class Occupancy:
    """Follows the pods of the admitted Workloads that lack budget, in one namespace."""

    def __init__(self, namespace: str, monotonic: Callable[[], float]) -> None:
        self._namespace = namespace
        self._monotonic = monotonic
        self._pods: dict[str, set[Key]] = {}
        self._empty_since: dict[str, float] = {}
        self._incomplete_since: dict[str, float] = {}

    def is_idle(self, workload: Workload) -> bool:
        return self._has_lasted(self._empty_since.get(workload.uid))

    def is_incomplete(self, workload: Workload) -> bool:
        """Reports whether a Workload has some of the pods that Kueue keeps capacity for, but not all."""
        return self._has_lasted(self._incomplete_since.get(workload.uid))

    def _has_lasted(self, since: float | None) -> bool:
        return since is not None and self._monotonic() >= since + IDLE_SECONDS

    async def update(self, pods: Inventory, followed: Sequence[Workload], every: Iterable[Workload]) -> None:
        """Looks for the pods of the `followed` Workloads, among `every` one in the namespace. Raises KubeError."""
        await self._find_pods(pods, followed, every)
        # A Workload that has budget can get more pods, so it has to be looked up again if that budget runs out.
        self._pods = {workload.uid: self._pods[workload.uid] for workload in followed if workload.uid in self._pods}
        self._incomplete_since = {
            workload.uid: self._incomplete_since.get(workload.uid, self._monotonic())
            for workload in followed
            if 0 < len(self._pods.get(workload.uid, ())) < workload.reserved_pods
        }

    async def _find_pods(self, pods: Inventory, followed: Sequence[Workload], every: Iterable[Workload]) -> None:
        empty_since = self._empty_since
        self._empty_since = {}
        if pods.fault or all(self._is_unchanged(workload, pods) for workload in followed):
            return
        # A pod that was admitted just before the budget ran out may not be stored yet.
        is_pod_expected = Comparison(pods).has_pending_creates(self._namespace, 1)
        path = pods.resource.path(self._namespace)
        listed, _ = await list_all(pods.context.cluster, path, {}, _if_admitted)
        self._pods, has_strays = _by_workload(filter(None, listed), every)
        if not (has_strays or is_pod_expected):
            self._empty_since = {
                workload.uid: empty_since.get(workload.uid, self._monotonic())
                for workload in followed
                if workload.uid not in self._pods
            }

    def _is_unchanged(self, workload: Workload, pods: Inventory) -> bool:
        cached = [pods.objects.values.get(key) for key in self._pods.get(workload.uid, ())]
        return bool(cached) and all(pod and PODS in pod.price.usage and not pod.terminating_on for pod in cached)


def _if_admitted(pod: Object) -> PodOrigin | None:
    is_over = has_finished(pod) or is_terminating(pod)
    return None if is_over or is_gated(pod) else origin_of(pod)


def _by_workload(pods: Iterable[PodOrigin], workloads: Iterable[Workload]) -> tuple[dict[str, set[Key]], bool]:
    """Returns the pods by the uid of their Workload, and whether Kueue has started any other pod."""
    by_link: defaultdict[str, set[Key]] = defaultdict(set)
    strays = set()
    for pod in pods:
        for link in pod.links:
            by_link[link].add(pod.key)
        if pod.is_queued:
            strays.add(pod.key)
    found = {}
    for workload in workloads:
        if own := {pod for link in workload.links for pod in by_link.get(link, ())}:
            found[workload.uid] = own
            strays -= own
    return found, bool(strays)
