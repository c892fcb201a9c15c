"""Restricts certain operations on claims to *observers*, such as the meter.

An observer is a client that has permission to update the status of claims. See `admission.claims`.
"""

from admission.attributes import Attributes
from admission.claims import FOR_OBSERVATION
from admission.cluster_lookups import NamespaceLookup, NamespacePhase, Rights
from admission.plugins.lookups import MeteredClusters
from apis.garden.v1beta1.claim_owners import METERED_PREFIX
from apis.garden.v1beta1.quotaclaim import QUOTA_CLAIM, billed_cluster, charged_of, line_items_of
from apis.meta.field_errors import go_quote
from apis.meta.resource import Resource
from apis.meta.unstructured import at, text_at

_STATUS = f"{QUOTA_CLAIM.plural}/status"


class ClaimRights:
    """Protects a meter's claims, so that only *observers* (clients that may update claim status)
    can change them.

    A claim belongs to a meter if it has `spec.objectRef.cluster`, or if its name has the meter's prefix. The
    names need protection because they are predictable. Another user could otherwise create the claim before
    the meter does, and choose its finalizers, owners, expiration or Shoot. Any of those fields could end the
    charge while the object still exists.

    There is one exception. In a terminating namespace, ordinary permission to delete claims is enough to
    delete a meter's claims, because that is the only permission that the namespace controller has. The
    exception doesn't cover finalizers. Only an observer is allowed to remove one, whether by an update or by
    a delete request with `releaseFinalizer=true`. So a meter's claim that has a finalizer survives the
    deletion of its namespace.

    An observer can also create a claim that asks for nothing, in order to report usage in its status. This
    plugin marks such a request with `FOR_OBSERVATION`, which exempts it from the quota checks.

    A Shoot's meter is an observer in one namespace, and belongs to a tenant. It can only report line items for a
    Shoot, so that it can't put prices or quantities on the bill in the name of a shared cluster. Nor can it write
    the claims that a shared cluster's meter keeps in that namespace, which would make the tenant's pods there free.
    """

    def __init__(self, rights: Rights, namespaces: NamespaceLookup, metered: MeteredClusters) -> None:
        self._rights = rights
        self._namespaces = namespaces
        self._metered = metered

    def handles(self, resource: Resource, _operation: str) -> bool:
        return resource is QUOTA_CLAIM

    async def validate(self, attributes: Attributes) -> None:
        await self._check_shared_cluster(attributes)
        await self._check_line_items(attributes)
        if attributes.subresource:
            return
        obj = attributes.obj
        old = attributes.old
        is_protected = attributes.name.startswith(METERED_PREFIX) or any(
            text_at(claim, "spec", "objectRef", "cluster") for claim in (obj, old)
        )
        is_new_and_empty = obj is not None and old is None and not charged_of(obj)
        if not (is_protected or is_new_and_empty):
            return
        if await self._is_observer(attributes, attributes.namespace):
            if is_new_and_empty:
                attributes.relied_on[FOR_OBSERVATION] = True
        elif is_protected and not await self._empties_namespace(attributes):
            raise attributes.forbidden(
                f"User {go_quote(attributes.user.name)} cannot {attributes.operation.lower()} a "
                "claim with spec.objectRef.cluster, or whose name begins with "
                f'"{METERED_PREFIX}": this requires the update verb on {_STATUS}'
            )

    async def _check_shared_cluster(self, attributes: Attributes) -> None:
        if not attributes.name.startswith(METERED_PREFIX) or await self._is_observer(attributes, ""):
            return
        if not (await self._is_inside_shoot(attributes) or await self._empties_namespace(attributes)):
            raise attributes.forbidden(
                f"User {go_quote(attributes.user.name)} cannot {attributes.operation.lower()} a claim whose name "
                f'begins with "{METERED_PREFIX}": unless its cluster is a Shoot, this requires the update verb on '
                f"{_STATUS} in all namespaces"
            )

    async def _is_inside_shoot(self, attributes: Attributes) -> bool:
        """Reports whether a claim belongs to a Shoot, and doesn't take a name that a shared cluster's meter needs."""
        if attributes.old is not None:
            return bool(at(attributes.old, "spec", "shootRef"))
        # Given a cluster, `ClaimOwners` checks that the name is derived from this reference.
        ref = at(attributes.obj, "spec", "objectRef")
        cluster = text_at(ref, "cluster")
        if not (cluster and at(attributes.obj, "spec", "shootRef")):
            return False
        if text_at(ref, "namespace") != attributes.namespace:
            return True
        # A shared cluster that isn't listed yet replaces the claim later. See `quotaapi.meter.claims`.
        meters = (await self._metered.metering()).meters.values()
        return not any(cluster in meter.shared_clusters for meter in meters)

    async def _check_line_items(self, attributes: Attributes) -> None:
        new = attributes.obj or {}
        old = attributes.old or {}
        if not line_items_of(new) or at(new, "spec", "shootRef"):
            return
        is_same = line_items_of(new) == line_items_of(old) and billed_cluster(new) == billed_cluster(old)
        if not is_same and not await self._is_observer(attributes, ""):
            raise attributes.forbidden(
                f"User {go_quote(attributes.user.name)} cannot report status.lineItems for the cluster "
                f"{go_quote(billed_cluster(new))}: without spec.shootRef, this requires the update verb on "
                f"{_STATUS} in all namespaces"
            )

    async def _is_observer(self, attributes: Attributes, namespace: str) -> bool:
        # The check omits the object's name, so that one cached answer serves the whole namespace.
        return await self._rights.may(attributes.user, "update", QUOTA_CLAIM.group, _STATUS, namespace, "")

    async def _empties_namespace(self, attributes: Attributes) -> bool:
        options = attributes.options and attributes.options.to_object(attributes.operation)
        if attributes.obj is not None or at(options, "releaseFinalizer"):
            return False
        return await self._namespaces.phase(attributes.namespace) is NamespacePhase.TERMINATING
