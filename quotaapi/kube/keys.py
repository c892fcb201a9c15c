"""Keys that identify an object among all objects of the same resource type."""

from collections.abc import Mapping
from typing import Any, NamedTuple


class Key(NamedTuple):
    """The namespace and name of an object. The namespace is empty for a cluster-scoped object."""

    namespace: str
    name: str

    def __str__(self) -> str:
        return f"{self.namespace}/{self.name}" if self.namespace else self.name


def key_of(obj: Mapping[str, Any]) -> Key:
    return Key(obj["metadata"].get("namespace", ""), obj["metadata"].get("name", ""))
