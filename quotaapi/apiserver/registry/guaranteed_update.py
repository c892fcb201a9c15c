"""The retry loop for all update and delete requests. It is named after its counterpart in kube-apiserver.

The steps are:

1. Read the newest version of the object that this process knows about. A stored version is called a *record*.
2. Run the admission plugins for the change.
3. Lock the object. If it has changed since step 1, start over, because the plugins looked at a different
   version. This check is done in memory, so changes made by this process never cause a conflict in etcd.
4. Commit. The transaction checks that no other replica has changed the record.

The plugins run before the object is locked, because a webhook can take ten seconds. Locking a quota for that
long would block every request that needs the quota.

*Concurrent requests.* When several requests for the same object have to start over, they do so one at a time.
Otherwise each commit would send all the others back to step 1, and N concurrent patches would go through
admission N²/2 times.

*Busy quotas.* The usage in a quota's status can change all the time. If that counted as a change, an update
to the quota would never get past steps 3 and 4. So these steps ignore usage, and compare only the rest of the
object (`Resource.stable_part`).

*Controllers.* Suppose that a controller tries to delete an expired object, and a user updates the object
during every webhook call. The deletion would start over forever. So once the plugins have allowed a
controller's request three times, further attempts skip step 2. The request's preconditions still apply, and
so do the checks that are part of the commit.

*Refusals.* The record from step 1 might be outdated. A commit would detect that, but a refused request never
commits. So before a request is refused, the record is checked against etcd.

*Consequences.* All plugins run this way, because one path is easier to trust than two, and the built-in plugins also
call kube-apiserver. A first attempt waits for nobody, so a silent webhook doesn't block the object. A slow request
that is overtaken for 60 seconds ends in a conflict. If only the usage has changed, the client's preconditions are
checked again, but the plugins may have seen an older `status.used`.
"""

import asyncio
import time
from collections.abc import Awaitable, Callable
from contextlib import AbstractAsyncContextManager, nullcontext, suppress
from typing import Any, Final

from admission.attributes import Attributes
from apis.meta import errors
from apis.meta.encoding.codec import json_equal
from apis.meta.errors import StatusError
from apis.meta.storage.record import Record
from apis.meta.storage.transaction import TransactionConflict
from apis.meta.values import Object
from quotaapi.apiserver.registry.store_options import ATTEMPTS, StoreOptions

RETRY_SECONDS: Final = 60.0
"""How long a request keeps retrying if other requests keep changing the same object."""

CONTROLLER_ADMISSIONS: Final = 3
"""How many times a controller's request goes through the admission plugins.

If the object keeps changing, further retries skip the plugins, so that users can't hold up a controller
forever.
"""

RunPlugins = Callable[[Callable[[Any], Awaitable[None]], Attributes], Awaitable[None]]
"""A function that runs a set of admission plugins, either `StoreOptions.mutate` or `StoreOptions.validate`."""

type Commit[T] = Callable[[Record], Awaitable[T | None]]
"""A function that stores a change that has passed admission.

It is called with the object locked, and receives the object's newest record. That record may differ from the
one that admission saw, but only outside `Resource.stable_part`, for example in a quota's usage. If another
replica has changed the object, the function raises TransactionConflict or returns None.
"""

type Admit[T] = Callable[[Record, RunPlugins], Awaitable[Commit[T]]]
"""A function that runs admission for a change to the given record.

It returns a `Commit` function that stores the change, or raises StatusError if the change is refused.
"""


class _ChangedInCache(Exception):
    """Raised when this process has seen a newer version of the object since the attempt began."""


class _ChangedInEtcd(Exception):
    """Raised when etcd turns out to have a version of the object that the attempt didn't know about."""


async def guaranteed_update[T](store: StoreOptions, namespace: str, name: str, admit: Admit[T]) -> T | None:
    """Changes an existing object: it runs admission, commits the change, and retries on conflicts.

    On each attempt, `admit` is called with the stored object. It runs admission, and returns a function that
    commits the change. Returns that function's result, or None if the object doesn't exist. Raises StatusError if
    the change is refused, or with the code 409 if the object keeps changing.
    """
    update = _Update(store, store.key(namespace, name), admit)
    conflicts = 0
    while conflicts < ATTEMPTS:
        try:
            async with update.turn():
                return await update.attempt()
        except _ChangedInEtcd:
            conflicts += 1
        except _ChangedInCache:
            # This is routine for a popular object and costs etcd nothing, so only the time is limited.
            if time.monotonic() >= update.deadline:
                break
    raise errors.conflict(store.resource, name)


class _Update[T]:
    """One request's attempts to change an object."""

    def __init__(self, store: StoreOptions, key: str, admit: Admit[T]) -> None:
        self.deadline = time.monotonic() + RETRY_SECONDS
        self._store = store
        self._key = key
        self._admit = admit
        self._times_admitted = 0
        self._has_read_from_etcd = False

    def turn(self) -> AbstractAsyncContextManager[None]:
        """Returns the lock that lets requests repeat their admission one at a time. A first admission needs none."""
        if not self._times_admitted:
            return nullcontext()
        return self._store.retries.setdefault(self._key, asyncio.Lock())

    async def attempt(self) -> T | None:
        """Goes through the four steps once. Raises _ChangedInCache or _ChangedInEtcd if they have to be repeated."""
        store = self._store
        record = await store.newest(self._key)
        if record is None:
            await self._confirm_missing()
            return None
        commit = await self._run_admission(record)
        async with store.transactor.lock_object(self._key):
            newest = await store.newest(self._key)
            if newest is None or not await _is_unchanged(store, record, newest):
                raise _ChangedInCache
            return await _commit(store, commit, newest, self.deadline)

    async def _confirm_missing(self) -> None:
        store = self._store
        if await store.is_current(self._key, None):
            return
        # Without the lock, this process could create and delete the object during every check.
        async with store.transactor.lock_object(self._key):
            if await store.newest(self._key) is not None:
                raise _ChangedInCache
            if not await store.is_current(self._key, None):
                raise _ChangedInEtcd

    async def _run_admission(self, record: Record) -> Commit[T]:
        store = self._store
        skips_plugins = store.for_controllers and self._times_admitted >= CONTROLLER_ADMISSIONS
        try:
            commit = await self._admit(record, _skip if skips_plugins else _run)
        except StatusError:
            if self._has_read_from_etcd or await store.is_current(self._key, record):
                raise
            # Just after etcd is restored from a backup, the cached record can take precedence over the
            # one that was just read.
            self._has_read_from_etcd = await store.newest(self._key) is not record
            raise _ChangedInEtcd from None
        self._times_admitted += 1
        return commit


async def _commit[T](store: StoreOptions, commit: Commit[T], record: Record, deadline: float) -> T:
    """Commits a change that has passed admission, and returns the result.

    The commit can conflict with a change by another replica. If that replica changed only the usage in the
    object's status, the commit is retried until the deadline. After any other conflict, or once the deadline
    has passed, this raises _ChangedInEtcd, and the caller has to run admission again.
    """
    while True:
        with suppress(TransactionConflict):
            if (written := await commit(record)) is not None:
                return written
        newest = await store.newest(record.key)
        if newest is None or newest.mod_revision <= record.mod_revision:
            raise _ChangedInEtcd
        if time.monotonic() > deadline or not await _is_unchanged(store, record, newest):
            raise _ChangedInEtcd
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

    return await store.offload.run_if_large(len(newest.body), lambda: json_equal(stable(admitted), stable(newest)))
