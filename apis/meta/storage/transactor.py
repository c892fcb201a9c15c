"""The interface through which every writer of this process locks keys, reads them and commits."""

from collections.abc import Callable, Collection, Mapping
from contextlib import AbstractAsyncContextManager
from typing import Protocol

from apis.meta.storage.transaction import Committed, Snapshot, Transaction


class Lock(Protocol):
    """Keys that no other writer of this process can lock until they are released."""

    def release(self) -> None:
        """Release the keys. Further calls have no effect."""
        ...


class Transactor(Protocol):
    """Locks, reads and commits for every writer of this process. `storage.cached_transactor` implements it.

    A writer locks its object (`lock_object`), reads the newest values, decides, and commits. A batch of
    admissions also locks the other keys on which its decisions depend (`try_lock`).

    *The lock order* is: charged object < binding < profile < quota < ledger, and by key
    within a kind. A task that holds a key may wait only for keys that come later, and no task waits for
    a key while it holds the result of `try_lock`. So tasks cannot wait for each other in a cycle. If
    `try_lock` fails, the batch tries again when keys are released (`on_release`).
    """

    def lock_object(self, key: str) -> AbstractAsyncContextManager[None]:
        """Hold `key` exclusively until the block ends. Waiters are served in order.

        A waiter that is cancelled holds nothing. While a key has waiters, `try_lock` of it fails, so that
        a busy quota can still be edited.
        """
        ...

    def try_lock(self, exclusive: Collection[str], shared: Collection[str]) -> Lock | None:
        """Lock all of the keys at once, without waiting. Return None if one is locked or has waiters.

        Shared locks of a key only exclude exclusive ones.
        """
        ...

    def on_release(self, listener: Callable[[], None]) -> None:
        """Call `listener` after keys were released, at most once per event-loop iteration."""
        ...

    def known(self, key: str) -> Snapshot | None:
        """Return the newest value of `key` that this process knows; None if etcd has to be asked."""
        ...

    async def newest(self, keys: Collection[str]) -> dict[str, Snapshot]:
        """Return the newest `known` values, and read the other keys from etcd.

        Values may be stale; the guards of a transaction detect that. Raises Unavailable.
        """
        ...

    async def read(self, keys: Collection[str]) -> tuple[int, dict[str, Snapshot]]:
        """Return the values of `keys` at one revision, which is returned with them.

        The read is linearizable. `newest` then returns these values, or later ones. Raises Unavailable.
        """
        ...

    async def confirm(self, seen: Mapping[str, int]) -> bool:
        """Check with a linearizable read whether `seen` (key -> mod_revision) is still current.

        Call it before refusing a request: no transaction will verify the values on which a refusal is
        based. If it returns False, evaluate again; `newest` then returns what was just read. Raises
        Unavailable.
        """
        ...

    async def commit(self, transaction: Transaction) -> Committed:
        """Apply the transaction. Raises TransactionConflict, Unavailable, OutcomeUnknown, TooLarge.

        It must not be cancelled: call it in a task that survives the client's disconnect. After a TransactionConflict,
        `newest` returns the values in the exception, or newer ones.
        """
        ...

    @property
    def max_operations(self) -> int:
        """The maximum number of guards, and of writes, in one transaction."""
        ...
