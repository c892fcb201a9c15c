"""Releases claims whose Meter or Shoot no longer exists, and those of a MeteredCluster that is being deleted.

The meter puts a finalizer on its claims. Otherwise, deleting a namespace would release their quota while the
metered objects still exist. But the meter may disappear along with its cluster, and then can't remove the
finalizer. So this controller deletes the claims and removes the finalizer.

Each key of this controller is an `Owner`, meaning a Meter or a Shoot. A key is reconciled when the owner is
deleted. The meter may keep writing claims until it sees the deletion, so each write of a claim also queues
the claim's owner. The meter can't recreate a released claim, because admission refuses new claims for a
missing owner.

A claim refers to its Meter only by name, so if the Meter is recreated, its claims are in use again. For that
reason, the controller first reads the claims, and then asks etcd to confirm that the owner is missing. It
only releases a claim if the claim hasn't changed since it was read.

Two alternatives were rejected:

* An ownerReference on the claim wouldn't work, because the garbage collector doesn't remove finalizers.
* A finalizer on the Meter or Shoot would cause conflicts. Every write of a claim would have to check
  that its owner is unchanged, and the status of an owner changes often.

A MeteredCluster has a controller of its own, because it is its deletion that releases claims, and not its absence.
"""

import asyncio
from collections.abc import Iterable, Iterator
from functools import partial
from typing import Final

from apis.garden.v1beta1.metering.claim_emptying import EMPTYING_STEPS
from apis.garden.v1beta1.metering.claim_owners import OWNER_INDEX, Owner, has_other_finalizers
from apis.garden.v1beta1.metering.meteredcluster import METERED_CLUSTER, RETIREMENT_FINALIZER, is_retiring
from apis.garden.v1beta1.register import METER, QUOTA_CLAIM, SHOOT
from apis.meta import metrics
from apis.meta.patch.patches import merge
from apis.meta.storage.record import Record
from apis.meta.unstructured import at
from quotaapi.apiserver.registry.request_options import DeleteOptions
from quotaapi.controllers.runtime.context import ControllerContext, controller_user
from quotaapi.controllers.runtime.controller import Controller, Watch, for_each, indexed, object_controller
from quotaapi.kube.controller_loop import Again
from quotaapi.quotaserver.fleet import claims_of_cluster
from storage.interface import Event

USER: Final = controller_user("claim-release")

_SETTLE_SECONDS: Final = 0.5
"""How long to wait after a watch event, so that a burst of events is handled only once.

Events are frequent, because every write of a metered claim causes one.
"""

_CLAIMS_RELEASED = metrics.counter(
    "quotaapi_claims_released_total",
    "Number of QuotaClaims deleted because their Meter, Shoot or MeteredCluster was deleted.",
)


def claim_release(context: ControllerContext) -> Controller:
    async def owners() -> Iterable[str]:
        return context.reader.index_values(QUOTA_CLAIM.plural, OWNER_INDEX)

    watches = [
        Watch(QUOTA_CLAIM.plural, _named_owners, OWNER_INDEX),
        *(Watch(kind.plural, _deleted_owner) for kind in (METER, SHOOT)),
    ]
    reconcile = partial(_reconcile, context)
    return Controller("claim-release", reconcile, watches, owners, settle_seconds=_SETTLE_SECONDS)


def _named_owners(event: Event) -> Iterable[str]:
    return indexed(event.facts, OWNER_INDEX)


def _deleted_owner(event: Event) -> Iterator[str]:
    if event.facts is None:
        yield str(Owner(event.record.key))
        yield str(Owner(event.record.key, event.record.object()["metadata"]["uid"]))


async def _reconcile(context: ControllerContext, key: str) -> None:
    owner = Owner.parse(key)
    reader = context.reader
    if _is_owner(await context.get(owner.key), owner):
        return
    claims = reader.by_index(QUOTA_CLAIM.plural, OWNER_INDEX, key)
    if claims and not _is_owner(await reader.get(owner.key), owner):
        await for_each(claims, partial(_retire_claim, context))


def _is_owner(record: Record | None, owner: Owner) -> bool:
    return record is not None and (not owner.uid or record.object()["metadata"]["uid"] == owner.uid)


async def _release(context: ControllerContext, claim: Record) -> None:
    """Deletes a claim and removes the meter's finalizer from it.

    This fails if the claim has changed since it was read.
    """
    unchanged = DeleteOptions(resource_version=str(claim.resource_version), release_finalizer=True)
    await context.delete(USER, claim.key, unchanged)
    _CLAIMS_RELEASED.inc()


def cluster_retirement(context: ControllerContext) -> Controller:
    """Returns the controller that releases a deleted MeteredCluster's claims, and then removes its finalizer."""
    return object_controller("cluster-retirement", context, Watch(METERED_CLUSTER.plural), partial(_retire, context))


async def _retire(context: ControllerContext, record: Record) -> Again:
    cluster = record.object()
    metadata = cluster["metadata"]
    if not is_retiring(cluster) or RETIREMENT_FINALIZER not in metadata["finalizers"]:
        return None
    # Admission now refuses new claims, but those that it has just admitted may not be stored yet.
    await asyncio.sleep(_SETTLE_SECONDS)
    if not _is_owner(await context.reader.get(record.key), Owner(record.key, metadata["uid"])):
        return None
    if claims := claims_of_cluster(context.reader, metadata["name"]):
        await for_each(claims, partial(_retire_claim, context))
        return 0
    await context.delete(USER, record.key, DeleteOptions(uid=metadata["uid"], release_finalizer=True))
    return None


async def _retire_claim(context: ControllerContext, record: Record) -> None:
    """Releases a claim. If another finalizer will keep a cluster's claim, empties it first, with one write per round.

    Each write has the claim's resourceVersion, so it fails if the claim has changed since it was read.
    """
    claim = record.object()
    must_be_empty = at(claim, "spec", "objectRef", "cluster") and has_other_finalizers(claim)
    step = next((step for step in EMPTYING_STEPS if step.is_needed(claim)), None) if must_be_empty else None
    if step:
        emptied = merge(claim, step.patch)
        await context.patch(USER, record.key, lambda _newest: emptied, step.subresource)
    else:
        await _release(context, record)
