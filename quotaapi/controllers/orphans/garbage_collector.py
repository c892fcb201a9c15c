"""The garbage collector for a stand-alone server.

It does the same for this API group as kube-controller-manager does in a cluster:

* It deletes objects whose owners are all gone. If only some owners are gone, it removes the references to
  those owners.
* For foreground deletion, it deletes the dependents, and then deletes the owner once no dependent blocks it.
* For orphaning, it removes each dependent's reference to the owner, and then deletes the owner.

Before deleting an object, it reads the owners from etcd. If this server doesn't serve an owner's kind, the
owner is assumed to exist.

Without this controller, a stand-alone server would leave dependents behind, or leave them with dangling
references.
"""

import logging
from collections.abc import Callable, Collection, Iterable
from enum import Enum, auto
from typing import Final

from apis.garden.storage_keys import resource_prefix
from apis.meta import metrics
from apis.meta.errors import StatusError
from apis.meta.values import Object
from quotaapi.apiserver.offload import in_parts
from quotaapi.apiserver.registry.request_options import DeleteOptions, Transform
from quotaapi.apiserver.registry.rest import Rest
from quotaapi.controllers.orphans.owner_graph import FOREGROUND, ORPHAN, GraphNode, OwnerGraph
from quotaapi.controllers.runtime.context import ControllerContext, controller_user
from quotaapi.controllers.runtime.controller import Controller, Watch
from storage.interface import Event

_log = logging.getLogger(__name__)

USER: Final = controller_user("garbage-collector")

_COLLECTED = metrics.counter(
    "quotaapi_garbage_collected_total", "Number of objects deleted because their owners no longer exist."
)


class _OwnerState(Enum):
    """The state of an owner. The states have the same names as in kube-controller-manager."""

    SOLID = auto()
    WAITING_FOR_DEPENDENTS = auto()
    ABSENT = auto()


def garbage_collector(context: ControllerContext) -> Controller:
    """Returns the garbage collection controller. Its keys are the uids of objects."""
    collector = _GarbageCollector(context)
    watches = [Watch(plural, collector.observe) for plural in collector.plurals]
    return Controller("garbage-collector", collector.reconcile, watches, collector.load)


class _GarbageCollector:
    def __init__(self, context: ControllerContext) -> None:
        self._context = context
        self._graph = OwnerGraph()
        stores = context.stores.values()
        self._by_kind = {(store.resource.api_version, store.resource.kind): store for store in stores}
        self.plurals = [store.resource.plural for store in stores if "delete" in store.resource.verbs]

    async def load(self) -> Iterable[str]:
        """Rebuilds the owner graph from one snapshot of the watch cache, and returns the uids of all its nodes."""
        graph = OwnerGraph()
        cached = self._context.cached
        records = [record for plural in self.plurals for record in cached(resource_prefix(plural))]
        self._graph = OwnerGraph()  # Avoid acting on an outdated or incomplete graph.
        async for some in in_parts(records):
            for record in some:
                graph.observe(record)
        self._graph = graph
        return list(graph.nodes)

    def observe(self, event: Event) -> Iterable[str]:
        return self._graph.observe(event.record, gone=event.facts is None)

    async def reconcile(self, uid: str) -> None:
        graph = self._graph
        if (node := graph.nodes.get(uid)) is None:
            return
        if not node.terminating:
            await self._delete_if_unowned(graph, node)
        elif ORPHAN in node.finalizers:
            await self._orphan(graph, node)
        elif FOREGROUND in node.finalizers and not graph.blocking(node.uid):
            await self._change(node, _without_finalizer(node.uid, FOREGROUND))

    async def _delete_if_unowned(self, graph: OwnerGraph, node: GraphNode) -> None:
        states = await self._owner_states(node)
        if not states:
            return
        found = set(states.values())
        if _OwnerState.SOLID in found:
            absent = {uid for uid, state in states.items() if state is not _OwnerState.SOLID}
            if absent:
                await self._change(node, _without_owners(node.uid, absent))
            return
        policy = "Background"
        dependents = list(graph.dependents(node.uid))
        if ORPHAN in node.finalizers:
            policy = "Orphan"
        elif FOREGROUND in node.finalizers or (_OwnerState.WAITING_FOR_DEPENDENTS in found and dependents):
            policy = "Foreground"
            if any(dependent.waits for dependent in dependents):
                # Owners in a cycle would wait for each other forever.
                await self._change(node, _without_blocking(node.uid))
        await self._context.delete(USER, node.key, DeleteOptions(uid=node.uid, propagation=policy))
        _COLLECTED.inc()
        _log.info("deleted %s, whose owners no longer exist", node.key)

    async def _owner_states(self, node: GraphNode) -> dict[str, _OwnerState]:
        """Returns the state of each of an object's owners, by uid.

        If several owner references have the same kind and name, that object is only read once. An object can
        have thousands of such references, and the owner may be large.
        """
        states: dict[str, _OwnerState] = {}
        read: dict[tuple[str, str], dict[str, _OwnerState]] = {}
        for owner in node.owners:
            rest = self._by_kind.get((owner.api_version, owner.kind))
            if rest is None or (rest.resource.namespaced and not node.namespace):
                states[owner.uid] = _OwnerState.SOLID
                continue
            key = owner.kind, owner.name
            if key not in read:
                read[key] = await _read_owner(rest, node.namespace, owner.name)
            states[owner.uid] = read[key].get(owner.uid, _OwnerState.ABSENT)
        return states

    async def _orphan(self, graph: OwnerGraph, node: GraphNode) -> None:
        for dependent in list(graph.dependents(node.uid)):
            try:
                await self._change(dependent, _without_owners(dependent.uid, {node.uid}))
            except StatusError as error:
                if error.reason != "NotFound":
                    raise
        await self._change(node, _without_finalizer(node.uid, ORPHAN))

    async def _change(self, node: GraphNode, change: Transform) -> None:
        await self._context.patch(USER, node.key, change)


async def _read_owner(rest: Rest, namespace: str, name: str) -> dict[str, _OwnerState]:
    """Reads an owner, and returns a dict that maps its uid to its state.

    The dict is empty if the owner does not exist.
    """
    try:
        record = await rest.get(namespace if rest.resource.namespaced else "", name)
    except StatusError as error:
        if error.reason != "NotFound":
            raise
        return {}
    metadata = record.object()["metadata"]
    waits = "deletionTimestamp" in metadata and FOREGROUND in metadata.get("finalizers", ())
    return {metadata["uid"]: _OwnerState.WAITING_FOR_DEPENDENTS if waits else _OwnerState.SOLID}


# These changes do nothing to an object that was recreated with the same name.


def _without_finalizer(uid: str, finalizer: str) -> Transform:
    def change(metadata: Object) -> None:
        finalizers = [name for name in metadata.get("finalizers", ()) if name != finalizer]
        metadata["finalizers"] = finalizers

    return _changing(uid, change)


def _without_owners(uid: str, owners: Collection[str]) -> Transform:
    def change(metadata: Object) -> None:
        references = metadata.get("ownerReferences", ())
        metadata["ownerReferences"] = [ref for ref in references if ref["uid"] not in owners]

    return _changing(uid, change)


def _without_blocking(uid: str) -> Transform:
    def change(metadata: Object) -> None:
        for reference in metadata.get("ownerReferences", ()):
            reference["blockOwnerDeletion"] = False

    return _changing(uid, change)


def _changing(uid: str, change: Callable[[Object], None]) -> Transform:
    def transform(obj: Object) -> Object:
        if obj["metadata"]["uid"] == uid:
            change(obj["metadata"])
        return obj

    return transform
