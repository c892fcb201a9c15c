"""Transactions, etcd's history and an embedded etcd for these tests."""

import asyncio
import os
from collections.abc import AsyncIterator
from contextlib import aclosing, asynccontextmanager
from pathlib import Path

from apis.meta.storage.keys import INTERNAL
from apis.meta.storage.transaction import Put, Transaction
from storage.etcd import wire
from storage.etcd.embedded import EmbeddedEtcd
from storage.etcd.store import EtcdStore
from storage.etcd.watch import RawRevision
from tests.helpers.etcd.process import BINARIES
from tests.helpers.etcd.stacks import EtcdStack

TXN = b"/v3/kv/txn"


def body(value: str = "x") -> bytes:
    return b'{"apiVersion":"v1","kind":"T","metadata":{"name":"%b"}}' % value.encode()


def create(*keys: str, value: str = "x") -> Transaction:
    """A transaction that creates keys."""
    return Transaction(dict.fromkeys(keys, 0), [Put(key, body(value)) for key in keys])


def update(key: str, revision: int, value: str = "y") -> Transaction:
    return Transaction({key: revision}, [Put(key, body(value))])


async def history(store: EtcdStore, after: int) -> list[RawRevision]:
    """All revisions under the prefix after `after`, as etcd delivers them."""
    newest = await store.write_progress_key()
    seen: list[RawRevision] = []
    async with asyncio.timeout(10), aclosing(store.raw_events(after)) as revisions:
        async for revision in revisions:
            if revision[0] >= newest:
                return seen
            if revision[1]:
                seen.append(revision)
    raise AssertionError("the watch ended")


async def writes(store: EtcdStore, after: int) -> list[int]:
    """The revisions of `history` with events of other than the server's own keys."""
    return [
        revision
        for revision, events in await history(store, after)
        if any(not store.relative_key(wire.unb64(event["kv"]["key"])).startswith(INTERNAL) for event in events)
    ]


ENVIRONMENTS: dict[str, dict[str, str]] = {
    name: {**os.environ, "QUOTAAPI_ETCD": binary} for name, binary in BINARIES.items()
}
ENVIRONMENT = next(iter(ENVIRONMENTS.values()))


@asynccontextmanager
async def embedded(directory: Path, environment: dict[str, str]) -> AsyncIterator[EmbeddedEtcd]:
    etcd = EmbeddedEtcd(directory, environment=environment)
    await etcd.start()
    running = asyncio.ensure_future(etcd.run())
    try:
        yield etcd
    finally:
        await etcd.stop()
        await running


async def stored(stack: EtcdStack, key: str) -> object:
    return (await stack.store.read([key]))[1][key].record
