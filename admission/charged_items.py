"""Describes a Shoot or a claim as an item of `objects` in a UsageReport. Server and console both do."""

from collections.abc import Mapping

from admission.plugins.created_by import CREATED_BY
from admission.shoots.lifetimes import expiration_of
from apis.garden.v1beta1.quotaclaim import charged_of, running_of, state_of
from apis.garden.v1beta1.register import SHOOT
from apis.garden.v1beta1.usagereport import revealed
from apis.meta.types.times import format_rfc3339
from apis.meta.unstructured import at, text_at
from apis.meta.values import Object


def charged_item(obj: Object, charge: Mapping[str, str]) -> Object:
    """Returns the item of an object that has its `kind`."""
    if obj["kind"] == SHOOT.kind:
        expires = expiration_of(obj)
        fields = {
            "binding": text_at(obj, "spec", "cloud", "secretBindingRef", "name"),
            "expires": expires and format_rfc3339(expires),
        }
    else:
        fields = {
            "binding": text_at(obj, "spec", "secretBindingRef", "name"),
            "expires": text_at(obj, "spec", "expirationTime"),
            "eviction": at(obj, "status", "eviction"),
            "objectRef": at(obj, "spec", "objectRef"),
            "shootRef": at(obj, "spec", "shootRef"),
            "state": state_of(obj),
        }
    fields["createdBy"] = text_at(obj, "metadata", "annotations", CREATED_BY)
    present = {name: value for name, value in fields.items() if value}
    item = revealed(obj, "kind") | present | {"charged": dict(charge)}
    running = running_of(obj)
    if running is not None and running != charged_of(obj):
        item["running"] = running
    return item
