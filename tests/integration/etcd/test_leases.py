"""Leases on a real etcd: their key, their end, and writes guarded by the key."""

import asyncio
from collections.abc import AsyncIterator

import pytest

from apis.meta.storage.transaction import Put, Transaction, TransactionConflict, Unavailable
from storage.etcd.client import Client
from storage.etcd.group_commit import GroupCommit
from storage.etcd.leases import EtcdLeases
from storage.etcd.store import EtcdStore
from tests.helpers.etcd.process import EtcdProcess

KEY = ".internal/leader"


class Etcd:
    def __init__(self, store: EtcdStore) -> None:
        self.store = store
        self.leases = EtcdLeases(store)
        self.group_commit = GroupCommit(store)


@pytest.fixture
async def etcd(etcd_process: EtcdProcess, prefix: str) -> AsyncIterator[Etcd]:
    client = Client([etcd_process.endpoint])
    found = Etcd(EtcdStore(client, prefix=prefix))
    committing = asyncio.ensure_future(found.group_commit.run())
    try:
        yield found
    finally:
        committing.cancel()
        await asyncio.wait([committing])
        await client.close()


async def test_the_first_replica_has_the_key_until_its_lease_is_revoked(etcd: Etcd) -> None:
    leases = etcd.leases
    first = await leases.grant(60)
    second = await leases.grant(60)

    taken = await leases.take(KEY, first, b'{"holder":"first"}')

    assert taken > 0
    assert await leases.take(KEY, second, b"{}") == 0
    assert await leases.holder(KEY) == taken
    await leases.revoke(first)
    assert await leases.holder(KEY) == 0
    assert await leases.take(KEY, second, b"{}") > taken
    await leases.revoke(second)


async def test_the_key_is_a_record_like_any_other(etcd: Etcd) -> None:
    lease = await etcd.leases.grant(60)
    await etcd.leases.take(KEY, lease, b'{"holder":"me"}')

    page = await etcd.store.range("")

    assert [(record.key, record.body) for record in page.records] == [(KEY, b'{"holder":"me"}')]
    await etcd.leases.revoke(lease)


async def test_a_lease_can_be_renewed_until_it_has_ended(etcd: Etcd) -> None:
    lease = await etcd.leases.grant(60)

    assert await etcd.leases.keep_alive(lease) == 60
    await etcd.leases.revoke(lease)
    assert await etcd.leases.keep_alive(lease) == 0
    with pytest.raises(Unavailable):
        await etcd.leases.revoke(lease)
    with pytest.raises(Unavailable):
        await etcd.leases.take(KEY, lease, b"{}")


async def test_a_write_with_a_fencing_token_fails_once_the_lease_has_ended(etcd: Etcd) -> None:
    lease = await etcd.leases.grant(60)
    taken = await etcd.leases.take(KEY, lease, b"{}")
    await etcd.group_commit.commit(Transaction({KEY: taken, "a": 0}, [Put("a", b"{}")]))

    await etcd.leases.revoke(lease)

    with pytest.raises(TransactionConflict):
        await etcd.group_commit.commit(Transaction({KEY: taken, "b": 0}, [Put("b", b"{}")]))
    other = await etcd.leases.grant(60)
    assert await etcd.leases.take(KEY, other, b"{}") > taken
    with pytest.raises(TransactionConflict):
        await etcd.group_commit.commit(Transaction({KEY: taken, "b": 0}, [Put("b", b"{}")]))
    await etcd.leases.revoke(other)


@pytest.mark.slow
async def test_a_lease_ends_without_renewal_and_watches_deliver_that(etcd: Etcd) -> None:
    after = await etcd.store.current_revision()
    lease = await etcd.leases.grant(4)
    await etcd.leases.take(KEY, lease, b"{}")

    found = []
    async with asyncio.timeout(20):
        async for _, events in etcd.store.events(after):
            found += [(event.key, event.record is None) for event in events]
            if (KEY, True) in found:
                break

    assert found == [(KEY, False), (KEY, True)]
    assert await etcd.leases.holder(KEY) == 0
