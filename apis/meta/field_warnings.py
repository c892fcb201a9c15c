"""Warnings that also carry their facts as data, so that the web UI can show its own labels and lists.

A Warning header is only text, so a warning about a field begins with the field's path, as Kubernetes' own do. A write
that has the query parameter `PARAMETER` gets its warnings in the field `FIELD` of the response's body instead. Those
two are no part of the documented API.

The rest of the text is read in kubectl after a change, and beside a form before it. So write it in the present tense,
and name other fields and their values in ordinary words.
"""

from collections.abc import Iterable
from typing import Final, NotRequired, TypedDict

from apis.meta.affected_objects import RawAffectedObjects

PARAMETER: Final = "warningsInBody"
FIELD: Final = "warnings"
"""Its value is a list of `RawWarning`."""


class RawWarning(TypedDict):
    """A warning's text without the path of its `field`. If the text lists objects, `affected` has all of them."""

    message: str
    field: NotRequired[str]
    affected: NotRequired[RawAffectedObjects]


class _Warning(str):
    """It is a string, so it takes the same way as other warnings."""

    __slots__ = ("data",)
    data: RawWarning


def field_warning(path: str, text: str, affected: RawAffectedObjects | None = None) -> str:
    """Returns the warning `path: text`. Without a path, it is about the request as a whole."""
    warning = _Warning(f"{path}: {text}" if path else text)
    warning.data = {"message": text, "field": path}
    if affected:
        warning.data["affected"] = affected
    return warning


def as_data(warnings: Iterable[str]) -> list[RawWarning]:
    """Returns the value of `FIELD`, with each warning once."""
    return [text.data if isinstance(text, _Warning) else {"message": text} for text in dict.fromkeys(warnings)]
