"""The graph of owners and dependents that the garbage collector works on. It does no I/O.

It holds only objects that have owner references or wait for their dependents. Most objects do neither, which can be
told without decoding them. An object is queued when it, its owners or its dependents change.
"""

from collections.abc import Iterator
from dataclasses import dataclass
from typing import Final

from apis.meta.resource import Resource
from apis.meta.storage.record import Record

FOREGROUND: Final = "foregroundDeletion"
ORPHAN: Final = "orphan"

_OWNED: Final = b'"ownerReferences":[{'
_TERMINATING: Final = b'"deletionTimestamp":"'
_WAITING: Final = (f'"{FOREGROUND}"'.encode(), f'"{ORPHAN}"'.encode())


@dataclass(frozen=True, slots=True)
class OwnerReference:
    """A reference to an owner. If it `blocks`, foreground deletion of the owner waits for this dependent."""

    api_version: str
    kind: str
    name: str
    uid: str
    blocks: bool


@dataclass(frozen=True, slots=True)
class GraphNode:
    plural: str
    namespace: str
    name: str
    uid: str
    owners: tuple[OwnerReference, ...]
    finalizers: tuple[str, ...]
    terminating: bool

    @property
    def waits(self) -> bool:
        """Reports whether the object is being deleted in the foreground."""
        return self.terminating and FOREGROUND in self.finalizers


class OwnerGraph:
    def __init__(self) -> None:
        self._nodes: dict[str, GraphNode] = {}
        self._uids: dict[str, str] = {}
        """The uids of the nodes, by storage key."""
        self._dependents: dict[str, dict[str, None]] = {}
        """The uids of dependents, by the uid of their owner, which may be absent."""
        self.due: dict[str, None] = {}
        """The queue of uids to process, in order."""

    def observe(self, resource: Resource, record: Record, *, gone: bool = False) -> None:
        """Updates the graph with an object's new state or, if it is `gone`, its last state."""
        if not gone and _is_relevant(record.body):
            self._set(record.key, _node(resource, record))
            return
        uid = self._uids.pop(record.key, "")
        if uid:
            self._unset(uid)
        if gone and self._dependents:
            uid = uid or record.object()["metadata"]["uid"]
            self.due.update(self._dependents.get(uid, {}))

    def take(self, count: int) -> list[GraphNode]:
        """Removes up to `count` nodes from the queue and returns them."""
        taken: list[GraphNode] = []
        while self.due and len(taken) < count:
            uid = next(iter(self.due))
            del self.due[uid]
            if uid in self._nodes:
                taken.append(self._nodes[uid])
        return taken

    def dependents(self, uid: str) -> Iterator[GraphNode]:
        for dependent in self._dependents.get(uid, ()):
            yield self._nodes[dependent]

    def blocking(self, uid: str) -> list[GraphNode]:
        """Returns the dependents for which foreground deletion of an owner waits."""
        return [
            node
            for node in self.dependents(uid)
            if any(owner.blocks for owner in node.owners if owner.uid == uid)
        ]

    def _set(self, key: str, node: GraphNode) -> None:
        before = self._nodes.get(node.uid)
        if node == before:
            return
        if before is not None:
            self._unset(node.uid)
        self._nodes[node.uid] = node
        self._uids[key] = node.uid
        for owner in node.owners:
            self._dependents.setdefault(owner.uid, {})[node.uid] = None
        self.due[node.uid] = None
        if node.waits:
            self.due.update(self._dependents.get(node.uid, {}))

    def _unset(self, uid: str) -> None:
        """Removes a node, and queues the owners that may have waited for it."""
        for owner in self._nodes.pop(uid).owners:
            siblings = self._dependents.get(owner.uid, {})
            siblings.pop(uid, None)
            if not siblings:
                self._dependents.pop(owner.uid, None)
            if owner.uid in self._nodes and self._nodes[owner.uid].waits:
                self.due[owner.uid] = None


def _is_relevant(body: bytes) -> bool:
    if _OWNED in body:
        return True
    return _TERMINATING in body and any(mark in body for mark in _WAITING)


def _node(resource: Resource, record: Record) -> GraphNode:
    metadata = record.object()["metadata"]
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
        resource.plural,
        metadata.get("namespace", ""),
        metadata["name"],
        metadata["uid"],
        owners,
        tuple(metadata.get("finalizers", ())),
        "deletionTimestamp" in metadata,
    )
