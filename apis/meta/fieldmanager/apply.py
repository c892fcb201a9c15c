"""Server-side apply, with the same rules and messages as structured-merge-diff and kube-apiserver.

The applied configuration is merged into the live object. Fields that the manager applied previously but no
longer applies are removed, unless another manager owns them. Changing a field that another manager owns is a
conflict, unless the apply is forced, in which case ownership of the field is transferred.

Client-side apply records its fields in the last-applied annotation. `kubectl apply --server-side` can take
over these fields without conflicts. As long as that annotation exists, the server keeps it up to date, so
that users can go back to client-side apply.

A configuration that doesn't match the schema results in a 400 error. kube-apiserver returns the same message,
but as a 500.
"""

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any, Final

from apis.meta import errors
from apis.meta.abridging import shortened
from apis.meta.encoding import codec
from apis.meta.fieldmanager.conflicts import ConflictsError, conflict_status, raise_conflicts, without_fields
from apis.meta.fieldmanager.managed_fields import APPLY, Entries, identity, in_order, timeless
from apis.meta.fieldmanager.managed_fields_updater import ManagedFieldsUpdater, untracked
from apis.meta.resource import Resource
from apis.meta.structured_merge import field_set
from apis.meta.structured_merge.field_set import FieldSet
from apis.meta.structured_merge.merge_types import same
from apis.meta.structured_merge.object_types import ObjectType, compare_objects
from apis.meta.values import Object

KUBECTL: Final = "kubectl"
"""The name of kubectl's field manager. Only its applies read and update the LAST_APPLIED annotation."""

LAST_APPLIED: Final = "kubectl.kubernetes.io/last-applied-configuration"


@dataclass(frozen=True, slots=True)
class Applied:
    """The result of a server-side apply. `entries` is the resulting `metadata.managedFields` of `obj`.

    If the apply changed nothing, `obj` is the live object itself.
    """

    obj: Object
    entries: Entries


@dataclass(frozen=True, slots=True, kw_only=True)
class Apply:
    """The options of a server-side apply request. `timestamp` is in RFC 3339 format."""

    manager: str
    timestamp: str
    force: bool = False
    subresource: str = ""


class Applier:
    """Performs server-side apply for the objects of one kind. It is stateless."""

    __slots__ = ("_resource", "_updater")

    def __init__(self, resource: Resource, updater: ManagedFieldsUpdater) -> None:
        self._resource = resource
        self._updater = updater

    def apply(self, live: Object | None, config: Any, options: Apply) -> Applied:
        """Applies `config` to the `live` object, which is None if it doesn't exist yet. Neither is modified.

        Raises StatusError with code 400 if the configuration isn't a valid object of this kind, or with code
        409 if there are conflicts.
        """
        config = self._validated(config, options.subresource)
        base = live
        if base is None:
            base = {key: config[key] for key in ("apiVersion", "kind")}
            base["metadata"] = {}
        entries: Entries = base["metadata"].get("managedFields") or []
        if not entries and live is not None:
            entries = self._updater.before_first_apply(
                live, subresource=options.subresource, timestamp=options.timestamp
            )
        try:
            return self._merge(base, config, entries, options, force=options.force)
        except ConflictsError as error:
            conflicts = error.conflicts
            if options.manager == KUBECTL:
                kind = self._updater.type_of(options.subresource)
                allowed = _last_applied_fields(base, kind, self._resource.api_version)
                conflicts = without_fields(conflicts, allowed)
                if not conflicts:
                    return self._merge(base, config, entries, options, force=True)
            raise conflict_status(conflicts) from None

    def _validated(self, config: Any, subresource: str) -> Object:
        """Validates an applied configuration, and returns a copy of it in canonical form."""
        if not isinstance(config, dict):
            why = f"json: cannot unmarshal {codec.json_type(config)} into Go value of type map[string]interface {{}}"
            raise errors.bad_request(f"error decoding YAML: error unmarshaling JSON: while decoding JSON: {why}")
        kind, api_version = _type_meta(config)
        if (api_version, kind) != (self._resource.api_version, self._resource.kind):
            shown = api_version if "/" in api_version else f"/{api_version}"
            raise errors.bad_request(f"invalid object type: {shown}, Kind={kind}")
        metadata = config.get("metadata")
        if isinstance(metadata, dict) and isinstance(metadata.get("managedFields"), list):
            raise errors.bad_request("metadata.managedFields must be nil")
        copied: Object = codec.deep_copy(config)
        found: list[str] = []
        self._updater.type_of(subresource).validate(copied, "", found)
        if found:
            raise errors.bad_request(
                f"failed to create typed patch object ({self._describe(metadata)}): {_joined(found)}"
            )
        if copied.get("metadata") is None:
            copied["metadata"] = {}
        return copied

    def _describe(self, metadata: Any) -> str:
        """Describes an applied configuration for error messages, as `namespace/name; group/version, Kind=kind`."""
        named: Mapping[str, Any] = metadata if isinstance(metadata, dict) else {}
        texts = (named.get(key) for key in ("namespace", "name"))
        namespace, name = (text if isinstance(text, str) else "" for text in texts)
        return f"{namespace}/{name}; {self._resource.api_version}, Kind={self._resource.kind}"

    def _merge(self, live: Object, config: Object, entries: Entries, options: Apply, *, force: bool) -> Applied:
        kind = self._updater.type_of(options.subresource)
        applier = (options.manager, APPLY, "", options.subresource)
        last = next((entry for entry in entries if identity(entry) == applier), None)
        # Entries for an API version that isn't served are dropped, because their fields can't be interpreted.
        served = [entry for entry in entries if entry["apiVersion"] == self._resource.api_version]
        others = [entry for entry in served if entry is not last]
        applied = kind.to_field_set(config) or {}
        new = kind.merge(untracked(live), config)
        if last is not None and last["apiVersion"] == self._resource.api_version:
            owned = [applied, *(entry["fieldsV1"] for entry in others)]
            pruned = _pruned(kind, new, last=last["fieldsV1"], applied=applied, owned=owned)
            # Field sets omit empty lists and objects, so merge again in case they were removed with their
            # parent.
            new = pruned if pruned is new else kind.merge(pruned, config)
        is_changed = not same(new, untracked(live))
        result = others
        if is_changed:
            changed, removed = compare_objects(kind, live, new)
            if not force:
                raise_conflicts(others, changed)
            result = self._updater.taken_from(others, changed, removed)
        # managedFields never contains `.metadata` itself.
        if fields := field_set.difference(applied, {"f:metadata": field_set.LEAF}):
            time = options.timestamp if is_changed else (last or {}).get("time")
            entry = self._updater.entry(
                options.manager, APPLY, subresource=options.subresource, time=time, fields=fields
            )
            result = [*result, entry]
        if options.manager == KUBECTL:
            is_changed = _update_last_applied(new, config) or is_changed
        stored: Entries = live["metadata"].get("managedFields") or []
        if not is_changed and timeless(result) == timeless(stored):
            return Applied(live, stored)
        result = in_order(result)
        if result:
            new["metadata"] = {**new["metadata"], "managedFields": result}
        return Applied(new, result)


def _type_meta(config: Mapping[str, Any]) -> tuple[str, str]:
    """Returns an object's (kind, apiVersion). As in Go, both are empty if apiVersion contains more than one slash."""
    texts = (config.get(key) for key in ("kind", "apiVersion"))
    kind, version = (text if isinstance(text, str) else "" for text in texts)
    return ("", "") if version.count("/") > 1 else (kind, version)


def _joined(messages: list[str]) -> str:
    if len(messages) == 1:
        return shortened(messages[0])
    return "\n".join(["errors:", *(f"  {shortened(message)}" for message in messages)])


def _pruned(kind: ObjectType, merged: Object, *, last: FieldSet, applied: FieldSet, owned: list[FieldSet]) -> Object:
    """Returns `merged` without the fields that the manager used to apply but no longer does.

    `merged` is the live object with the new configuration merged in. `last` and `applied` are the fields of
    the manager's previous and new configurations. `owned` contains the field sets of all managers,
    including `applied`.

    A field is kept if another manager owns it. But owning a part of a list item isn't enough to keep the
    item. For example, if one manager stops applying an item, the whole item is removed, even if another
    manager has updated one of its fields. The same goes for map entries and undeclared fields.
    """
    if not field_set.difference(last, applied):
        return merged
    members = kind.ensure_named_fields_are_members
    before = members(last)
    everything = members(kind.to_field_set(merged) or {})
    all_owned = members(field_set.union_all(owned))
    kept = members(kind.to_field_set(kind.remove_items(merged, before)) or {})
    kept = field_set.union(kept, all_owned)
    pruned = kind.remove_items(merged, field_set.difference(everything, kept))
    left = members(kind.to_field_set(pruned) or {})
    gone = field_set.intersection(field_set.difference(everything, left), before)
    # `pruned` may lack the parents of empty lists, which aren't in any field set, so start again from
    # `merged`.
    result: Object = kind.remove_items(merged, field_set.difference(gone, all_owned))
    return result


def last_applied(obj: Object) -> Object:
    """Returns the manifest in an object's last-applied annotation, or an empty dict if it is missing or malformed."""
    text = (obj["metadata"].get("annotations") or {}).get(LAST_APPLIED)
    if not text:
        return {}
    try:
        manifest = codec.decode_json(text.encode()).value
    except codec.DecodeError:
        return {}
    return manifest if isinstance(manifest, dict) else {}


def _last_applied_fields(live: Object, kind: ObjectType, api_version: str) -> FieldSet:
    """Returns the fields that the last client-side apply set, except those that have changed since.

    The fields are read from the last-applied annotation. kubectl's server-side apply may take them over
    without a conflict. The result is empty if the annotation is missing or invalid.
    """
    last = last_applied(live)
    if last.get("apiVersion") != api_version:
        return {}
    problems: list[str] = []
    kind.validate(last, "", problems)
    if problems:
        return {}
    changed, removed = compare_objects(kind, last, live)
    applied = kind.to_field_set(last) or {}
    return field_set.difference(field_set.difference(applied, changed), removed)


def _update_last_applied(new: Object, config: Object) -> bool:
    """Updates the last-applied annotation in `new`, if it has one. Returns whether the annotation changed."""
    annotations = new["metadata"].get("annotations") or {}
    if not annotations.get(LAST_APPLIED):
        return False
    applied = dict(config)
    own = applied["metadata"].get("annotations")
    if own and LAST_APPLIED in own:
        rest = {key: value for key, value in own.items() if key != LAST_APPLIED}
        applied["metadata"] = {**applied["metadata"], "annotations": rest}
        if not rest:
            del applied["metadata"]["annotations"]
    text = f"{codec.encode_sorted(applied).decode()}\n"
    if annotations[LAST_APPLIED] == text:
        return False
    new["metadata"] = {**new["metadata"], "annotations": {**annotations, LAST_APPLIED: text}}
    return True
