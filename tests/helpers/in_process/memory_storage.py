"""Runs the real watch cache, locks and transactor on an in-memory etcd."""

import time
from collections.abc import Mapping
from typing import cast

from apis.garden.storage_keys import object_key
from apis.garden.v1beta1.register import BY_KIND, RESOURCES
from apis.meta.storage.record import NO_HEADER, Header, encode_body
from apis.meta.storage.transaction import Committed, Delete, Put, Transaction
from apis.meta.values import Object
from quotaapi.apiserver.registry.selection import extracts
from storage.cache.freshness import ReadTimeouts
from storage.interface import Backend, Extract
from storage.stack import build
from tests.helpers.background import run_during_test
from tests.helpers.fakes.memory_backend import Deaf, MemoryBackend


def key_of(obj: Object) -> str:
    """Returns the key under which an object is stored."""
    metadata = obj["metadata"]
    return object_key(BY_KIND[obj["kind"]].plural, metadata.get("namespace", ""), metadata["name"])


class MemoryStorage:
    """The storage layer of one replica, which runs until the test ends. Several replicas may share a backend."""

    def __init__(
        self, backend: MemoryBackend | None = None, *, more_extracts: Mapping[str, Extract] | None = None
    ) -> None:
        self.backend = backend or MemoryBackend()
        self._link = Deaf(self.backend, after=None)
        self.stack = build(
            backend=cast("Backend", self._link),
            commit=self.backend.commit,
            max_operations=128,
            extracts={**extracts(RESOURCES), **(more_extracts or {})},
            monotonic=time.monotonic,
            jitter=lambda: 0.5,
            timeouts=ReadTimeouts(future_seconds=0.2),
        )
        self.reader = self.stack.reader
        self.transactor = self.stack.transactor
        run_during_test(self.stack.reflector.run())

    async def caught_up(self) -> None:
        """Waits until the cache has seen all writes, except for any that `fall_behind` withholds."""
        revision = self._link.after or self.backend.revision
        assert await self.stack.reflector.wait_for_revision(revision, 30)

    def fall_behind(self) -> None:
        """Withholds all later writes from the cache. The cache must already be loaded."""
        assert self.stack.reflector.synced
        self._link.after = self._link.after or self.backend.revision

    def write_unseen(self, write: Put | Delete) -> Committed:
        """Simulates a write by another replica. The cache sees neither this write nor any later one."""
        self.fall_behind()
        return self.backend.write(Transaction({}, [write]))

    async def put(self, obj: Object, header: Header = NO_HEADER) -> Committed:
        """Stores an object unchanged, as if another replica had written it."""
        return await self.write(Put(key_of(obj), encode_body(obj), header))

    async def write(self, write: Put | Delete) -> Committed:
        """Simulates a write by another replica, and waits for the cache to catch up."""
        committed = await self.backend.commit(Transaction({}, [write]))
        await self.caught_up()
        return committed
