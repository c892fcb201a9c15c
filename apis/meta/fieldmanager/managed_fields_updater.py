"""Updates `metadata.managedFields` after a create or update, following the rules of structured-merge-diff.

* The request's field manager owns the fields that the request adds or changes. Other managers lose them.
* A removed field has no owner.
* Entries without fields are dropped. An entry's `time` is the last time that a field was added to it.
* An object without entries isn't tracked until it is first applied. Clients can stop the tracking by setting
  `managedFields` to `[]` or `[{}]`.
* Fields that only the server writes have no owner. These are the system metadata and
  `Resource.server_status`.

Entries are handled in the same JSON form in which they are stored.
"""

from collections.abc import Iterable
from typing import Any, Final

from apis.meta.fieldmanager.managed_fields import (
    UPDATE,
    Entries,
    Entry,
    capped,
    client_entries,
    identity,
    in_order,
    timeless,
)
from apis.meta.resource import Resource
from apis.meta.schema.structural import ABSENT
from apis.meta.structured_merge import field_set
from apis.meta.structured_merge.field_set import FieldSet
from apis.meta.structured_merge.merge_types import same
from apis.meta.structured_merge.object_types import ObjectType, compare_objects
from apis.meta.structured_merge.schema_conversion import STATUS, object_type
from apis.meta.values import Object

BEFORE_APPLY: Final = "before-first-apply"
"""The name of the field manager that takes over all existing fields when an object without managedFields is
first applied.
"""

_EMPTY: Final[Object] = {"metadata": {}}


class ManagedFieldsUpdater:
    """Computes the managedFields entries for the objects of one kind. It is stateless."""

    __slots__ = ("_types", "api_version")

    def __init__(self, resource: Resource) -> None:
        self.api_version = resource.api_version
        self._types = {"": object_type(resource)}
        if resource.has_status:
            self._types[STATUS] = object_type(resource, STATUS)

    def type_of(self, subresource: str) -> ObjectType:
        return self._types[subresource]

    def created(self, obj: Object, *, manager: str, timestamp: str, given: Any = ABSENT) -> Entries:
        """Returns the managedFields entries for a new object.

        `given` is the managedFields value that the client sent.
        """
        taken: FieldSet = {}
        self._types[""].compare_fields(_EMPTY, obj, changed=taken, removed={})
        entries = self.taken_from(client_entries(given, ABSENT), taken, {})
        if not taken:
            return entries
        fields = field_set.ordered(taken) if entries else _sorted_top(taken)
        added = self.entry(manager, UPDATE, subresource="", time=timestamp, fields=fields)
        return in_order(self._joined(entries, added)) if entries else [added]

    def updated(
        self, new: Object, old: Object, *, manager: str, timestamp: str, subresource: str = "", given: Any = ABSENT
    ) -> Entries:
        """Returns the managedFields entries for an update from `old` to `new`.

        If nothing changed, these are the stored entries.

        `given` is the managedFields value that the client sent, which normally replaces the stored entries.
        It is ignored if it is invalid, or if the request is for a subresource.
        """
        stored: Entries = old["metadata"].get("managedFields") or []
        entries = stored if subresource else client_entries(given, stored)
        if not entries:
            return entries
        changed, removed = compare_objects(self._types[subresource], old, new)
        if not changed and not removed and entries is stored:
            return stored
        rest = self.taken_from(entries, changed, removed)
        if changed:
            fields = field_set.ordered(changed)
            added = self.entry(manager, UPDATE, subresource=subresource, time=timestamp, fields=fields)
            rest = self._joined(rest, added)
        return in_order(capped(rest))

    def taken_from(self, entries: Iterable[Entry], changed: FieldSet, removed: FieldSet) -> Entries:
        """Returns the managedFields `entries` without the fields in `changed` and `removed`.

        This is how managers lose the fields that a request changes or removes. An entry with no fields left
        is dropped. So is an entry for an API version that isn't served, because its fields
        can't be interpreted.
        """
        left = []
        for entry in entries:
            if entry["apiVersion"] != self.api_version:
                continue
            kept = _without_fields(entry, changed, removed)
            if kept is not None:
                left.append(kept)
        return left

    def before_first_apply(self, live: Object, *, subresource: str, timestamp: str) -> Entries:
        taken, _ = compare_objects(self._types[subresource], _EMPTY, live)
        if not taken:
            return []
        fields = field_set.ordered(taken)
        return [self.entry(BEFORE_APPLY, UPDATE, subresource=subresource, time=timestamp, fields=fields)]

    def entry(self, manager: str, operation: str, *, subresource: str, time: str | None, fields: FieldSet) -> Entry:
        entry: Entry = {"manager": manager or "unknown", "operation": operation, "apiVersion": self.api_version}
        if time is not None:
            entry["time"] = time
        entry["fieldsType"] = "FieldsV1"
        entry["fieldsV1"] = fields
        if subresource:
            entry["subresource"] = subresource
        return entry

    def _joined(self, entries: Entries, added: Entry) -> Entries:
        """Adds an entry to the list. If the list contains an entry with the same identity, the two are merged."""
        me = identity(added)
        others = []
        for entry in entries:
            if identity(entry) == me:
                fields = field_set.union(added["fieldsV1"], entry["fieldsV1"])
                added = {**added, "fieldsV1": fields}
            else:
                others.append(entry)
        return [*others, added]


def keep_times(new: Object, old: Object) -> None:
    """Restores the old managedFields in `new`, if their timestamps are the only difference from `old`.

    For example, a server-side apply changes a field, which updates the timestamp of its managedFields entry.
    The server then reverts the field. With the old timestamp restored too, the update changes nothing at all.
    """
    before = old["metadata"].get("managedFields")
    after = new["metadata"].get("managedFields")
    if before is after or not before or not after or timeless(before) != timeless(after):
        return
    if same(untracked(new), untracked(old)):
        new["metadata"]["managedFields"] = before


def untracked(obj: Object) -> Object:
    """Returns the object without its managedFields."""
    if "managedFields" not in obj["metadata"]:
        return obj
    metadata = {key: value for key, value in obj["metadata"].items() if key != "managedFields"}
    return {**obj, "metadata": metadata}


def _sorted_top(taken: FieldSet) -> FieldSet:
    """Sorts the top two levels of a new object's field set. The deeper levels are already sorted."""
    ordered = {key: taken[key] for key in sorted(taken)}
    metadata = ordered.get("f:metadata")
    if metadata:
        ordered["f:metadata"] = {key: metadata[key] for key in sorted(metadata)}
    return ordered


def _without_fields(entry: Entry, *sets: FieldSet) -> Entry | None:
    """Returns the entry without the fields in `sets`, or None if no fields remain."""
    fields = entry["fieldsV1"]
    before = fields
    for excluded in sets:
        if excluded:
            fields = field_set.difference(fields, excluded)
    if not fields:
        return None
    return entry if fields is before else {**entry, "fieldsV1": fields}
