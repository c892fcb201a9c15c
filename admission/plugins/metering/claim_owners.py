"""Refuses a new claim whose Meter or Shoot does not exist, or that is a copy of a meter's claim.

A controller (`quotaapi.controllers.metering.claim_release`) deletes claims without an owner. Without this plugin,
a meter that is still running would create the claim again after each deletion, forever.

The Meter or Shoot can still be deleted between this check and the moment when the claim is stored. The
controller then removes the claim.

A copy arrives when a namespace is restored from a backup under another name. It would take quota that the restored
objects need, and the meter would never find a copy that has another name. A claim that is restored to its original
place needs no rule, because the meter compares it with its object like any other.
"""

from admission.attributes import Attributes, CreateAttributes
from admission.plugins.lookups import Owners
from apis.garden.v1beta1.metering.claim_owners import (
    METERED_PREFIX,
    is_metered,
    meter_of,
    metered_name,
    resource_of,
    shoot_of,
)
from apis.garden.v1beta1.metering.quotaclaim import QUOTA_CLAIM
from apis.meta.field_errors import FieldError, invalid, not_found, object_not_found
from apis.meta.resource import Resource
from apis.meta.unstructured import at, own_namespace, text_at
from apis.meta.values import Object

_LEAVE_OUT = "do not copy or restore the meter's claims, because it creates them itself"


class ClaimOwners:
    def __init__(self, owners: Owners) -> None:
        self._owners = owners

    def handles(self, resource: Resource, operation: str) -> bool:
        return resource is QUOTA_CLAIM and operation == CreateAttributes.operation

    async def validate(self, attributes: Attributes) -> None:
        if (claim := attributes.obj) is None:
            return
        if cause := _copy_error(claim):
            raise attributes.invalid(cause)
        if (meter := meter_of(claim)) and not await self._owners.exists(meter):
            cause = object_not_found("spec.objectRef.resource", "Meter", resource_of(claim))
            raise attributes.invalid(cause)
        if (shoot := shoot_of(claim)) and not await self._owners.exists(shoot):
            name = claim["spec"]["shootRef"]["name"]
            why = f"the claim's namespace has no Shoot with this name and the uid {shoot.uid}"
            raise attributes.invalid(not_found("spec.shootRef", name, why))


def _copy_error(claim: Object) -> FieldError | None:
    """Returns an error if a claim looks like a meter's, but isn't where that meter would keep it."""
    ref = at(claim, "spec", "objectRef")
    name = text_at(claim, "metadata", "name")
    # Some tools drop the finalizers of a copy, and others rewrite the namespace wherever it appears.
    has_prefix = name.startswith(METERED_PREFIX)
    if not text_at(ref, "cluster") or not (has_prefix or is_metered(claim)):
        return None
    namespace = text_at(ref, "namespace")
    # The claims for all namespaces inside a Shoot are kept next to that Shoot. A member chooses the namespace,
    # and its meter removes any copies itself.
    if namespace not in ("", own_namespace(claim)) and shoot_of(claim) is None and not at(ref, "member"):
        detail = f"must be the claim's namespace ({own_namespace(claim)}): {_LEAVE_OUT}"
        return invalid("spec.objectRef.namespace", namespace, detail)
    fields = ("cluster", "group", "resource", "namespace", "name")
    expected = metered_name(*(text_at(ref, field) for field in fields))
    if has_prefix and name != expected:
        detail = f"must be {expected} for this spec.objectRef: {_LEAVE_OUT}"
        return invalid("metadata.name", name, detail)
    return None
