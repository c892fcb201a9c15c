"""The identity of an object within its resource."""

from collections.abc import Mapping
from typing import Any, NamedTuple


class Key(NamedTuple):
    """The namespace and name of an object. The namespace is empty if it has none."""

    namespace: str
    name: str

    def __str__(self) -> str:
        return f"{self.namespace}/{self.name}" if self.namespace else self.name


def key_of(obj: Mapping[str, Any]) -> Key:
    return Key(obj["metadata"].get("namespace", ""), obj["metadata"].get("name", ""))
