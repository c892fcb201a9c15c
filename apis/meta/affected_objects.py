"""The parts of a response that say what a change does to existing objects. They aren't in the documented API."""

from typing import Final, NotRequired, TypedDict

EFFECTS_HEADER: Final = "Quotaapi-Effects"
"""The response header with which a client can compare what two dry runs of a write would do to existing objects.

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

    `items` is empty if the user may not see them.
    """

    message: str
    items: list[RawAffectedObject]
    note: str
