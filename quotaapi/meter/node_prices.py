"""Prices a pod that has started by the labels of its node.

The labels count as they were when the pod began to spend. The write that starts its spending also records them in its
claim, with the pod's uid, and from then on only that record is read. So neither a relabelled node, nor a restart, nor a
second replica changes the price. Labels are recorded rather than rates, so that a change of the Meter's prices still
applies. A label that the prices name only later is read from the node then.
"""

from dataclasses import replace

from quotaapi.meter.claim_format import Claim
from quotaapi.meter.evaluator import PricedObject
from quotaapi.meter.nodes import Nodes
from quotaapi.meter.pricing.pricer import Pricer
from quotaapi.meter.rule import NodeRecord


class NodePrices:
    """Applies the prices of a Meter that depend on the labels of nodes."""

    def __init__(self, nodes: Nodes, pricer: Pricer) -> None:
        self._nodes = nodes
        self._pricer = pricer
        self._keys = pricer.prices.keys

    def record(self, pod: PricedObject, claim: Claim | None) -> NodeRecord | None:
        """Returns what the claim should record of the pod's node, or None if the pod does not run on a known one."""
        if not pod.price.node:
            return None
        stored = claim.state.node if claim else None
        if stored is not None and stored.pod_uid != pod.version.uid:
            stored = None
        node = self._nodes.get(pod.price.node)
        if node is None:
            return stored
        known = stored.labels if stored else {}
        labels = {key: known.get(key, node.labels.get(key)) for key in self._keys}
        return NodeRecord(pod.version.uid, labels)

    def priced(self, pod: PricedObject, claim: Claim | None) -> PricedObject:
        """Returns the pod at the prices of its node, or as it was admitted if the node's labels are unknown."""
        record = self.record(pod, claim)
        if record is None or not record.labels.keys() >= {*self._keys}:
            return pod
        return replace(pod, price=self._pricer.on_node(pod.price, record.labels))
