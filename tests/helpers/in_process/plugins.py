"""Helpers for the tests of several admission plugins."""

from admission.attributes import Attributes
from apis.meta.values import Object


def annotations_of(attributes: Attributes) -> dict[str, str]:
    assert attributes.obj is not None
    found: dict[str, str] = attributes.obj["metadata"].get("annotations", {})
    return found


def deleting(obj: Object) -> Object:
    metadata = {**obj["metadata"], "deletionTimestamp": "2019-04-02T00:00:00Z"}
    return {**obj, "metadata": metadata}
