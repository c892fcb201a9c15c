"""The context through which all controllers read and write objects."""

import asyncio
from collections.abc import Callable, Coroutine, Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime
from typing import Any, Final, Protocol

from admission.interface import FencingToken
from admission.quota.batching.write_rate import LEDGER_BURST_BYTES, LEDGER_BYTES_PER_SECOND
from admission.quota.evaluator import QuotaEvaluator
from admission.quota.model.view_cache import ViewCache
from admission.quota.write_rules.change import Change
from apis.garden.storage_keys import split_object_key
from apis.meta.storage.record import Record
from apis.meta.storage.transaction import Committed, Unavailable
from apis.meta.storage.transactor import Transactor
from apis.meta.token_bucket import TokenBucket
from apis.meta.user import AUTHENTICATED, UserInfo
from apis.meta.values import Object
from quotaapi.apiserver.registry.request_options import DeleteOptions, Transform, WriteOptions, Written
from quotaapi.apiserver.registry.store import Store
from quotaapi.quotaserver.namespace_resolver import SelectionResolver
from storage.interface import Backend, Reader

WRITE_OPTIONS: Final = WriteOptions(field_manager="quotaapi")


class WriteRunner(Protocol):
    """Runs a write to completion, even if the caller is cancelled."""

    async def __call__[T](self, write: Coroutine[Any, Any, T]) -> T: ...


def controller_user(name: str) -> UserInfo:
    """Returns the user identity that admission sees for a controller's requests."""
    return UserInfo(f"system:quotaapi:{name}", (AUTHENTICATED,))


@dataclass(frozen=True, slots=True)
class ControllerContext:
    """Gives controllers access to storage. Every write fails if this replica is no longer the leader.

    To ensure this, each write carries a *fencing token*, which is a proof of leadership. The function
    `fencing_token` returns the token, or raises StatusError if this replica isn't the leader.

    `stores` maps each plural resource name to its REST storage. These stores add the token automatically.

    Decode records with `views`, so that going through many of them evicts nothing from the evaluator's cache.
    """

    backend: Backend
    reader: Reader
    transactor: Transactor
    evaluator: QuotaEvaluator
    resolver: SelectionResolver
    views: ViewCache
    stores: Mapping[str, Store]
    fencing_token: Callable[[], FencingToken]
    run_write: WriteRunner
    clock: Callable[[], datetime]

    async def get(self, key: str) -> Record | None:
        """Returns a record from the watch cache, or None if the key does not exist."""
        return await self.reader.get(key, resource_version=0)

    def cached(self, prefix: str) -> Sequence[Record]:
        """Returns the watch cache's records under a prefix. Raises Unavailable if the cache is not loaded."""
        if (records := self.reader.cached(prefix)) is None:
            raise Unavailable("the watch cache is not loaded")
        return records

    async def delete(self, user: UserInfo, key: str, options: DeleteOptions) -> Written:
        """Deletes an object in the same way as a client would, so admission and finalizers apply.

        Raises StatusError.
        """
        plural, namespace, name = split_object_key(key)
        return await self.run_write(self.stores[plural].delete(user, namespace, name, options))

    async def delete_if_due(self, user: UserInfo, record: Record, due_at: Callable[[Object], datetime | None]) -> None:
        """Deletes an object, provided that its deletion is still due.

        `due_at` is called with the latest version of the object, and returns the time at which to delete it.
        If that is None or in the future, this method raises a StatusError with the reason Conflict.

        This method doesn't use a precondition on the resourceVersion, because an object that is updated all
        the time would then never be deleted.
        """

        def is_due(newest: Object) -> bool:
            return (due := due_at(newest)) is not None and due <= self.clock()

        uid = record.object()["metadata"]["uid"]
        await self.delete(user, record.key, DeleteOptions(uid=uid, condition=is_due))

    async def patch(self, user: UserInfo, key: str, change: Transform, subresource: str = "") -> None:
        """Applies `change` to the newest version of an object, as a client would. Raises StatusError."""
        plural, namespace, name = split_object_key(key)
        await self.run_write(
            self.stores[plural].patch(user, namespace, name, change, WRITE_OPTIONS, subresource=subresource)
        )

    async def write_ledgers(self, change: Change) -> Committed | None:
        """Commits a change, bypassing the admission plugins. Returns None if there was nothing to write."""
        token = self.fencing_token()
        return await self.run_write(self.evaluator.admit_change(change, seen=None, fencing_token=token))


class PacedWriter:
    """Limits a controller to a quarter of the rate at which the server stores ledgers.

    Use it if one small edit of a quota makes the controller rewrite the ledgers of many namespaces. A department
    admin could otherwise use up the whole rate, and every pod would wait behind those writes.
    """

    def __init__(self, context: ControllerContext) -> None:
        self._context = context
        self._rate = TokenBucket(LEDGER_BYTES_PER_SECOND / 4, LEDGER_BURST_BYTES / 4)

    async def write_ledgers(self, change: Change) -> None:
        """Commits a change, and then pauses if necessary. A pause before it would let the change become outdated."""
        if committed := await self._context.write_ledgers(change):
            instant = asyncio.get_running_loop().time()
            keys = (*committed.records, *committed.deleted)
            self._rate.charge(committed.stored_bytes(keys), instant)
            await asyncio.sleep(self._rate.delay(instant))
