"""Reads nested fields from objects of any shape, like the helpers in apimachinery's `unstructured` package.

A kind's defaulting and validation functions run on objects that haven't passed schema validation yet, so a
field may have the wrong type. The functions here then return an empty value. Schema validation reports the
error.
"""

from collections.abc import Mapping
from typing import Any

from apis.meta.values import Object, ReadOnlyObject


def at(obj: object, *path: str) -> Any:
    """Returns the nested value at `path`, or None if it is missing or one of its parents isn't an object."""
    for step in path:
        if type(obj) is not dict:
            return None
        obj = obj.get(step)
    return obj


def text_at(obj: object, *path: str) -> str:
    found = at(obj, *path)
    return found if type(found) is str else ""


def dict_at(obj: object, *path: str) -> Mapping[str, Any]:
    found = at(obj, *path)
    return found if type(found) is dict else {}


def list_at(obj: object, *path: str) -> list[Any]:
    found = at(obj, *path)
    return found if type(found) is list else []


def find_condition(status: object, name: str) -> Object | None:
    """Returns the entry of `status.conditions` whose type is `name`, like apimachinery's `FindStatusCondition`."""
    return next((condition for condition in list_at(status, "conditions") if at(condition, "type") == name), None)


def own_namespace(obj: ReadOnlyObject) -> str:
    return text_at(obj, "metadata", "namespace")
