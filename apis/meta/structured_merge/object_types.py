"""Merge types for objects, and a function that compares two whole API objects."""

from collections.abc import Mapping
from typing import Any, Final

from apis.meta.encoding import codec
from apis.meta.field_errors import MAX_ERRORS
from apis.meta.go_format import go_value
from apis.meta.schema.near_misses import suggestion
from apis.meta.structured_merge.field_set import LEAF, FieldSet, as_member, is_member
from apis.meta.structured_merge.merge_types import Errors, LeafType, MergeType, same

_NO_ITEMS: Final[dict[str, Any]] = {}


class ObjectType:
    """The merge type for an object with declared fields.

    `others` is the type of undeclared fields, or None if they aren't allowed. `ignored` fields are merged,
    but have no owner.
    """

    __slots__ = ("_declared", "_elements", "_fallback", "_others", "_owners", "ignored")

    def __init__(
        self,
        declared: Mapping[str, MergeType],
        others: MergeType | None = None,
        *,
        ignored: frozenset[str] = frozenset(),
    ) -> None:
        self.ignored = ignored
        self._declared = dict(declared)
        self._others = others
        self._owners: dict[str, MergeType | None] = {
            name: None if name in ignored else child for name, child in declared.items()
        }
        self._owners.update(dict.fromkeys(ignored))
        # Precomputed for `all_paths`, which runs over the whole object on every create. It saves a call per
        # leaf.
        self._elements: dict[str, tuple[str, Any]] = {
            name: (f"f:{name}", _leaf_or_type(owner)) for name, owner in self._owners.items()
        }
        self._fallback = _leaf_or_type(others)

    def all_paths(self, value: Any) -> FieldSet:
        if not value or type(value) is not dict:
            return LEAF
        fields: FieldSet = {".": LEAF}
        elements = self._elements
        for name in sorted(value):
            element, owner = elements[name] if name in elements else ("f:" + name, self._fallback)
            if owner is LEAF:
                fields[element] = LEAF
            elif owner is not None:
                fields[element] = owner.all_paths(value[name])
        return fields if len(fields) > 1 else LEAF

    def to_field_set(self, value: Any) -> FieldSet | None:
        if type(value) is not dict:
            return None
        fields: FieldSet = {}
        for name in sorted(value):
            owner = self._owners.get(name, self._others)
            if owner is None:
                continue
            item = value[name]
            claimed = owner.to_field_set(item)
            if item is None or item == {}:
                claimed = LEAF
            elif name not in self._declared:
                claimed = as_member(claimed)
            if claimed is not None:
                fields[f"f:{name}"] = claimed
        return fields or None

    def compare(self, old: Any, new: Any, at: str, *, changed: FieldSet, removed: FieldSet) -> None:
        if not old and not new:
            if not same(old, new):  # {} and null
                changed[at] = LEAF
            return
        changes: FieldSet = {}
        removals: FieldSet = {}
        self.compare_fields(
            old if type(old) is dict else _NO_ITEMS,
            new if type(new) is dict else _NO_ITEMS,
            changed=changes,
            removed=removals,
        )
        if changes:
            changed[at] = changes
        if removals:
            removed[at] = removals

    def compare_fields(
        self, old: Mapping[str, Any], new: Mapping[str, Any], *, changed: FieldSet, removed: FieldSet
    ) -> None:
        owners = self._owners
        others = self._others
        for name, after in new.items():
            owner = owners.get(name, others)
            if owner is None:
                continue
            if name not in old:
                changed[f"f:{name}"] = owner.all_paths(after)
                continue
            before = old[name]
            # Most fields are unchanged strings.
            if before is after or (type(before) is str and before == after):
                continue
            owner.compare(before, after, f"f:{name}", changed=changed, removed=removed)
        for name, before in old.items():
            if name not in new:
                owner = owners.get(name, others)
                if owner is not None:
                    removed[f"f:{name}"] = owner.all_paths(before)

    def merge(self, live: Any, config: Any) -> Any:
        before = live if type(live) is dict else _NO_ITEMS
        over = config if type(config) is dict else _NO_ITEMS
        if not before and not over:
            return config
        merged = dict(before)
        for name, value in over.items():
            child = self._declared.get(name, self._others)
            if child is not None and name in before:
                value = child.merge(before[name], value)
            merged[name] = value
        return merged

    def remove_items(self, value: Any, fields: FieldSet) -> Any:
        if type(value) is not dict:
            return value
        kept = {}
        for name, item in value.items():
            node = fields.get(f"f:{name}")
            owner = self._owners.get(name, self._others)
            if node is None or owner is None:
                kept[name] = item
            elif not is_member(node) or _contains_ignored(owner, item):
                kept[name] = owner.remove_items(item, node)
        return kept

    def ensure_named_fields_are_members(self, fields: FieldSet) -> FieldSet:
        result = {}
        for element, node in fields.items():
            name = element[2:]
            if node and element.startswith("f:"):
                child = self._declared.get(name, self._others)
                if child is not None:
                    node = child.ensure_named_fields_are_members(node)
                if name in self._declared:
                    node = as_member(node)
            result[element] = node
        return result

    def validate(self, value: Any, path: str, errors: Errors) -> Any:
        if value is None:
            return value
        if type(value) is not dict:
            errors.append(f"{path}: expected map, got &{{{go_value(value)}}}")
            return value
        for name in sorted(value):
            child = self._declared.get(name, self._others)
            if len(errors) >= MAX_ERRORS:
                break
            if child is None:
                # Only the first undeclared field is reported, because Go also stops here.
                errors.append(f"{path}.{name}: field not declared in schema{suggestion(name, self._declared)}")
                break
            value[name] = child.validate(value[name], f"{path}.{name}", errors)
        return value


def _contains_ignored(owner: MergeType, value: Any) -> bool:
    """Returns whether an object contains any of the fields in `owner.ignored`.

    No client may own or remove these fields, so such an object can't be removed as a whole.
    """
    return isinstance(owner, ObjectType) and type(value) is dict and not owner.ignored.isdisjoint(value)


def _leaf_or_type(owner: MergeType | None) -> Any:
    """Returns the field set LEAF if `owner` is a LeafType, and otherwise `owner` itself.

    This is a shortcut. A LeafType's `all_paths` returns LEAF for every value, so callers can skip that call.
    """
    return LEAF if isinstance(owner, LeafType) else owner


class DeducedType(ObjectType):
    """The merge type for preserved unknown fields. They have no schema, so their type is deduced from their value."""

    __slots__ = ()

    def __init__(self) -> None:
        super().__init__({}, self)

    def all_paths(self, value: Any) -> FieldSet:
        if not value or type(value) is not dict:
            return LEAF
        fields: FieldSet = {".": LEAF}
        for name in sorted(value):
            item = value[name]
            fields["f:" + name] = self.all_paths(item) if type(item) is dict else LEAF
        return fields

    def to_field_set(self, value: Any) -> FieldSet | None:
        if value is None or type(value) is dict:
            return super().to_field_set(value)
        return LEAF

    def compare(self, old: Any, new: Any, at: str, *, changed: FieldSet, removed: FieldSet) -> None:
        objects = (type(old) is dict) + (type(new) is dict)
        if objects == 2 or (objects and (old is None or new is None)):
            super().compare(old, new, at, changed=changed, removed=removed)
        elif objects:
            changed[at] = self.all_paths(new)
            gone = {key: node for key, node in self.all_paths(old).items() if key != "."}
            if gone:
                removed[at] = gone
        elif not same(old, new):
            changed[at] = LEAF

    def merge(self, live: Any, config: Any) -> Any:
        if type(live) is dict and (config is None or type(config) is dict):
            return super().merge(live, config)
        return config

    def validate(self, value: Any, _path: str, _errors: Errors) -> Any:
        return value


def compare_objects(kind: ObjectType, old: Mapping[str, Any], new: Mapping[str, Any]) -> tuple[FieldSet, FieldSet]:
    """Compares two objects.

    Returns two unsorted field sets: the added or changed fields, and the removed ones.

    Most updates change only a small part of an object, so top-level fields whose JSON is identical are
    skipped.
    """
    alike = {
        name: old[name]
        for name, part in new.items()
        if name != "metadata" and type(part) is dict and name in old and codec.encode(part) == codec.encode(old[name])
    }
    changed: FieldSet = {}
    removed: FieldSet = {}
    kind.compare_fields(old, {**new, **alike}, changed=changed, removed=removed)
    return changed, removed


DEDUCED: Final = DeducedType()
