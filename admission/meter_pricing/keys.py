"""Identifies the resources and objects that a Meter looks up through its `spec.references`."""

from typing import NamedTuple


class ReferencedResource(NamedTuple):
    """A resource whose objects a Meter reads. `group` is empty for the core API group."""

    group: str
    version: str
    resource: str

    def __str__(self) -> str:
        return f"{self.resource}.{self.group}" if self.group else self.resource


class ObjectKey(NamedTuple):
    """Identifies an object that a Meter reads. `namespace` is empty for a cluster-scoped resource."""

    resource: ReferencedResource
    namespace: str
    name: str
