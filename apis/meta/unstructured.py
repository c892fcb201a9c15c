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


def is_condition_true(obj: object, name: str) -> bool:
    """Reports whether an object has the condition `name` with the status `True`."""
    return text_at(find_condition(at(obj, "status"), name), "status") == "True"


def own_namespace(obj: ReadOnlyObject) -> str:
    return text_at(obj, "metadata", "namespace")


def group_of(obj: object) -> str:
    """Returns the API group in an object's `apiVersion`. It is empty for the core group."""
    return text_at(obj, "apiVersion").rpartition("/")[0]


def is_terminating(obj: object) -> bool:
    """Reports whether an object has been deleted, and is only kept by its finalizers or its grace period."""
    return at(obj, "metadata", "deletionTimestamp") is not None


def owners_of(obj: object) -> list[Object]:
    return list_at(obj, "metadata", "ownerReferences")


def controller_of(obj: object) -> Object | None:
    """Returns the reference to an object's controlling owner, or None if it has none."""
    return next((owner for owner in owners_of(obj) if at(owner, "controller")), None)
