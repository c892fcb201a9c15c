"""The response headers that say what a change does to existing objects.

A request that has the query parameter `PARAMETER` gets one `HEADER` in place of each warning about them. Other requests
don't, because both forms together would exceed the space that some proxies have for a response's headers. These two
let the web UI lay the objects out as a list, and are no part of the documented API.
"""

from typing import Final, NotRequired, Self, TypedDict

PARAMETER: Final = "listAffected"
HEADER: Final = "Quotaapi-Affected"
"""Its value is a `RawAffectedObjects` as JSON."""
EFFECTS_HEADER: Final = "Quotaapi-Effects"
"""The response header with which a client can compare what two dry runs of an update would do to existing objects.

It has digests, separated by spaces. The first is that of this dry run. The others are those that a later dry run gets
if nothing has happened except that some of the objects have expired.
"""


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
