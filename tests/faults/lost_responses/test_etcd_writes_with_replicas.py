"""The outcome of a write is found even if another replica changes its keys while the answer is lost."""

import asyncio

import pytest

from apis.meta.storage.transaction import Committed, Delete, Put, Transaction, TransactionConflict
from tests.helpers.etcd.process import EtcdProcess
from tests.helpers.etcd.stacks import etcd_stack
from tests.helpers.etcd.transactions import TXN, body, create, stored, update
from tests.helpers.network.fault_proxy import fault_proxy

pytestmark = pytest.mark.integration


async def test_another_replicas_delete_is_a_conflict_after_a_lost_answer(
    etcd_process: EtcdProcess, prefix: str
) -> None:
    """Both replicas find the key deleted, but only one of them deleted it, together with another write."""
    async with (
        fault_proxy(etcd_process.port) as proxy,
        etcd_stack(proxy.endpoint, prefix=prefix) as stack,
        etcd_stack(etcd_process.endpoint, prefix=prefix) as other,
    ):
        seen = (await stack.commits.commit(create("a"))).revision
        proxy.hold_request(TXN)
        deleting = asyncio.ensure_future(stack.commits.commit(Transaction({"a": seen}, [Delete("a")])))
        await proxy.holding.wait()
        await other.commits.commit(Transaction({"a": seen, "b": 0}, [Delete("a"), Put("b", body())]))
        proxy.cut()
        with pytest.raises(TransactionConflict) as caught:
            await deleting
        assert caught.value.current["a"].record is None


async def test_an_update_of_a_deleted_key_is_a_conflict_after_a_lost_answer(
    etcd_process: EtcdProcess, prefix: str
) -> None:
    """History has a revision that deletes the key which the update would have written."""
    async with (
        fault_proxy(etcd_process.port) as proxy,
        etcd_stack(proxy.endpoint, prefix=prefix) as stack,
        etcd_stack(etcd_process.endpoint, prefix=prefix) as other,
    ):
        seen = (await stack.commits.commit(create("a"))).revision
        proxy.hold_request(TXN)
        writing = asyncio.ensure_future(stack.commits.commit(update("a", seen)))
        await proxy.holding.wait()
        await other.commits.commit(Transaction({"a": seen}, [Delete("a")]))
        proxy.cut()
        with pytest.raises(TransactionConflict):
            await writing


async def test_an_applied_write_is_found_even_if_another_replica_changed_it_since(
    etcd_process: EtcdProcess, prefix: str
) -> None:
    async with (
        fault_proxy(etcd_process.port) as proxy,
        etcd_stack(proxy.endpoint, prefix=prefix) as stack,
        etcd_stack(etcd_process.endpoint, prefix=prefix) as other,
    ):
        await stack.commits.commit(create("warm"))
        proxy.lose_answer_to(TXN)
        writing = asyncio.ensure_future(stack.commits.commit(create("a")))
        await proxy.lost.wait()
        proxy.stall()
        mine = (await other.store.read(["a"]))[1]["a"]
        assert mine.record is not None
        theirs = await other.commits.commit(update("a", mine.mod_revision))
        proxy.flow()
        committed = await writing
        assert committed.records["a"] == mine.record
        assert theirs.revision > committed.revision


async def test_an_applied_write_is_found_even_if_another_replica_deleted_it_since(
    etcd_process: EtcdProcess, prefix: str
) -> None:
    async with (
        fault_proxy(etcd_process.port) as proxy,
        etcd_stack(proxy.endpoint, prefix=prefix) as stack,
        etcd_stack(etcd_process.endpoint, prefix=prefix) as other,
    ):
        seen = (await stack.commits.commit(create("a"))).revision
        proxy.lose_answer_to(TXN)
        writing = asyncio.ensure_future(stack.commits.commit(update("a", seen)))
        await proxy.lost.wait()
        proxy.stall()
        mine = (await other.store.read(["a"]))[1]["a"]
        await other.commits.commit(Transaction({"a": mine.mod_revision}, [Delete("a")]))
        proxy.flow()
        assert (await writing).records["a"] == mine.record


async def test_a_late_copy_cannot_be_applied_after_a_reported_conflict(etcd_process: EtcdProcess, prefix: str) -> None:
    """The key existed when the second copy arrived, and is absent when the first one does."""
    async with (
        fault_proxy(etcd_process.port) as proxy,
        etcd_stack(proxy.endpoint, prefix=prefix) as stack,
        etcd_stack(etcd_process.endpoint, prefix=prefix) as other,
    ):
        await stack.commits.commit(create("warm"))
        proxy.hold_request(TXN)
        writing = asyncio.ensure_future(stack.commits.commit(create("a", value="late")))
        await proxy.holding.wait()
        theirs = await other.commits.commit(create("a", value="theirs"))
        proxy.cut()
        with pytest.raises(TransactionConflict):
            await writing
        await other.commits.commit(Transaction({"a": theirs.revision}, [Delete("a")]))
        answer = await proxy.deliver_held()
        assert b" 200 OK" in answer
        assert b'"succeeded":true' not in answer
        assert await stored(stack, "a") is None


async def test_writes_continue_after_an_outcome_was_found_out(etcd_process: EtcdProcess, prefix: str) -> None:
    async with (
        fault_proxy(etcd_process.port) as proxy,
        etcd_stack(proxy.endpoint, prefix=prefix) as stack,
        etcd_stack(etcd_process.endpoint, prefix=prefix) as other,
    ):
        await stack.commits.commit(create("warm"))
        proxy.hold_request(TXN)
        writing = asyncio.gather(
            stack.commits.commit(create("a")), stack.commits.commit(create("b")), return_exceptions=True
        )
        await proxy.holding.wait()
        await other.commits.commit(create("a"))
        proxy.cut()
        first, second = await writing
        assert isinstance(first, TransactionConflict)
        assert isinstance(second, Committed)
        assert isinstance(await stack.commits.commit(create("c")), Committed)
