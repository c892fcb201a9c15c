"""The values of the reports' parameter `groupBy`.

Validation, error messages, OpenAPI, help, shell completion and the web UI's links are all derived from `_GROUPINGS`.
"""

from collections.abc import Iterable
from enum import Flag, auto
from typing import Final

from apis.meta.types.names import label_key

BY_NAMESPACE: Final = "namespace"
BY_QUOTA: Final = "quota"
BY_ITEM: Final = "item"
BY_CLUSTER: Final = "cluster"
BY_WORKLOAD: Final = "workload"
BY_CREATOR: Final = "creator"
BY_OBJECT: Final = "object"

LABEL_PREFIX: Final = "label:"
"""Is followed by the key of a namespace's billing label."""

OBJECT_LABEL_PREFIX: Final = "object-label:"
"""Is followed by the key of an object's label."""


class Groupings(Flag):
    """A set of groupings: those that a report offers, or those that add up whole `NAMESPACES` or single `OBJECTS`.

    `TEAMS` are those whose rows a quota can select.
    """

    USAGE = auto()
    BILL = auto()
    REFUSALS = auto()
    NAMESPACES = auto()
    OBJECTS = auto()
    TEAMS = auto()

    def has(self, group_by: str) -> bool:
        """Returns whether a string, such as `quota` or `label:team`, is a valid grouping in this set."""
        name, colon, key = group_by.partition(":")
        sets = _GROUPINGS.get(name + colon)
        return sets is not None and self in sets and not (colon and label_key(key))

    def choices(self, billing_labels: Iterable[str], object_labels: Iterable[str]) -> list[str]:
        """Returns the groupings in this set, with one for each of the given label keys."""
        keys = {LABEL_PREFIX: billing_labels, OBJECT_LABEL_PREFIX: object_labels}
        return [name + key for name, sets in _GROUPINGS.items() if self in sets for key in keys.get(name, [""])]

    @property
    def text(self) -> str:
        """The groupings for a message, such as `namespace, quota or label:KEY`."""
        *others, last = self.choices(["KEY"], ["KEY"])
        return f"{', '.join(others)} or {last}"


_GROUPINGS: Final = {
    BY_NAMESPACE: Groupings.NAMESPACES | Groupings.TEAMS | Groupings.USAGE | Groupings.BILL | Groupings.REFUSALS,
    BY_QUOTA: Groupings.NAMESPACES | Groupings.USAGE | Groupings.BILL | Groupings.REFUSALS,
    LABEL_PREFIX: Groupings.NAMESPACES | Groupings.TEAMS | Groupings.USAGE | Groupings.BILL,
    BY_ITEM: Groupings.BILL,
    BY_CLUSTER: Groupings.OBJECTS | Groupings.USAGE | Groupings.BILL,
    BY_WORKLOAD: Groupings.OBJECTS | Groupings.USAGE | Groupings.BILL,
    OBJECT_LABEL_PREFIX: Groupings.OBJECTS | Groupings.USAGE | Groupings.BILL,
    BY_CREATOR: Groupings.OBJECTS | Groupings.USAGE,
    BY_OBJECT: Groupings.OBJECTS | Groupings.USAGE,
}
