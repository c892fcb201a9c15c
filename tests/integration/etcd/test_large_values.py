"""Transactions with a large value have a commit queue of their own."""

import asyncio

import pytest

from apis.meta.storage.transaction import Committed, Put, Transaction, TransactionConflict
from storage.etcd.group_commit import LARGE_VALUE_BYTES
from tests.helpers.etcd.process import EtcdProcess
from tests.helpers.etcd.stacks import etcd_stack
from tests.helpers.etcd.transactions import TXN, body, create, writes
from tests.helpers.network.fault_proxy import fault_proxy

pytestmark = pytest.mark.integration


def create_large(key: str) -> Transaction:
    return Transaction({key: 0}, [Put(key, body("x" * LARGE_VALUE_BYTES))])


async def test_a_small_write_does_not_wait_for_a_large_one(etcd_process: EtcdProcess, prefix: str) -> None:
    async with (
        fault_proxy(etcd_process.port) as proxy,
        etcd_stack(proxy.endpoint, prefix=prefix, attempt_seconds=600) as stack,
    ):
        start = await stack.store.current_revision()
        proxy.hold_request(TXN)
        large = asyncio.ensure_future(stack.commits.commit(create_large("large")))
        await proxy.holding.wait()

        small = await stack.commits.commit(create("small"))

        assert not large.done()
        assert await writes(stack.store, start) == [small.revision]
        large.cancel()


async def test_of_a_large_and_a_small_write_of_one_key_one_gets_a_conflict(
    etcd_process: EtcdProcess, prefix: str
) -> None:
    async with etcd_stack(etcd_process.endpoint, prefix=prefix) as stack:
        both = map(stack.commits.commit, (create_large("a"), create("a")))
        outcomes = await asyncio.gather(*both, return_exceptions=True)

    assert set(map(type, outcomes)) == {Committed, TransactionConflict}


async def test_a_lost_answer_in_one_queue_leaves_every_write_applied_once(
    etcd_process: EtcdProcess, prefix: str
) -> None:
    async with fault_proxy(etcd_process.port) as proxy, etcd_stack(proxy.endpoint, prefix=prefix) as stack:
        start = await stack.store.current_revision()
        proxy.lose_answer_to(TXN)
        large = asyncio.ensure_future(stack.commits.commit(create_large("large")))
        await proxy.lost.wait()

        outcomes = await asyncio.gather(large, stack.commits.commit(create("small")))

        assert await writes(stack.store, start) == sorted(outcome.revision for outcome in outcomes)
