"""Watches the nodes of a cluster.

The price of a pod depends on its node's labels, and on whether the node is *lost*.

A node is lost if it doesn't exist, or if its condition Ready is `Unknown`, which Kubernetes sets when the
kubelet has stopped reporting. Tenants can't bring about either state through the API. If the meter has no
permission to read nodes, it treats every node as lost.

The meter normally charges a deleted pod until it is gone or has finished, because its containers can outlive
its deletionTimestamp. For example, a user deletes a pod with a grace period of 30 days, and then again with
one second. The containers keep running, because the kubelet keeps the first grace period that it sees. They
also keep running while a `postStart` hook hangs.

A pod on a lost node is the exception, because it has no kubelet to finish it. The meter stops counting such a
pod after its grace period, as a ResourceQuota does.
"""

from collections import Counter
from collections.abc import Callable, Mapping, Sequence
from typing import Final, NamedTuple

from apis.garden.v1beta1.common.amounts import parsed_nanos
from apis.garden.v1beta1.metering.meteredcluster import MAX_ALLOCATABLE
from apis.kubernetes.nodes import is_node_lost
from apis.meta.types.quantity import text_of
from apis.meta.unstructured import dict_at
from apis.meta.values import Object
from quotaapi.kube.api_client import KubeClient
from quotaapi.kube.errors import Forbidden
from quotaapi.kube.informer import Informer
from quotaapi.kube.keys import Key
from quotaapi.meter.api_resources import ApiResource
from quotaapi.meter.cluster.live_reads import read
from quotaapi.meter.cluster.namespaces import Labels

_NODES: Final = ApiResource("", "v1", "nodes")
_MAX_NAME_BYTES: Final = 100
_SIZES: Final = ("memory", "ephemeral-storage", "hugepages-")


class Node(NamedTuple):
    """The parts of a node that the meter keeps."""

    labels: Labels
    is_lost: bool
    extended_resources: frozenset[str]
    allocatable: Mapping[str, str]


class Nodes:
    """Caches the cluster's nodes. The cache is filled while `informer` runs.

    It keeps only the labels listed in `label_keys`. When nodes change, `changed` is called with a function as
    its argument. That function takes a node's name, and returns whether the node has changed.
    """

    def __init__(
        self, cluster: KubeClient, label_keys: Sequence[str], changed: Callable[[Callable[[str], bool]], None]
    ) -> None:
        self._cluster = cluster
        self._label_keys = label_keys
        self._changed = changed
        self._was_forbidden = False
        self.informer = Informer(
            cluster,
            _NODES.path(),
            self._convert,
            self._node_changed,
            listed=self._all_changed,
            updated=self._notice_lost_access,
            expected=() if label_keys else (Forbidden,),
        )

    def get(self, name: str) -> Node | None:
        """Returns the cached node, or None if there is none of that name."""
        return self.informer.values.get(Key("", name))

    def is_lost(self, name: str) -> bool:
        """Reports whether a node is lost according to the cache. Until the cache has synced, no node counts as lost."""
        if self.informer.forbidden:
            return True
        node = self.get(name)
        return self.informer.synced.is_set() if node is None else node.is_lost

    async def read_is_lost(self, name: str) -> bool:
        """Reads from the cluster whether a node is lost. Raises KubeError."""
        try:
            node = (await read(self._cluster, _NODES, Key("", name))).obj
        except Forbidden:
            return True
        return node is None or self._convert(node).is_lost

    def offered_metrics(self) -> set[str]:
        """Returns the metric names of all extended resources that at least one node offers."""
        nodes = self.informer.values.values()
        return {f"requests.{name}" for node in nodes for name in node.extended_resources}

    def allocatable(self) -> dict[str, str]:
        """Returns the sum of the allocatable resources of all nodes that aren't lost."""
        totals: Counter[str] = Counter()
        for node in self.informer.values.values():
            if not node.is_lost:
                totals.update({name: parsed_nanos(amount) or 0 for name, amount in node.allocatable.items()})
        # A Shoot's tenant can invent resources, which must not make the cluster's status too large to store.
        plausible = (name for name in +totals if len(name.encode()) <= _MAX_NAME_BYTES)
        # If there are too many, Kubernetes' own resources are kept.
        names = sorted(plausible, key=lambda name: ("/" in name, name))[:MAX_ALLOCATABLE]
        return {name: text_of(totals[name], "BinarySI" if name.startswith(_SIZES) else "DecimalSI") for name in names}

    def _convert(self, node: Object) -> Node:
        labels = dict_at(node, "metadata", "labels")
        capacity = dict_at(node, "status", "capacity")
        return Node(
            labels={key: labels[key] for key in self._label_keys if key in labels},
            is_lost=is_node_lost(node),
            extended_resources=frozenset(name for name in capacity if "/" in name),
            allocatable=dict_at(node, "status", "allocatable"),
        )

    def _node_changed(self, key: Key, _before: Node | None) -> None:
        # During a list, `_all_changed` reports all nodes at once.
        if self.informer.is_watching:
            self._changed(lambda name: name == key.name)

    def _all_changed(self) -> None:
        self._changed(lambda _name: True)

    def _notice_lost_access(self) -> None:
        if self.informer.forbidden and not self._was_forbidden:
            self._all_changed()
        self._was_forbidden = self.informer.forbidden
