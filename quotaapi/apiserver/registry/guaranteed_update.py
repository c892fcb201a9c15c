"""The retry loop of every update and delete, named after its counterpart in kube-apiserver.

A plugin may wait ten seconds for a webhook, and a lock on a quota stops every batch that needs the quota. So admission
runs before the lock:

1. Read the newest record that this process knows.
2. Admit the write.
3. Lock the object. If it has changed, start over, because admission has judged another object. This check does not
   involve etcd, so the process fails no compare of its own.
4. Commit. The transaction guards the record against other replicas.

Writes of one object that start over do so one at a time. Otherwise each commit would send all others back to step 1,
and N concurrent patches would pass admission N²/2 times.

A quota's usage changes with every batch, so a write of a busy quota would never get past steps 3 and 4. Such changes
do not count (`Resource.stable_part`).

A user could keep an expired object by writing it during every call of a webhook. So a controller's write
stops asking the plugins once they have allowed it a few times. Its own conditions and the final admission still apply.

The record of step 1 may be outdated, and no transaction guards a refusal. So a refusal is confirmed with etcd.
"""

import asyncio
import time
from collections.abc import Awaitable, Callable
from contextlib import nullcontext, suppress
from typing import Any, Final, TypeVar

from admission.attributes import Attributes
from apis.meta import errors
from apis.meta.encoding.codec import json_equal
from apis.meta.errors import StatusError
from apis.meta.storage.record import Record
from apis.meta.storage.transaction import TransactionConflict
from apis.meta.values import Object
from quotaapi.apiserver.registry.store_options import ATTEMPTS, StoreOptions

T = TypeVar("T")

RETRY_SECONDS: Final = 60.0
"""How long a write keeps starting over while faster writes keep changing its object."""

CONTROLLER_ADMISSIONS: Final = 3
"""How often the plugins have to allow a controller's write whose object keeps changing."""

RunPlugins = Callable[[Callable[[Any], Awaitable[None]], Attributes], Awaitable[None]]
"""Calls `StoreOptions.mutate` or `validate`."""

Commit = Callable[[Record], Awaitable[T | None]]
"""Stores an admitted write. It is called with the object locked and with its newest record, which differs from the
admitted one at most outside the stable part. Raises TransactionConflict, or returns None, if another replica has written the object."""

Admit = Callable[[Record, RunPlugins], Awaitable[Commit[T]]]
"""Runs admission for a write that replaces this record. Raises StatusError to refuse."""


async def guaranteed_update(
    store: StoreOptions, namespace: str, name: str, admit: Admit[T]
) -> T | None:
    """Admits and commits a write of an existing object. Returns None if there is no such object."""
    key = store.key(namespace, name)
    deadline = time.monotonic() + RETRY_SECONDS
    admissions = 0
    conflicts = 0
    read_from_etcd = False
    while conflicts < ATTEMPTS:
        async with store.retries.setdefault(key, asyncio.Lock()) if admissions else nullcontext():
            record = await store.newest(key)
            if record is None:
                # Without the lock, this process could create the object during each confirmation.
                async with store.transactor.lock_object(key) if conflicts else nullcontext():
                    if await store.newest(key) is None:
                        if await store.is_current(key, None):
                            return None
                        conflicts += 1
                continue
            starves = store.for_controllers and admissions >= CONTROLLER_ADMISSIONS
            try:
                commit = await admit(record, _skip if starves else _run)
            except StatusError:
                if read_from_etcd or await store.is_current(key, record):
                    raise
                # Just after a restore of etcd, the cache's record can win over the one that was read.
                read_from_etcd = await store.newest(key) is not record
                conflicts += 1
                continue
            admissions += 1
            async with store.transactor.lock_object(key):
                newest = await store.newest(key)
                if newest is None or not await _is_unchanged(store, record, newest):
                    if time.monotonic() < deadline:
                        continue
                    break
                if (written := await _commit(store, commit, newest, deadline)) is not None:
                    return written
                conflicts += 1
    raise errors.conflict(store.resource, name)


async def _commit(
    store: StoreOptions, commit: Commit[T], record: Record, deadline: float
) -> T | None:
    """Commits an admitted write, and again for as long as other replicas change only the object's usage.

    Returns None if the write has to start over.
    """
    while True:
        with suppress(TransactionConflict):
            if (written := await commit(record)) is not None:
                return written
        newest = await store.newest(record.key)
        if newest is None or newest.mod_revision <= record.mod_revision:
            return None
        if time.monotonic() > deadline or not await _is_unchanged(store, record, newest):
            return None
        record = newest


async def _run(plugins: Callable[[Any], Awaitable[None]], attributes: Attributes) -> None:
    await plugins(attributes)


async def _skip(_plugins: object, _attributes: Attributes) -> None:
    return None


async def _is_unchanged(store: StoreOptions, admitted: Record, newest: Record) -> bool:
    if newest.mod_revision == admitted.mod_revision:
        return newest.body == admitted.body  # they can differ after a restore of etcd
    stable_part = store.resource.stable_part
    if stable_part is None:
        return False

    def stable(record: Record) -> Object:
        obj = record.object()
        del obj["metadata"]["resourceVersion"]
        return stable_part(obj)

    return await store.offload.run_if_large(
        len(newest.body), lambda: json_equal(stable(admitted), stable(newest))
    )
