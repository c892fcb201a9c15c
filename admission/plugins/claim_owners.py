"""Refuses a new claim whose Meter or Shoot does not exist.

A controller (`quotaapi.controllers.claim_release`) deletes such claims. Without this plugin, a meter that is
still running would create the claim again after each deletion, forever.

The Meter or Shoot can still be deleted between this check and the moment when the claim is stored. The
controller then removes the claim.
"""

from admission.attributes import Attributes, CreateAttributes
from admission.plugins.lookups import Owners
from apis.garden.v1beta1.claim_owners import meter_of, resource_of, shoot_of
from apis.garden.v1beta1.quotaclaim import QUOTA_CLAIM
from apis.meta.field_errors import not_found, object_not_found
from apis.meta.resource import Resource


class ClaimOwners:
    def __init__(self, owners: Owners) -> None:
        self._owners = owners

    def handles(self, resource: Resource, operation: str) -> bool:
        return resource is QUOTA_CLAIM and operation == CreateAttributes.operation

    async def validate(self, attributes: Attributes) -> None:
        if (claim := attributes.obj) is None:
            return
        if (meter := meter_of(claim)) and not await self._owners.exists(meter):
            cause = object_not_found("spec.objectRef.resource", "Meter", resource_of(claim))
            raise attributes.invalid(cause)
        if (shoot := shoot_of(claim)) and not await self._owners.exists(shoot):
            name = claim["spec"]["shootRef"]["name"]
            why = f"the claim's namespace has no Shoot with this name and the uid {shoot.uid}"
            raise attributes.invalid(not_found("spec.shootRef", name, why))
