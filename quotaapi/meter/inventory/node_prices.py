"""Prices a running pod according to the labels of its node.

The price depends on the labels that the node had when the pod started spending. At that moment, the meter
records these labels and the pod's uid in the claim, in the same write that starts the spending. From then on,
it only uses the recorded labels. So the price doesn't change if the node is relabelled, the meter restarts,
or another replica takes over.

The claim records labels rather than rates, so that changes to the Meter's prices still apply. If the prices
later refer to another label, that label is read from the node at that time.

A ResourceClaim can be allocated again on another node, so its price follows the current labels of its current node.
"""

from dataclasses import replace

from quotaapi.meter.claims.claim_format import Claim
from quotaapi.meter.claims.rule import NodeRecord
from quotaapi.meter.cluster.nodes import Nodes
from quotaapi.meter.inventory.evaluator import PricedObject
from quotaapi.meter.pricing.pricer import Pricer


class NodePrices:
    """Applies a Meter's node-dependent prices to pods, or to ResourceClaims if `can_move` is set."""

    def __init__(self, nodes: Nodes, pricer: Pricer, *, can_move: bool) -> None:
        self._can_move = can_move
        self._nodes = nodes
        self._pricer = pricer
        self._keys = pricer.prices.keys

    def record(self, pod: PricedObject, claim: Claim | None) -> NodeRecord | None:
        """Returns the node labels to record in the pod's claim, or None if the pod isn't running on a known node."""
        if not pod.price.node:
            return None
        stored = claim.state.node if claim and not self._can_move else None
        if stored is not None and stored.pod_uid != pod.version.uid:
            stored = None
        node = self._nodes.get(pod.price.node)
        if node is None:
            return stored
        known = stored.labels if stored else {}
        labels = {key: known.get(key, node.labels.get(key)) for key in self._keys}
        return NodeRecord(pod.version.uid, labels)

    def priced(self, pod: PricedObject, claim: Claim | None) -> PricedObject:
        """Applies the node's prices to a pod, and returns the result.

        The pod is returned unchanged if the node's labels are unknown.
        """
        record = self.record(pod, claim)
        if record is None or not record.labels.keys() >= {*self._keys}:
            return pod
        return replace(pod, price=self._pricer.on_node(pod.price, record.labels))
