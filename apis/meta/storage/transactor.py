"""The interface that every writer in this process uses to lock keys, read them and commit transactions."""

from collections.abc import Callable, Collection, Mapping
from contextlib import AbstractAsyncContextManager
from typing import Protocol

from apis.meta.storage.transaction import Committed, Snapshot, Transaction


class Lock(Protocol):
    """A lock on a set of keys. No other writer in this process can lock them until it is released."""

    def release(self) -> None:
        """Releases the keys. Further calls have no effect."""
        ...


class Transactor(Protocol):
    """Locks keys, reads them and commits transactions on behalf of every writer in this process.

    It is implemented in `storage.cached_transactor`. A write goes through these steps:

    1. The writer locks its object with `lock_object`, and reads the newest values.
    2. Admission decides on several writes at once, in a batch. With `try_lock`, it locks the other keys that
       these decisions depend on. If that fails, it tries again when keys are released (`on_release`).
    3. The transaction is committed.

    Two rules prevent deadlocks. First, no task waits for a key while it holds a lock from `try_lock`. Second, a
    task that holds a lock only waits for keys that come later in the *lock order*. That order is: an object that
    uses quota (such as a claim), a secret binding, a CloudProfile, a quota, a ledger. Within each of these groups,
    the order is by key.
    """

    def lock_object(self, key: str) -> AbstractAsyncContextManager[None]:
        """Locks `key` exclusively for the duration of the block. Waiters get the lock in order of arrival.

        A waiter that is cancelled leaves nothing locked. While a key has waiters, `try_lock` fails for that
        key. This gives the waiters priority, so that even a busy quota can still be edited.
        """
        ...

    def try_lock(self, exclusive: Collection[str], shared: Collection[str]) -> Lock | None:
        """Locks all of the keys at once, without waiting.

        Returns None if any key has a conflicting lock, or has waiters.

        A shared lock conflicts only with exclusive locks on the same key.
        """
        ...

    def on_release(self, listener: Callable[[], None]) -> None:
        """Registers `listener` to be called after keys are released, at most once per event loop iteration."""
        ...

    def known(self, key: str) -> Snapshot | None:
        """Returns the newest value of `key` that this process knows, or None if it has to be read from etcd."""
        ...

    async def newest(self, keys: Collection[str]) -> dict[str, Snapshot]:
        """Returns the newest known value of each key.

        A key is only read from etcd if this process knows no value for it.

        The values may be stale, which a transaction's guards will detect. Raises Unavailable.
        """
        ...

    async def read(self, keys: Collection[str]) -> tuple[int, dict[str, Snapshot]]:
        """Reads `keys` linearizably at a single revision, and returns that revision and the values.

        Afterwards, `newest` returns these values or later ones. Raises Unavailable.
        """
        ...

    async def confirm(self, seen: Mapping[str, int]) -> bool:
        """Checks with a linearizable read that every key in `seen` still has the given mod_revision.

        Call this before refusing a request. A refusal commits no transaction, so nothing else would notice
        that it was based on stale values. If this returns False, evaluate the request again; `newest` then
        returns the values that were just read. Raises Unavailable.
        """
        ...

    async def commit(self, transaction: Transaction) -> Committed:
        """Applies the transaction. Raises TransactionConflict, Unavailable, OutcomeUnknown or TooLarge.

        The call must not be cancelled, so make it from a task that keeps running if the client disconnects.
        After a TransactionConflict, `newest` returns the values from the exception, or newer ones.
        """
        ...

    @property
    def max_operations(self) -> int:
        """The maximum number of keys that one transaction can guard or write."""
        ...
