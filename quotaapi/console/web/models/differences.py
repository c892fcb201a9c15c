"""Compares the settings of an object before and after an edit, so that a review can name each change."""

from collections.abc import Mapping
from typing import NamedTuple


class Difference(NamedTuple):
    """A setting with its old and its new value. A value is empty if the setting is absent.

    `old` is None if the whole object is new.
    """

    label: str
    old: str | None
    new: str


def entered(settings: Mapping[str, str]) -> list[Difference]:
    """Returns the settings of a new object that have a value. `settings` maps each label to its value."""
    return [Difference(label, None, value) for label, value in settings.items() if value]


def differences(old: Mapping[str, str], new: Mapping[str, str]) -> list[Difference]:
    """Returns the settings that differ. Both arguments map each setting's label to its value."""
    found = (Difference(label, old.get(label, ""), new.get(label, "")) for label in {**old, **new})
    return [difference for difference in found if difference.old != difference.new]


def merged_fields(old: Mapping[str, str], entered: Mapping[str, str], new: Mapping[str, str]) -> dict[str, str]:
    """Combines two people's edits of the same fields: from `old` to `entered`, and from `old` to `new`.

    If both have changed a field, `entered` wins. A field that it lacks counts as untouched.
    """
    return dict(entered) | {
        name: after
        for name, before, after in differences(old, new)
        if name not in entered or entered[name].split() == (before or "").split()
    }
