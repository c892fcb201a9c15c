"""Prices a pod that has started by the labels of its node.

The labels count as they were when the pod began to spend. The write that starts its spending also records them in its
claim, with the pod's uid, and from then on only that record is read. So neither a relabelled node, nor a restart, nor a
second replica changes the price. Labels are recorded rather than rates, so that a change of the Meter's prices still
applies. A label that the prices name only later is read from the node then.
"""

from collections.abc import Callable
from dataclasses import replace
from typing import Final

from apis.meta.unstructured import dict_at
from apis.meta.values import Object
from quotaapi.kube.api_client import KubeClient
from quotaapi.kube.informer import Informer
from quotaapi.kube.keys import Key
from quotaapi.meter.claim_format import Claim
from quotaapi.meter.context import Labels
from quotaapi.meter.evaluator import PricedObject
from quotaapi.meter.keys import ApiResource
from quotaapi.meter.pricing.pricer import Pricer
from quotaapi.meter.rule import NodeRecord

_NODES: Final = ApiResource("", "v1", "nodes")


class NodePrices:
    """Follows the labels of nodes that a Meter's prices name. `informers` is empty if they name none.

    `found` is called when nodes become known, with a function that tells whether a node's name is among them.
    """

    def __init__(
        self, cluster: KubeClient, pricer: Pricer, found: Callable[[Callable[[str], bool]], None]
    ) -> None:
        self._pricer, self._keys, self._found = pricer, pricer.prices.keys, found
        self._nodes = Informer(
            cluster, _NODES.path(), self._labels, self._changed, listed=lambda: found(bool)
        )
        self.informers = (self._nodes,) if self._keys else ()

    def record(self, pod: PricedObject, claim: Claim | None) -> NodeRecord | None:
        """Returns what the claim should record of the pod's node, or None if the pod does not run on a known one."""
        if not pod.price.node:
            return None
        stored = claim.holding.node if claim else None
        if stored is not None and stored.pod_uid != pod.version.uid:
            stored = None
        node = self._nodes.values.get(Key("", pod.price.node))
        if node is None:
            return stored
        known = stored.labels if stored else {}
        return NodeRecord(pod.version.uid, {k: known.get(k, node.get(k)) for k in self._keys})

    def priced(self, pod: PricedObject, claim: Claim | None) -> PricedObject:
        """Returns the pod at the prices of its node, or as it was admitted if the node's labels are unknown."""
        record = self.record(pod, claim)
        if record is None or not record.labels.keys() >= {*self._keys}:
            return pod
        return replace(pod, price=self._pricer.on_node(pod.price, record.labels))

    def _labels(self, node: Object) -> Labels:
        labels = dict_at(node, "metadata", "labels")
        return {key: labels[key] for key in self._keys if key in labels}

    def _changed(self, key: Key, before: Labels | None) -> None:
        # `listed` covers all nodes of a list at once.
        if before is None and self._nodes.is_watching:
            self._found(key.name.__eq__)
