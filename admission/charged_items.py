"""Builds and groups the entries in a UsageReport's `objects` list. Each entry describes one Shoot or claim.

Both the server and the console use this module.
"""

from collections.abc import Mapping

from admission.plugins.created_by import CREATED_BY
from admission.shoots.lifetimes import expiration_of
from apis.garden.v1beta1.bill import LABEL_PREFIX
from apis.garden.v1beta1.quotaclaim import charged_of, running_of, state_of
from apis.garden.v1beta1.register import SHOOT
from apis.garden.v1beta1.usagereport import CREATOR, WORKLOAD, revealed
from apis.meta.types.times import format_rfc3339
from apis.meta.unstructured import at, text_at
from apis.meta.values import Object, ReadOnlyObject


def charged_item(obj: Object, charge: Mapping[str, str]) -> Object:
    """Returns the UsageReport entry that describes a Shoot or a claim.

    `charge` contains the amounts that the object is charged. `obj` must have its `kind` set.
    """
    if obj["kind"] == SHOOT.kind:
        expires = expiration_of(obj)
        fields = {
            "binding": text_at(obj, "spec", "cloud", "secretBindingRef", "name"),
            "expirationTime": expires and format_rfc3339(expires),
        }
    else:
        fields = {
            "binding": text_at(obj, "spec", "secretBindingRef", "name"),
            "expirationTime": text_at(obj, "spec", "expirationTime"),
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


def group_of(item: ReadOnlyObject, group_by: str) -> str:
    """Returns the name of the group that a UsageReport entry belongs to.

    `group_by` says whether entries are grouped by workload, by creator or by a label.
    """
    if group_by == CREATOR:
        return text_at(item, "createdBy")
    if group_by != WORKLOAD:
        return text_at(item, "objectRef", "labels", group_by.removeprefix(LABEL_PREFIX))
    if not (workload := text_at(item, "objectRef", "workload")):
        return ""
    charged_in = item["metadata"]["namespace"]
    namespace = text_at(item, "objectRef", "namespace")
    inside = text_at(item, "shootRef", "name"), "" if namespace == charged_in else namespace
    return "/".join(filter(None, (charged_in, *inside, workload)))


def is_within(item: ReadOnlyObject, group: str) -> bool:
    """Reports whether an item is in a group, such as `label:owner=ada`. An empty `group` includes every item."""
    group_by, _, name = group.partition("=")
    return not group or group_of(item, group_by) == name
