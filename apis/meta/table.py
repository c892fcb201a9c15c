"""Renders objects as metav1 Tables, which `kubectl get` prints, and as PartialObjectMetadata."""

from collections.abc import Iterable
from datetime import datetime, timedelta
from enum import StrEnum
from typing import Any, Protocol

from apis.meta.columns import AGE
from apis.meta.resource import Column, Resource
from apis.meta.types.times import time_or_none
from apis.meta.unstructured import is_terminating
from apis.meta.values import Object

META_V1 = "meta.k8s.io/v1"

_NAME_COLUMN = {
    "name": "Name",
    "type": "string",
    "format": "name",
    "description": "Name must be unique within a namespace. Is required when creating resources, "
    "although some resources may allow a client to request the generation of an appropriate name "
    "automatically. Name is primarily intended for creation idempotence and configuration "
    "definition. Cannot be updated. More info: "
    "https://kubernetes.io/docs/concepts/overview/working-with-objects/names#names",
    "priority": 0,
}
"""The Name column that every Table starts with. It uses metav1's description of `metadata.name`."""


class IncludeObject(StrEnum):
    """The values of the `includeObject` parameter, which selects how much of each object its table row includes."""

    NONE = "None"
    METADATA = "Metadata"
    OBJECT = "Object"


class Row(Protocol):
    """A stored object that can be shown as a table row, such as `apis.meta.storage.record.Record`."""

    @property
    def header(self) -> Any: ...

    def object(self) -> Object: ...


def table(
    resource: Resource,
    rows: Iterable[Row],
    *,
    now: datetime,
    metadata: dict[str, Any],
    include: IncludeObject = IncludeObject.METADATA,
) -> dict[str, Any]:
    """Builds a metav1 Table. `metadata` is the list's metadata, or just the resourceVersion for a single object."""
    return {
        "kind": "Table",
        "apiVersion": META_V1,
        "metadata": metadata,
        "columnDefinitions": columns(resource),
        "rows": [table_row(resource, row, now=now, include=include) for row in rows],
    }


def columns(resource: Resource) -> list[dict[str, Any]]:
    """Returns the Table column definitions for a kind, starting with the Name column."""
    return [_NAME_COLUMN, *map(_definition, resource.columns)]


def _definition(column: Column) -> dict[str, Any]:
    return {
        "name": column.name,
        "type": column.type,
        "format": column.format,
        "description": column.description,
        "priority": column.priority,
    }


def table_row(resource: Resource, row: Row, *, now: datetime, include: IncludeObject) -> dict[str, Any]:
    """Builds the Table row for one object."""
    obj = row.object()
    return {"cells": cells(resource, obj, row.header, now=now), "object": _included(obj, include)}


def cells(resource: Resource, obj: Object, header: Any, *, now: datetime) -> list[Any]:
    """Returns the cell values for an object's table row. An empty cell is None.

    A finalizer can delay the deletion of any object. If none of the default columns shows that, it is added to the age.
    """
    found = [obj["metadata"].get("name", "")]
    for column in resource.columns:
        value = column.cell(obj, header)
        as_of = age if column.type == "date" else column.as_of
        found.append(value if as_of is None else as_of(value, now))
    if is_terminating(obj) and resource.columns:
        shown = [cell for column, cell in zip(resource.columns, found[1:], strict=True) if not column.priority]
        if "Terminating" not in shown and resource.columns[-1].name == AGE.name:
            found[-1] += " (Terminating)"
    return found


def _included(obj: Object, include: IncludeObject) -> Object | None:
    match include:
        case IncludeObject.NONE:
            return None
        case IncludeObject.METADATA:
            return partial_metadata(obj)
        case IncludeObject.OBJECT:
            return obj


def partial_metadata(obj: Object) -> Object:
    """Returns the object's PartialObjectMetadata."""
    return {"kind": "PartialObjectMetadata", "apiVersion": META_V1, "metadata": obj["metadata"]}


def age(value: object, now: datetime) -> str:
    """Formats the time that has passed since an RFC 3339 timestamp, or `<unknown>` if `value` isn't one."""
    moment = time_or_none(value) if isinstance(value, str) else None
    return "<unknown>" if moment is None else human_duration(now - moment)


_MINUTE = 60
_HOUR = 60 * _MINUTE
_DAY = 24 * _HOUR
_YEAR = 365 * _DAY

_SCALES = (
    # (upper bound, unit, its suffix, smaller unit, its suffix, smaller units per unit)
    (10 * _MINUTE, _MINUTE, "m", 1, "s", 60),
    (3 * _HOUR, _MINUTE, "m", 0, "", 0),
    (8 * _HOUR, _HOUR, "h", _MINUTE, "m", 60),
    (2 * _DAY, _HOUR, "h", 0, "", 0),
    (8 * _DAY, _DAY, "d", _HOUR, "h", 24),
    (2 * _YEAR, _DAY, "d", 0, "", 0),
    (8 * _YEAR, _YEAR, "y", _DAY, "d", 365),
)
"""The units in which ages are displayed, as in apimachinery's duration.HumanDuration.

For example, 5 hours are shown with their minutes, but 20 hours are not.
"""


def human_duration(duration: timedelta) -> str:
    """Formats an age as kubectl does, for example `119s`, `2m5s`, `5h30m`, `7d4h` or `400d`.

    To allow for clock skew, a time up to one second in the future is shown as `0s`. Later times are
    `<invalid>`.
    """
    total = duration.total_seconds()
    seconds = int(total)
    if seconds < -1:
        return "<invalid>"
    if total < 0:
        return "0s"
    if seconds < 2 * _MINUTE:
        return f"{seconds}s"
    for below, unit, letter, smaller, small_letter, ratio in _SCALES:
        if seconds < below:
            rest = seconds // smaller % ratio if smaller else 0
            return f"{seconds // unit}{letter}" + (f"{rest}{small_letter}" if rest else "")
    return f"{seconds // _YEAR}y"
