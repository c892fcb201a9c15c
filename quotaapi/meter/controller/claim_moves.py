"""Moves an object's claim to another namespace on the hub, after the label `charge-to` has changed.

The two claims can't be written in one transaction. So the meter first merges the old claim into the new one, and then
releases the old one. In between, the object is counted and billed twice, normally for one API request. It is never
uncounted, even though the replicas have no leader and can disagree about the label:

* The new claim takes over everything, including the reservations. No limit refuses it, because the object exists.
* The old claim is released with compare-and-swap. If a replica with the old label has admitted another request in the
  meantime, the release fails, and the claims are merged again.
* A merge always changes the new claim. If the label is changed back, two replicas can move in opposite directions.
  Each then changes the claim that the other is about to release, so at most one release succeeds.
* A replica reads the label from the cluster first, so a lagging watch doesn't move a claim back.

If the hub refuses the new claim, for example because the namespace doesn't exist, the old claim stays and keeps
following its object. A claim that a backup tool has copied to another namespace is removed like an old claim.
"""

from dataclasses import replace

from quotaapi.kube.keys import Key
from quotaapi.meter.claims import rule
from quotaapi.meter.claims.client import Outdated
from quotaapi.meter.inventory.cache import Inventory


def merged(new: rule.ClaimState, old: rule.ClaimState) -> rule.ClaimState:
    """Returns a state that covers every object and request that either claim covers. `asked` doesn't increase."""
    requests = list(old.requests)
    if new.uid and old.uid not in ("", new.uid):
        # A claim has one uid. A request without a base stands for the other object until the cluster has been read.
        requests.append(rule.AdmittedRequest(old.uid, None, old.charged))
    state = replace(new, observed=rule.maximum(new.observed, old.charged), uid=new.uid or old.uid)
    for request in requests:
        state = replace(state, requests=rule.admit(state, request).requests)
    if new.running:
        return state
    return replace(state, running=old.running, node=old.node, parts=old.parts)


async def move(inventory: Inventory, key: Key) -> None:
    """Moves an object's misplaced claims. Raises Outdated, ClaimRefused and KubeError."""
    namespaces = inventory.context.namespaces
    store = inventory.config.store
    target = await namespaces.read_charged_to(key.namespace)
    if target != namespaces.charged_to(key.namespace):
        raise Outdated
    for cached in inventory.misplaced_claims(key):
        if (old := await store.get(key, cached.namespace)) is None or old.is_released:
            continue
        new = await store.get(key, target)
        state = merged(new.state if new else rule.NOTHING, old.state)
        await store.take_over(key, new, state, namespace=target, replaces=old)
        await store.release(key, old)
