"""Tells one store from another, so that a server never mistakes an empty etcd for its own data.

A *store* is everything under one key prefix of one etcd. Its ID is a random string that is stored among its keys, so
restores and imports keep it. etcd's cluster ID is no substitute: members that have lost their volumes form a new
cluster with the same ID.

The check costs no extra request, because `EtcdStore` finds out etcd's current revision by reading the ID's key. It
does that for each linearizable get or list, whenever its watch has ended, and every two seconds for the health check.
Once such a read has failed, whatever responds next could be another store. From then on, every read and commit
checks the ID first, until it has been confirmed again.
"""

import asyncio
from typing import Final

from apis.meta.storage.keys import INTERNAL
from apis.meta.storage.record import Record
from apis.meta.storage.transaction import Unavailable
from storage.interface import WrongStore

STORE_ID_KEY: Final = INTERNAL + "store"

CLUSTER_FIELD: Final = "cluster"
"""The optional field beside the ID that identifies the Kubernetes cluster in which the store was last served."""

_WAIT_SECONDS: Final = 10.0
"""How long a read waits for `StoreIdCheck.expect` after `StoreIdCheck.suspend`."""


def store_id_of(record: Record | None) -> str:
    """Returns the ID in the record at `STORE_ID_KEY`, or an empty string if there is no such record."""
    return str(record.object().get("id", "")) if record else ""


class StoreIdCheck:
    """Compares a store's ID with the expected one. At first, it accepts any store."""

    def __init__(self) -> None:
        self.expected = ""
        self.is_due = False
        """Whether the ID must be checked before the store is used again."""
        self.fault = ""
        """Why the last check refused the store, or an empty string if it didn't."""
        self._is_known = asyncio.Event()
        self._is_known.set()

    def suspend(self) -> None:
        """Accepts no store until `expect` is called."""
        self._is_known.clear()
        self.is_due = True

    def expect(self, store_id: str) -> None:
        """Accepts only the store with this ID from now on. An empty ID accepts any store."""
        self.expected = store_id
        self.is_due = True
        self._is_known.set()

    def doubt(self) -> None:
        """Records that etcd didn't respond, and so may have been replaced."""
        if self.expected:
            self.is_due = True

    async def check(self, record: Record | None) -> None:
        """Checks the record at `STORE_ID_KEY`. Raises WrongStore, or Unavailable if the check stays suspended."""
        if not self._is_known.is_set():
            try:
                await asyncio.wait_for(self._is_known.wait(), _WAIT_SECONDS)
            except TimeoutError:
                raise Unavailable("the expected ID of the store isn't known yet") from None
        self.fault = ""
        self.is_due = False
        if self.expected and (found := store_id_of(record)) != self.expected:
            content = f"the store {found}" if found else "a store without an ID, probably empty"
            self.fault = f"expected the store {self.expected}, but etcd contains {content}"
            self.is_due = True
            raise WrongStore(self.fault)
