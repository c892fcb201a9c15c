"""Lets the web UI receive the warnings about existing objects as data, so that it can lay them out as a list.

A request that has the query parameter `PARAMETER` gets one `HEADER` in place of each such warning. Other requests
don't, because both forms together would exceed the space that some proxies have for a response's headers.

This is private to the server and the web UI, and no part of the documented API.
"""

from typing import Final, NotRequired, Self, TypedDict

PARAMETER: Final = "listAffected"
HEADER: Final = "Quotaapi-Affected"
"""Its value is a `RawAffectedObjects` as JSON."""


class RawAffectedObject(TypedDict):
    """An object and its dates after the change.

    * `name` is `namespace/name`.
    * `mayEndSooner` is true if a budget can delete it before its `expirationTime`.
    * `deadline` is the time at which a spent budget deletes it, if that comes first.
    """

    name: str
    expirationTime: NotRequired[str]
    mayEndSooner: NotRequired[bool]
    deadline: NotRequired[str]


class RawAffectedObjects(TypedDict):
    """The objects on which a change has the same effect. `message` and `note` are texts for people.

    `items` are the first of the `total` objects. There are none if the user may not see them.
    """

    message: str
    total: int
    items: list[RawAffectedObject]
    note: str


class ListingWarning(str):
    """A warning that also carries its facts as data. It is a string, so it takes the same way as other warnings."""

    __slots__ = ("affected",)
    affected: RawAffectedObjects

    @classmethod
    def of(cls, text: str, affected: RawAffectedObjects) -> Self:
        warning = cls(text)
        warning.affected = affected
        return warning
