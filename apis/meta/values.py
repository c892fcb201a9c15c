"""The type of API objects, and the decorator of most value types.

A valueclass is a frozen dataclass to mypy, and an ordinary one at run time, which is faster to create: a
`@dataclass(frozen=True)` sets every field through `object.__setattr__`, so that a value with five fields takes
0.77 µs instead of 0.20 µs, and one create makes about sixty values. mypy reports assignments to fields. Values
that are created once, such as configuration, are frozen dataclasses.
"""

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any, TypeVar, dataclass_transform

T = TypeVar("T")

Object = dict[str, Any]
"""A decoded API object, which is plain JSON."""

ReadOnlyObject = Mapping[str, Any]
"""The type of a parameter that accepts both an `Object` and a TypedDict, because the function only reads it."""


@dataclass_transform(frozen_default=True, field_specifiers=(field,))
def valueclass(cls: type[T]) -> type[T]:
    """Makes a dataclass with slots that is compared and hashed by its fields."""
    return dataclass(slots=True, unsafe_hash=True)(cls)


@valueclass
class GroupVersion:
    """An API group and version: the `apiVersion` of an object."""

    group: str
    version: str

    def __str__(self) -> str:
        return f"{self.group}/{self.version}"
