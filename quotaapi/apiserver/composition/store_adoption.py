"""Keeps a new cluster's garbage collector from deleting the objects whose owners were in the old cluster.

An owner reference names a uid, and in a new cluster every uid is new. So the record with the store's ID also says
which cluster the store belongs to, as the uid of kube-system. A server that finds a store from elsewhere *adopts* it:
it removes the references to owners outside the API group, and then records its own cluster.

* **Nothing is served before that,** because the collector acts on the first list that it gets. etcd can also be
  restored under a running server, so this applies each time that the watch cache is loaded.
* **If in doubt, the reference goes.** A store that names no cluster only counts as this cluster's if an earlier release
  has served it here (`StoreIdKeeper.inherited_id`).
* **Any number of replicas can do this at once, or be interrupted.** The cluster is recorded last, and each write
  requires that it hasn't been yet. So no replica removes a reference that a client has added after the adoption.
* **The writes bypass admission.** No charge depends on an owner, and a webhook must not keep the servers from starting.

The server does this, and not `import`, because snapshots are restored with etcd's own tools, and an import doesn't
know which cluster will serve its data. It doesn't look up each owner. That would need permission to read every kind,
and an owner that was deleted on purpose would look the same. A reference can be added again, but a deleted Shoot's
cluster can't be brought back. The uid is a field of an existing record, so earlier releases ignore it, but export and
import it.

The price is that a server in a cluster answers with 503 while it reloads its watch cache, instead of reading from
etcd. Until the load has finished, it can't know whose data etcd contains.
"""

import asyncio
import logging
from collections.abc import Collection, Mapping, Sequence
from itertools import batched
from typing import Final

from apis.kubernetes.namespaces import SYSTEM_NAMESPACE
from apis.meta.api_group import ApiGroup
from apis.meta.encoding import codec
from apis.meta.errors import StatusError
from apis.meta.fieldmanager.managed_fields_updater import ManagedFieldsUpdater
from apis.meta.storage.keys import resource_prefix
from apis.meta.storage.record import encode_body
from apis.meta.storage.transaction import (
    Corrupt,
    NoSpace,
    Put,
    Transaction,
    TransactionConflict,
    TransactionError,
    Unavailable,
)
from apis.meta.unstructured import group_of, owners_of, text_at
from apis.meta.values import Object
from quotaapi.apiserver.admission_sources.namespaces import NamespaceSource
from quotaapi.apiserver.composition.storage_backend import Storage
from quotaapi.apiserver.composition.store_id_keeper import StoreIdKeeper
from quotaapi.apiserver.endpoints.handlers.mutations import Mutations
from quotaapi.kube.errors import KubeError
from storage.etcd.store_id import CLUSTER_FIELD, STORE_ID_KEY, store_id_of
from storage.interface import StorageError

_log = logging.getLogger(__name__)

_POLL_SECONDS: Final = 0.5
_CONCURRENT_WRITES: Final = 32


class StoreAdoption:
    """Adopts each store that a server in a cluster loads. Start `run`, and serve nothing while `check` fails."""

    def __init__(
        self, storage: Storage, group: ApiGroup, keeper: StoreIdKeeper, namespaces: NamespaceSource, writes: Mutations
    ) -> None:
        self._store = storage.store
        self._stack = storage.stack
        self._group = group
        self._keeper = keeper
        self._namespaces = namespaces
        self._writes = writes
        self._safe_load = 0
        """The last of `Reflector.loads` in which no object had an owner from another cluster."""
        self._recorded_load = 0
        """The last of them in which the store named this cluster."""
        self._announced: dict[str, str] = {}
        """The references that the current adoption has logged, by storage key."""

    def check(self) -> str:
        """Returns the reason why the store can't be served yet, or an empty string."""
        reflector = self._stack.reflector
        if reflector.is_reloading or not reflector.synced:
            return "this server is loading its data"
        return "" if self._safe_load == reflector.loads else "this server is checking which cluster its data comes from"

    async def run(self, exempt: Collection[str]) -> None:
        """Runs until cancelled. The resources whose plural names are in `exempt` keep all their owners."""
        reflector = self._stack.reflector
        await reflector.filled.wait()
        last_failure = ""
        while True:
            try:
                if reflector.synced and not reflector.is_reloading and self._recorded_load != reflector.loads:
                    await self._adopt(reflector.loads, exempt)
            except TransactionConflict:
                pass  # Another replica or a controller was faster. The next attempt sees what it has written.
            except (KubeError, StatusError, StorageError, TransactionError) as error:
                if str(error) != last_failure:
                    _log.warning("cannot adopt the store for this cluster, retrying: %s", error)
                last_failure = str(error)
            await asyncio.sleep(_POLL_SECONDS)

    async def _adopt(self, load: int, exempt: Collection[str]) -> None:
        cluster = text_at(await self._namespaces.namespace(SYSTEM_NAMESPACE), "metadata", "uid")
        if self._stack.cache.record(STORE_ID_KEY) is None:
            await self._store.create_id()
        _, found = await self._stack.transactor.read([STORE_ID_KEY])
        if (identity := found[STORE_ID_KEY].record) is None:
            return  # etcd has just been replaced, so the cache is about to be loaded again.
        fields = identity.object()
        if fields.get(CLUSTER_FIELD) != cluster:
            guard = {STORE_ID_KEY: identity.mod_revision}
            if CLUSTER_FIELD in fields or store_id_of(identity) != self._keeper.inherited_id:
                await self._disown_all(exempt, guard)
            if self._stack.reflector.is_reloading or self._stack.reflector.loads != load:
                return
            record = Put(STORE_ID_KEY, codec.encode(fields | {CLUSTER_FIELD: cluster}))
            try:
                await self._writes.run(self._stack.transactor.commit(Transaction(guard, [record])))
            except NoSpace, Corrupt:
                self._safe_load = load  # An etcd that refuses writes must not keep a server from serving reads.
                raise
        self._safe_load = load
        self._recorded_load = load
        self._announced.clear()

    async def _disown_all(self, exempt: Collection[str], guard: Mapping[str, int]) -> None:
        for resource in self._group.resources:
            if not resource.is_stored or resource.plural in exempt:
                continue
            updater = ManagedFieldsUpdater(resource)
            records = self._stack.reader.cached(resource_prefix(resource.group, resource.plural))
            if records is None:
                raise Unavailable("the watch cache is not loaded")
            keys = [record.key for record in records if b'"ownerReferences"' in record.body]
            for part in batched(keys, _CONCURRENT_WRITES, strict=False):
                await asyncio.gather(*(self._writes.run(self._disown(key, updater, guard)) for key in part))

    async def _disown(self, key: str, updater: ManagedFieldsUpdater, guard: Mapping[str, int]) -> None:
        """Removes an object's references to owners outside the API group."""
        transactor = self._stack.transactor
        group = self._group.group_version.group
        async with transactor.lock_object(key):
            if (record := (await transactor.newest([key]))[key].record) is None:
                return
            obj = record.object()
            if not (outside := [owner for owner in owners_of(obj) if group_of(owner) != group]):
                return
            inside = [owner for owner in owners_of(obj) if group_of(owner) == group]
            write = Put(key, encode_body(_with_owners(obj, inside, updater)), record.header)
            # The log is the only record of these references, and the server may be killed during the commit.
            self._announce(key, outside)
            await transactor.commit(Transaction({**guard, key: record.mod_revision}, [write]))

    def _announce(self, key: str, owners: Sequence[Object]) -> None:
        """Logs the references that an object is about to lose, unless an earlier attempt has logged them."""
        references = codec.encode(owners).decode()
        if self._announced.get(key) != references:
            self._announced[key] = references
            _log.warning("removing the owners of %s, as the store may come from another cluster: %s", key, references)


def _with_owners(obj: Object, owners: Sequence[Object], updater: ManagedFieldsUpdater) -> Object:
    """Returns a copy of an object with only these owners. No field manager keeps the others."""
    metadata = obj["metadata"] | {"ownerReferences": owners}
    if not owners:
        del metadata["ownerReferences"]
    new = obj | {"metadata": metadata}
    # A removal adds no entry, so it needs no manager or time.
    metadata["managedFields"] = updater.updated(new, obj, manager="", timestamp="")
    if not metadata["managedFields"]:
        del metadata["managedFields"]
    return new
