"""The garbage collector's graph of owners and dependents. This module does no I/O.

The graph contains only objects that have owner references or are waiting for their dependents. Most objects
are in neither group.
"""

from collections.abc import Iterator
from dataclasses import dataclass
from typing import Final

from apis.meta.storage.record import Record
from apis.meta.values import Object

FOREGROUND: Final = "foregroundDeletion"
ORPHAN: Final = "orphan"


@dataclass(frozen=True, slots=True)
class OwnerReference:
    """A reference to an owner. If `blocks` is set, foreground deletion of the owner waits for this dependent."""

    api_version: str
    kind: str
    name: str
    uid: str
    blocks: bool


@dataclass(frozen=True, slots=True)
class GraphNode:
    """The parts of an object's metadata that the garbage collector needs. `key` is the object's storage key."""

    key: str
    namespace: str
    uid: str
    owners: tuple[OwnerReference, ...]
    finalizers: tuple[str, ...]
    terminating: bool

    @property
    def waits(self) -> bool:
        """Reports whether the object is being deleted in the foreground."""
        return self.terminating and FOREGROUND in self.finalizers


class OwnerGraph:
    """A graph of objects and their owners. `nodes` contains the objects by uid."""

    def __init__(self) -> None:
        self.nodes: dict[str, GraphNode] = {}
        self._dependents: dict[str, dict[str, None]] = {}
        """Maps the uid of each owner to the uids of its dependents. The owner itself may not exist."""

    def observe(self, record: Record, *, gone: bool = False) -> list[str]:
        """Updates the graph with an object's new state, or with its last state if it is `gone`.

        Returns the uids of the objects that need to be reconciled as a result.
        """
        node = _node(record.key, record.object()["metadata"])
        is_waiting = node.terminating and not {FOREGROUND, ORPHAN}.isdisjoint(node.finalizers)
        is_kept = not gone and (bool(node.owners) or is_waiting)
        if is_kept and self.nodes.get(node.uid) == node:
            return []
        concerned = self._remove(node.uid)
        if is_kept:
            self.nodes[node.uid] = node
            for owner in node.owners:
                self._dependents.setdefault(owner.uid, {})[node.uid] = None
            concerned.append(node.uid)
        if gone or node.waits:
            concerned += self._dependents.get(node.uid, ())
        return concerned

    def dependents(self, uid: str) -> Iterator[GraphNode]:
        for dependent in self._dependents.get(uid, ()):
            yield self.nodes[dependent]

    def blocking(self, uid: str) -> list[GraphNode]:
        """Returns the dependents that block the foreground deletion of an owner."""
        return [node for node in self.dependents(uid) if any(owner.blocks for owner in node.owners if owner.uid == uid)]

    def _remove(self, uid: str) -> list[str]:
        """Removes a node if it exists, and returns the uids of the owners that may have been waiting for it.

        An owner waits for its dependents while it is being deleted in the foreground.
        """
        owners = [owner.uid for owner in self.nodes.pop(uid).owners] if uid in self.nodes else []
        for owner in owners:
            siblings = self._dependents.get(owner, {})
            siblings.pop(uid, None)
            if not siblings:
                self._dependents.pop(owner, None)
        return [owner for owner in owners if owner in self.nodes and self.nodes[owner].waits]


def _node(key: str, metadata: Object) -> GraphNode:
    owners = tuple(
        OwnerReference(
            reference.get("apiVersion", ""),
            reference.get("kind", ""),
            reference.get("name", ""),
            reference.get("uid", ""),
            bool(reference.get("blockOwnerDeletion")),
        )
        for reference in metadata.get("ownerReferences", ())
    )
    return GraphNode(
        key,
        metadata.get("namespace", ""),
        metadata.get("uid", ""),
        owners,
        tuple(metadata.get("finalizers", ())),
        "deletionTimestamp" in metadata,
    )
