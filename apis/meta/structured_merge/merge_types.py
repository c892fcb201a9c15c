"""The interface of merge types, and the merge types for scalars.

A merge type defines how server-side apply compares and merges a value, and tracks its ownership. A kind's
merge types are compiled once from its schema.

A *leaf* is a value that is owned as a whole: a scalar, or an atomic list or object. *Ignored* fields are
merged, but clients can neither own nor remove them. The type of a preserved unknown field is deduced from its
value: objects are owned field by field, and all other values are leaves.

Null is treated like an empty object or list. Absent values are handled by the parent's type.
"""

from collections.abc import Callable
from typing import Any, Protocol

from apis.meta.encoding import codec
from apis.meta.go_format import go_syntax, go_type, go_value
from apis.meta.structured_merge.field_set import LEAF, FieldSet

Errors = list[str]
"""The list to which `validate` appends its error messages."""


class MergeType(Protocol):
    """Defines how server-side apply handles one type of value.

    This covers comparing and merging values, and tracking who owns their fields.
    """

    def all_paths(self, value: Any) -> FieldSet:
        """Returns the path of `value` itself and every path inside it.

        Adding or removing the value adds or removes all of these fields.
        """
        ...

    def to_field_set(self, value: Any) -> FieldSet | None:
        """Returns the fields that a manager would own after applying `value`, or None if there are none."""
        ...

    def compare(self, old: Any, new: Any, at: str, *, changed: FieldSet, removed: FieldSet) -> None:
        """Compares two values, and adds the paths that differ to the field sets `changed` and `removed`.

        `at` is the values' path element within their parent, such as `f:spec`. Added and modified fields go
        into `changed[at]`, and removed fields go into `removed[at]`. They are not sorted.
        """
        ...

    def merge(self, live: Any, config: Any) -> Any:
        """Returns the live value with the applied configuration merged into it."""
        ...

    def remove_items(self, value: Any, fields: FieldSet) -> Any:
        """Returns `value` without the fields and list items whose paths are in `fields`."""
        ...

    def ensure_named_fields_are_members(self, fields: FieldSet) -> FieldSet:
        """Returns `fields` together with the parents of its paths. For example, `.spec.scope` adds `.spec`.

        A parent is only added if it is a declared field. Map keys and list items are not added.
        """
        ...

    def validate(self, value: Any, path: str, errors: Errors) -> Any:
        """Checks the value's type and returns the value in canonical form. Objects and lists are modified in place."""
        ...


def same(one: Any, other: Any) -> bool:
    """Returns whether two JSON values are equal. `1` equals `1.0`, but doesn't equal `true`.

    Objects and lists are first compared by encoding them. They are usually identical, and that is the fastest
    way to confirm it.
    """
    if one != other:
        return False
    if type(one) in (dict, list):
        return codec.encode_sorted(one) == codec.encode_sorted(other) or _same(one, other)
    return _same(one, other)


def _same(one: Any, other: Any) -> bool:
    kind = type(one)
    if kind is not type(other):
        numbers = (int, float)
        return kind in numbers and type(other) in numbers and bool(one == other)
    if kind is dict:
        return one.keys() == other.keys() and all(_same(one[key], other[key]) for key in one)
    if kind is list:
        return len(one) == len(other) and all(map(_same, one, other, strict=True))
    return bool(one == other)


class LeafType:
    """The merge type for a scalar.

    `error` returns the error message if a value has the wrong type. It isn't called for null.
    """

    __slots__ = ("_canonical", "_error")

    def __init__(self, error: Callable[[Any], str | None], canonical: Callable[[Any], Any] | None = None) -> None:
        self._error = error
        self._canonical = canonical

    def all_paths(self, _value: Any) -> FieldSet:
        return LEAF

    def to_field_set(self, _value: Any) -> FieldSet | None:
        return LEAF

    def compare(self, old: Any, new: Any, at: str, *, changed: FieldSet, removed: FieldSet) -> None:
        del removed  # the parent detects removed leaves
        if not same(old, new):
            changed[at] = LEAF

    def merge(self, _live: Any, config: Any) -> Any:
        return config

    def remove_items(self, value: Any, _fields: FieldSet) -> Any:
        return value

    def ensure_named_fields_are_members(self, fields: FieldSet) -> FieldSet:
        return fields

    def validate(self, value: Any, path: str, errors: Errors) -> Any:
        if value is not None:
            error = self._error(value)
            if error is not None:
                errors.append(f"{path}: {error}" if path else error)
            elif self._canonical is not None:
                return self._canonical(value)
        return value


class AtomicType(LeafType):
    """The merge type for a list or object that is owned as a whole. Its contents are still validated."""

    __slots__ = ("_inner",)

    def __init__(self, inner: MergeType) -> None:
        super().__init__(lambda _value: None)
        self._inner = inner

    def validate(self, value: Any, path: str, errors: Errors) -> Any:
        return self._inner.validate(value, path, errors)


# Type checks for scalars, with the same error messages as structured-merge-diff


def text_error(value: Any) -> str | None:
    if type(value) is str:
        return None
    return f"expected string, got &value.valueUnstructured{{Value:{go_syntax(value)}}}"


def number_error(value: Any) -> str | None:
    if type(value) in (int, float):
        return None
    return f"expected numeric (int or float), got {go_type(value)}"


def boolean_error(value: Any) -> str | None:
    return None if type(value) is bool else f"expected boolean, got &{{{go_value(value)}}}"


def scalar_error(value: Any) -> str | None:
    if type(value) in (str, int, float, bool):
        return None
    return f"expected any scalar, got &{{{go_value(value)}}}"
