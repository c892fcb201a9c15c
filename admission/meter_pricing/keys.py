"""The identities of the resources and objects that Meters refer to."""

from typing import NamedTuple


class ReferencedResource(NamedTuple):
    """A resource whose objects a Meter reads. The core group is empty."""

    group: str
    version: str
    resource: str

    def __str__(self) -> str:
        return f"{self.resource}.{self.group}" if self.group else self.resource


class ObjectKey(NamedTuple):
    """The identity of a referenced object. The namespace is empty if the resource has none."""

    resource: ReferencedResource
    namespace: str
    name: str
