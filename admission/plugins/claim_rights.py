"""Restricts certain operations on claims to observers, which are clients that may update claim status
(`admission.claims`).
"""

from admission.attributes import Attributes
from admission.claims import FOR_OBSERVATION
from admission.cluster_lookups import NamespaceLookup, NamespacePhase, Rights
from apis.garden.v1beta1.claim_owners import METERED_PREFIX
from apis.garden.v1beta1.quotaclaim import QUOTA_CLAIM, charged_of
from apis.meta.field_errors import go_quote
from apis.meta.resource import Resource
from apis.meta.unstructured import at, text_at

_STATUS = f"{QUOTA_CLAIM.plural}/status"


class ClaimRights:
    """Lets only observers change the claims that belong to a meter, and marks the empty claims that observers
    create.

    A claim belongs to a meter if it has `spec.objectRef.cluster`, or its name has the meter's prefix. Those
    names are predictable. If another user created a claim under one of them, it would have that user's
    finalizers, owners, expiration or Shoot, and each of these could end the charge for an object that still
    exists.

    In a terminating namespace, permission to delete is enough, because the namespace controller has no other.
    A claim that must survive this needs a finalizer, which only an observer can remove. A delete with
    `releaseFinalizer=true` removes the meter's finalizer, so only observers may use that option.
    """

    def __init__(self, rights: Rights, namespaces: NamespaceLookup) -> None:
        self._rights = rights
        self._namespaces = namespaces

    def handles(self, resource: Resource, _operation: str) -> bool:
        return resource is QUOTA_CLAIM

    async def validate(self, attributes: Attributes) -> None:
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
        if await self._is_observer(attributes):
            if is_new_and_empty:
                attributes.relied_on[FOR_OBSERVATION] = True
        elif is_protected and not await self._empties_namespace(attributes):
            raise attributes.forbidden(
                f"User {go_quote(attributes.user.name)} cannot {attributes.operation.lower()} a "
                "claim with spec.objectRef.cluster, or whose name begins with "
                f'"{METERED_PREFIX}": this requires the update verb on {_STATUS}'
            )

    async def _is_observer(self, attributes: Attributes) -> bool:
        # The check omits the object's name, so that one cached answer serves the whole namespace.
        return await self._rights.may(
            attributes.user, "update", QUOTA_CLAIM.group, _STATUS, attributes.namespace, ""
        )

    async def _empties_namespace(self, attributes: Attributes) -> bool:
        options = attributes.options and attributes.options.to_object(attributes.operation)
        if attributes.obj is not None or at(options, "releaseFinalizer"):
            return False
        return await self._namespaces.phase(attributes.namespace) is NamespacePhase.TERMINATING
