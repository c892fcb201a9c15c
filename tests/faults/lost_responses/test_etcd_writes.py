"""When etcd's answer to a write is lost, the reported outcome is always the real one."""

import asyncio

import pytest

from apis.meta.storage.transaction import Delete, Transaction, TransactionConflict
from tests.helpers.etcd.process import EtcdProcess
from tests.helpers.etcd.stacks import ATTEMPT_SECONDS, etcd_stack
from tests.helpers.etcd.transactions import TXN, create, history, stored, update, writes
from tests.helpers.fakes.clock import fast_forward, time_out
from tests.helpers.network.fault_proxy import fault_proxy
from tests.helpers.waiting import until

pytestmark = pytest.mark.integration

PUT = b"/v3/kv/put"
"""The request that bumps the epoch."""


async def test_a_write_whose_answer_is_lost_is_reported_as_it_was_applied(
    etcd_process: EtcdProcess, prefix: str
) -> None:
    async with fault_proxy(etcd_process.port) as proxy, etcd_stack(proxy.endpoint, prefix=prefix) as stack:
        start = await stack.store.current_revision()
        proxy.lose_answer_to(TXN)
        committed = await stack.commits.commit(create("a", "b"))
        assert proxy.lost.is_set()
        assert await stored(stack, "b") == committed.records["b"]
        assert committed.records["b"].position == 1
        assert await writes(stack.store, start) == [committed.revision]
        assert stack.commits.statistics().failed_compares == 0


async def test_every_member_of_a_group_learns_its_outcome_after_a_lost_answer(
    etcd_process: EtcdProcess, prefix: str
) -> None:
    async with fault_proxy(etcd_process.port) as proxy, etcd_stack(proxy.endpoint, prefix=prefix) as stack:
        proxy.lose_answer_to(TXN)
        outcomes = await asyncio.gather(*[stack.commits.commit(create(f"k{n}")) for n in range(9)])
        assert [out.records[f"k{n}"].position for n, out in enumerate(outcomes)] == list(range(9))
        for number, outcome in enumerate(outcomes):
            assert await stored(stack, f"k{number}") == outcome.records[f"k{number}"]


async def test_a_write_that_never_arrived_is_sent_again(etcd_process: EtcdProcess, prefix: str) -> None:
    async with fault_proxy(etcd_process.port) as proxy, etcd_stack(proxy.endpoint, prefix=prefix) as stack:
        await stack.commits.commit(create("warm"))
        proxy.hold_request(TXN)
        committed = await time_out(stack.commits.commit(create("a")), ATTEMPT_SECONDS, once=proxy.holding.is_set)
        assert await stored(stack, "a") == committed.records["a"]
        assert b'"succeeded":true' not in await proxy.deliver_held()
        assert await stored(stack, "a") == committed.records["a"]


async def test_a_late_first_copy_does_not_restore_a_deleted_key(etcd_process: EtcdProcess, prefix: str) -> None:
    """After a create and a delete, the key is absent again, as the first copy's guard requires."""
    async with fault_proxy(etcd_process.port) as proxy, etcd_stack(proxy.endpoint, prefix=prefix) as stack:
        await stack.commits.commit(create("warm"))
        proxy.hold_request(TXN)
        committed = await time_out(stack.commits.commit(create("a")), ATTEMPT_SECONDS, once=proxy.holding.is_set)
        await stack.commits.commit(Transaction({"a": committed.revision}, [Delete("a")]))
        assert b'"succeeded":true' not in await proxy.deliver_held()
        assert await stored(stack, "a") is None


async def test_transactions_are_sent_again_ahead_of_the_queue(etcd_process: EtcdProcess, prefix: str) -> None:
    async with fault_proxy(etcd_process.port) as proxy, etcd_stack(proxy.endpoint, prefix=prefix) as stack:
        await stack.commits.commit(create("warm"))
        proxy.hold_request(TXN)
        first = asyncio.ensure_future(stack.commits.commit(create("a", value="first")))
        await proxy.holding.wait()
        second = asyncio.ensure_future(stack.commits.commit(create("a", value="second")))
        fast_forward(ATTEMPT_SECONDS)
        committed = await first
        with pytest.raises(TransactionConflict) as caught:
            await second
        assert caught.value.current["a"].record == committed.records["a"]


@pytest.mark.parametrize("arrives", [True, False])
async def test_a_restart_of_etcd_leaves_no_outcome_unknown(
    etcd_process: EtcdProcess, prefix: str, arrives: bool
) -> None:
    async with fault_proxy(etcd_process.port) as proxy, etcd_stack(proxy.endpoint, prefix=prefix) as stack:
        start = (await stack.commits.commit(create("warm"))).revision
        (proxy.lose_answer_to if arrives else proxy.hold_request)(TXN)
        writing = asyncio.ensure_future(stack.commits.commit(create("a")))
        await (proxy.lost if arrives else proxy.holding).wait()
        await proxy.refuse()
        failures = stack.client.statistics().failures
        await until(lambda: stack.client.statistics().failures >= failures + 3)
        await proxy.listen()
        committed = await writing
        assert await stored(stack, "a") == committed.records["a"]
        assert await writes(stack.store, start) == [committed.revision]


async def test_an_epoch_bump_whose_answer_is_lost_is_repeated(etcd_process: EtcdProcess, prefix: str) -> None:
    async with fault_proxy(etcd_process.port) as proxy, etcd_stack(proxy.endpoint, prefix=prefix) as stack:
        start = (await stack.commits.commit(create("warm"))).revision
        proxy.hold_request(TXN)
        proxy.lose_answer_to(PUT)
        writing = asyncio.ensure_future(stack.commits.commit(create("a")))
        await proxy.holding.wait()
        proxy.cut()
        committed = await writing
        assert proxy.lost.is_set()
        assert await writes(stack.store, start) == [committed.revision]


async def test_without_a_lost_answer_a_transaction_is_one_request(etcd_process: EtcdProcess, prefix: str) -> None:
    async with etcd_stack(etcd_process.endpoint, prefix=prefix) as stack:
        await stack.commits.commit(create("warm"))
        calls = stack.client.statistics().calls
        seen = (await stack.commits.commit(create("a"))).revision
        with pytest.raises(TransactionConflict):
            await stack.commits.commit(create("a"))
        await stack.commits.commit(update("a", seen))
        # After the failed compare: the guards are read; the epoch is bumped, since the name may be free
        # again when another copy arrives; and the events up to the new epoch are read.
        assert stack.client.statistics().calls == calls + 7
        assert stack.commits.statistics().lost_answers == 0


async def test_a_lost_answer_to_deletes_is_reported_as_deleted(etcd_process: EtcdProcess, prefix: str) -> None:
    async with fault_proxy(etcd_process.port) as proxy, etcd_stack(proxy.endpoint, prefix=prefix) as stack:
        seen = (await stack.commits.commit(create("a", "b"))).revision
        proxy.lose_answer_to(TXN)
        committed = await stack.commits.commit(Transaction({"a": seen, "b": seen}, [Delete("b"), Delete("a")]))
        # The next revision is the bumped epoch.
        (revision, events), *_ = await history(stack.store, seen)
        assert committed.revision == revision
        assert committed.deleted == {"b": revision * 1000, "a": revision * 1000 + 1}
        assert len(events) == 3
