"""Calculates what a claim should contain, given the price of its object.

An object's price depends only on the object and on the objects that it refers to. The amounts to charge also
depend on three things that are stored in the existing claim:

* The labels of the pod's node. A Meter can set different prices for different nodes.
* Whether the scheduler has created a ResourceClaim for a pod that is already charged for the devices.
* The last known amounts, which apply if the object can no longer be priced. For example, a Meter's
  expression reads a ConfigMap, and a tenant deletes that ConfigMap.
"""

from collections.abc import Collection, Container
from dataclasses import replace

from admission.quota.model.usage import Usage
from apis.garden.v1beta1.common.metric_names import COST
from apis.garden.v1beta1.metering.meter import PODS, count_metric
from apis.garden.v1beta1.metering.quotaclaim_fields import MAX_CLAIMED_METRICS
from apis.meta.types.quantity import NANOS
from apis.meta.types.units import ZERO
from quotaapi.meter.claims import rule
from quotaapi.meter.claims.claim_format import Claim
from quotaapi.meter.inventory.evaluator import PricedObject
from quotaapi.meter.inventory.node_prices import NodePrices


class Charges:
    """Calculates how much each of a Meter's objects counts against limits, and how much against budgets.

    In all methods, `claim` is the object's current claim if it has one, and `limited` contains the metrics
    that appear in at least one quota.
    """

    def __init__(self, meter_name: str, node_prices: NodePrices) -> None:
        self._count_metric = count_metric(meter_name)
        self._node_prices = node_prices

    def cost(self, found: PricedObject, claim: Claim | None, limited: Container[str]) -> Usage:
        """Returns the amounts that an object counts against limits.

        If the object can't be priced, it still counts as one object, and is charged its built-in amounts,
        such as a pod's resource requests. In that case, the result is never lower than the claim's current
        charge.
        """
        return self._cost(self._priced(found, claim), claim, limited)

    def _cost(self, found: PricedObject, claim: Claim | None, limited: Container[str]) -> Usage:
        amounts = found.amounts(limited)
        if not isinstance(amounts, str):
            return amounts
        charged = claim.state.charged if claim else {}
        own = rule.maximum({self._count_metric: NANOS}, found.price.counted(limited))
        amounts = rule.maximum(own, charged) if found.problem else own

        # Tenants choose the names of dynamic metrics, and department admins can make these count by limiting
        # them. They must not displace other metrics from the claim.
        def priority(metric: str) -> tuple[bool, bool, bool, str]:
            is_built_in = metric in own and metric not in found.price.dynamic
            return not is_built_in, metric not in charged, metric not in own, metric

        kept = sorted(amounts, key=priority)[:MAX_CLAIMED_METRICS]
        return {metric: amounts[metric] for metric in kept}

    def grown_metrics(self, found: PricedObject, claim: Claim, limited: Container[str]) -> set[str]:
        """Returns the metrics in which an object has outgrown its claim.

        The result leaves out `cost` and any metric that the claim lacks, because a new price or limit explains those.
        But lacking metrics do count if the claim is for an earlier object of that name, or for a pod that was gated.
        """
        state = claim.state
        # This runs for every object after a list, so rule out the usual case cheaply.
        if all(
            metric == COST or nanos <= state.asked.get(metric, ZERO) or nanos <= state.observed.get(metric, ZERO)
            for metric, nanos in found.price.usage.items()
        ):
            return set()
        grown = rule.excess(self.cost(found, claim, limited), state.charged).keys() - {COST}
        was_gated = PODS in grown
        return grown if was_gated or found.version.uid not in state.uids else grown & state.charged.keys()

    def running(self, found: PricedObject, claim: Claim | None, limited: Container[str]) -> Usage:
        """Returns the amounts that an object is billed for. The result is empty unless the object is running.

        If a running object can no longer be priced, it is billed at least as much as before. An object may
        also become impossible to price before it starts. It is then billed for the amounts that it was
        admitted with.
        """
        return self._running(self._priced(found, claim), claim, limited)

    def _running(self, found: PricedObject, claim: Claim | None, limited: Container[str]) -> Usage:
        running = found.price.spends(limited)
        if running and claim and found.problem:
            running = rule.maximum(running, claim.state.running or claim.state.charged)
        if len(running) > MAX_CLAIMED_METRICS:
            charged = self._cost(found, claim, limited)
            return {metric: nanos for metric, nanos in running.items() if metric in charged}
        return running

    def _priced(self, found: PricedObject, claim: Claim | None) -> PricedObject:
        """Returns an object with its price adjusted to what the claim says about its creator and its node."""
        if claim and (pod := found.covering_pod):
            creates = (request for request in claim.state.requests if request.created((found.version.uid,)))
            if any(request.for_pod == pod for request in creates):
                found = found.covered()
        return self._node_prices.priced(found, claim)

    def desired_state(
        self,
        claim: Claim | None,
        found: PricedObject | None,
        over: Collection[str],
        limited: Container[str],
        *,
        is_selected: bool,
    ) -> rule.ClaimState:
        """Returns the state that a claim should have, given the current state of its object.

        The state covers both the object and the admitted API requests that could still succeed. `found` is
        the object, or None if it doesn't exist. `over` contains the ids of the API requests that are known to
        have ended.
        """
        state = claim.state if claim else rule.NOTHING
        version = found.version if found else None
        if found is None or not is_selected:
            return rule.desired_state(state, version, {}, {}, over)
        priced = self._priced(found, claim)
        cost = self._cost(priced, claim, limited)
        running = self._running(priced, claim, limited)
        return self._explained(rule.desired_state(state, version, cost, running, over), priced, claim)

    def start(self, claim: Claim, found: PricedObject, uid: str, limited: Container[str]) -> rule.ClaimState | None:
        """Returns a claim's new state after its object was seen running. `uid` is the uid of that object.

        This only works if the claim is still as the webhook left it, and is for the same uid and price.
        Otherwise the result is None, and the caller has to read the object from the cluster.
        """
        priced = self._priced(found, claim)
        cost = self._cost(priced, claim, limited)
        started = rule.start(claim.state, uid, cost, self._running(priced, claim, limited))
        return started and self._explained(started, priced, claim)

    def _explained(self, state: rule.ClaimState, priced: PricedObject, claim: Claim | None) -> rule.ClaimState:
        """Adds the node and the prices behind the running cost. Returns `state` itself if it already has them."""
        node = self._node_prices.record(priced, claim)
        parts = priced.price.parts
        return state if (state.node, state.parts) == (node, parts) else replace(state, node=node, parts=parts)
