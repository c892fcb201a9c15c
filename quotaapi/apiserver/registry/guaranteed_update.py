"""The retry loop for every update and delete, named after its counterpart in kube-apiserver.

An admission plugin may wait ten seconds for a webhook, and locking a quota blocks every admission batch that
needs that quota. For that reason, admission runs before the lock is taken:

1. Read the newest record that this process knows about.
2. Run admission for the change.
3. Lock the object. If it has changed, start over, because admission looked at a different version. This check
   doesn't involve etcd, so the process's own changes never cause one of its etcd compares to fail.
4. Commit. The transaction checks that no other replica has changed the record.

When several requests for the same object have to start over, they do so one at a time. Otherwise each commit
would send all the others back to step 1, and N concurrent patches would go through admission N²/2 times.

A quota's usage changes with every batch, so an update to a busy quota would never get past steps 3 and 4.
Changes to usage are therefore ignored, and only the object's stable part (`Resource.stable_part`) is
compared.

A user could keep an expired object alive by updating it during every webhook call. To prevent that, a
controller's request skips the admission plugins once they have allowed it a few times. Its own preconditions
and the final admission step still apply.

The record from step 1 may be stale, and a refusal has no transaction that would detect that. So before a
request is refused, the record is confirmed with etcd.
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
"""How long a request keeps retrying while faster requests keep changing its object."""

CONTROLLER_ADMISSIONS: Final = 3
"""If an object keeps changing, a controller's request skips the admission plugins after they have allowed it
this often.
"""

RunPlugins = Callable[[Callable[[Any], Awaitable[None]], Attributes], Awaitable[None]]
"""A function that runs a set of admission plugins, either `StoreOptions.mutate` or `StoreOptions.validate`."""

Commit = Callable[[Record], Awaitable[T | None]]
"""A function that stores a change that has passed admission.

It is called with the object locked, and receives the newest record. That record has the same stable part as
the one that admission saw. It raises TransactionConflict or returns None if another replica has changed the
object.
"""

Admit = Callable[[Record, RunPlugins], Awaitable[Commit[T]]]
"""A function that runs admission for a change to this record and returns its `Commit`. It raises StatusError
to refuse.
"""


async def guaranteed_update(
    store: StoreOptions, namespace: str, name: str, admit: Admit[T]
) -> T | None:
    """Runs admission for a change to an existing object and commits it, retrying on conflicts. Returns None
    if the object doesn't exist.
    """
    key = store.key(namespace, name)
    deadline = time.monotonic() + RETRY_SECONDS
    admissions = 0
    conflicts = 0
    read_from_etcd = False
    while conflicts < ATTEMPTS:
        async with store.retries.setdefault(key, asyncio.Lock()) if admissions else nullcontext():
            record = await store.newest(key)
            if record is None:
                # Take the lock on a retry. Otherwise this process could create the object during every check
                # with etcd.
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
                # Just after etcd is restored from a backup, the cached record can take precedence over the
                # one that was just read.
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
    """Commits an admitted change, and retries as long as other replicas have changed only the object's usage.

    Returns None if the request has to start over with admission.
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
        return newest.body == admitted.body  # They can differ after an etcd restore.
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
