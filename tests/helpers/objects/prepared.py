"""Prunes, defaults and validates objects, as the server does before admission."""

from copy import deepcopy

from apis.garden.v1beta1.register import BY_KIND
from apis.meta.values import Object


def settle(obj: Object) -> Object:
    """Returns a copy of `obj` with defaults applied. Fails the test if the object has unknown fields."""
    resource = BY_KIND[obj["kind"]]
    settled = deepcopy(obj)
    assert resource.schema.prune(settled) == []
    resource.schema.default(settled)
    resource.defaults(settled)
    return settled


def faults(obj: Object, old: Object | None = None) -> list[str]:
    """Returns all validation errors for creating `obj`, or for updating `old` to `obj`."""
    resource = BY_KIND[obj["kind"]]
    new = settle(obj)
    before = None if old is None else settle(old)
    found = resource.schema.validate(new)
    if before is not None:
        found += resource.schema.validate_update(new, before)
    return [str(error) for error in found + resource.rules(new, before)]
