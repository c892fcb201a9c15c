"""Refuses a new claim that has already expired.

The server would delete such a claim at once, so its program would go ahead without holding any quota. An update may
still set a time that has passed, which releases the claim.
"""

from admission.attributes import Attributes, CreateAttributes
from apis.garden.v1beta1.metering.quotaclaim import QUOTA_CLAIM
from apis.meta import errors, field_errors
from apis.meta.clock import Clock
from apis.meta.resource import Resource
from apis.meta.types.times import parse_rfc3339
from apis.meta.unstructured import text_at


class ExpiredClaims:
    def __init__(self, clock: Clock) -> None:
        self._clock = clock

    def handles(self, resource: Resource, operation: str) -> bool:
        return resource is QUOTA_CLAIM and operation == CreateAttributes.operation

    async def validate(self, attributes: Attributes) -> None:
        expires = text_at(attributes.obj, "spec", "expirationTime")
        if expires and parse_rfc3339(expires) <= self._clock():
            detail = "is in the past: choose a later time, or leave it out for a claim that doesn't expire"
            cause = field_errors.invalid("spec.expirationTime", expires, detail)
            raise errors.forbidden_values(attributes.resource, attributes.name, [cause])
