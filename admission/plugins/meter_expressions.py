"""Refuses a Meter whose expressions do not compile. It would otherwise refuse every object in every cluster."""

from admission.attributes import Attributes
from apis.garden.v1beta1.meter import METER
from apis.meta import errors
from apis.meta.resource import Resource
from apis.meta.unstructured import at


class MeterExpressions:
    """Compiles the expressions of a new or changed spec. This is validation, so it cannot be disabled."""

    def handles(self, resource: Resource, _operation: str) -> bool:
        return resource is METER

    async def validate(self, attributes: Attributes) -> None:
        if attributes.obj is None or attributes.obj["spec"] == at(attributes.old, "spec"):
            return
        # A server without expressions does not load the parser, RE2 and the library.
        from admission.meter_pricing.program import Program

        if found := Program(attributes.obj["spec"]).errors:
            raise errors.invalid(METER.kind, METER.group, attributes.name, found)
