"""Writes whose answer is lost: the reported outcome is always the real one."""

import asyncio

import pytest

from apis.meta.storage.transaction import (
    Committed,
    Delete,
    OutcomeUnknown,
    Put,
    Transaction,
    TransactionConflict,
    Unavailable,
)
from tests.contract.stacks import EtcdStack, etcd_stack
from tests.etcd_fixtures import on_durable_etcds
from tests.etcd_process import BINARIES, EtcdProcess
from tests.harness.fault_proxy import fault_proxy
from tests.integration.etcd.helpers import body, create, history, update, writes
from tests.waiting import until

pytestmark = pytest.mark.integration

TXN = b"/v3/kv/txn"
PUT = b"/v3/kv/put"
"""The request that bumps the epoch."""


async def stored(stack: EtcdStack, key: str) -> object:
    return (await stack.store.read([key]))[1][key].record


async def next_lost_answer(stack: EtcdStack) -> None:
    """On a slow machine, earlier writes have timed out as well."""
    before = stack.commits.statistics().lost_answers
    await until(lambda: stack.commits.statistics().lost_answers > before)


async def test_a_write_whose_answer_is_lost_is_reported_as_it_was_applied(
    etcd_process: EtcdProcess, prefix: str
) -> None:
    async with (
        fault_proxy(etcd_process.port) as proxy,
        etcd_stack(proxy.endpoint, prefix=prefix) as stack,
    ):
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
    async with (
        fault_proxy(etcd_process.port) as proxy,
        etcd_stack(proxy.endpoint, prefix=prefix) as stack,
    ):
        proxy.lose_answer_to(TXN)
        outcomes = await asyncio.gather(*[stack.commits.commit(create(f"k{n}")) for n in range(9)])
        assert [out.records[f"k{n}"].position for n, out in enumerate(outcomes)] == list(range(9))
        for number, outcome in enumerate(outcomes):
            assert await stored(stack, f"k{number}") == outcome.records[f"k{number}"]


async def test_a_write_that_never_arrived_is_sent_again(
    etcd_process: EtcdProcess, prefix: str
) -> None:
    async with (
        fault_proxy(etcd_process.port) as proxy,
        etcd_stack(proxy.endpoint, prefix=prefix, attempt_seconds=0.2) as stack,
    ):
        await stack.commits.commit(create("warm"))
        proxy.hold_request(TXN)
        committed = await stack.commits.commit(create("a"))
        assert await stored(stack, "a") == committed.records["a"]
        assert b'"succeeded":true' not in await proxy.deliver_held()
        assert await stored(stack, "a") == committed.records["a"]


async def test_a_late_first_copy_does_not_restore_a_deleted_key(
    etcd_process: EtcdProcess, prefix: str
) -> None:
    """After a create and a delete, the key is absent again, as the first copy's guard requires."""
    async with (
        fault_proxy(etcd_process.port) as proxy,
        etcd_stack(proxy.endpoint, prefix=prefix, attempt_seconds=0.2) as stack,
    ):
        await stack.commits.commit(create("warm"))
        proxy.hold_request(TXN)
        committed = await stack.commits.commit(create("a"))
        await stack.commits.commit(Transaction({"a": committed.revision}, [Delete("a")]))
        assert b'"succeeded":true' not in await proxy.deliver_held()
        assert await stored(stack, "a") is None


async def test_transactions_are_sent_again_ahead_of_the_queue(
    etcd_process: EtcdProcess, prefix: str
) -> None:
    async with (
        fault_proxy(etcd_process.port) as proxy,
        etcd_stack(proxy.endpoint, prefix=prefix, attempt_seconds=0.2) as stack,
    ):
        await stack.commits.commit(create("warm"))
        proxy.hold_request(TXN)
        first = asyncio.ensure_future(stack.commits.commit(create("a", value="first")))
        await proxy.holding.wait()
        second = asyncio.ensure_future(stack.commits.commit(create("a", value="second")))
        committed = await first
        with pytest.raises(TransactionConflict) as caught:
            await second
        assert caught.value.current["a"].record == committed.records["a"]


@pytest.mark.parametrize("arrives", [True, False])
async def test_a_restart_of_etcd_leaves_no_outcome_unknown(
    etcd_process: EtcdProcess, prefix: str, arrives: bool
) -> None:
    async with (
        fault_proxy(etcd_process.port) as proxy,
        etcd_stack(proxy.endpoint, prefix=prefix) as stack,
    ):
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


async def test_an_epoch_bump_whose_answer_is_lost_is_repeated(
    etcd_process: EtcdProcess, prefix: str
) -> None:
    async with (
        fault_proxy(etcd_process.port) as proxy,
        etcd_stack(proxy.endpoint, prefix=prefix, attempt_seconds=0.2) as stack,
    ):
        start = (await stack.commits.commit(create("warm"))).revision
        proxy.hold_request(TXN)
        proxy.lose_answer_to(PUT)
        committed = await stack.commits.commit(create("a"))
        assert proxy.lost.is_set()
        assert await writes(stack.store, start) == [committed.revision]


async def test_without_a_lost_answer_a_transaction_is_one_request(
    etcd_process: EtcdProcess, prefix: str
) -> None:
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


async def test_a_lost_answer_to_deletes_is_reported_as_deleted(
    etcd_process: EtcdProcess, prefix: str
) -> None:
    async with (
        fault_proxy(etcd_process.port) as proxy,
        etcd_stack(proxy.endpoint, prefix=prefix) as stack,
    ):
        seen = (await stack.commits.commit(create("a", "b"))).revision
        proxy.lose_answer_to(TXN)
        committed = await stack.commits.commit(
            Transaction({"a": seen, "b": seen}, [Delete("b"), Delete("a")])
        )
        # The next revision is the bumped epoch.
        (revision, events), *_ = await history(stack.store, seen)
        assert committed.revision == revision
        assert committed.deleted == {"b": revision * 1000, "a": revision * 1000 + 1}
        assert len(events) == 3


async def test_another_replicas_delete_is_a_conflict_after_a_lost_answer(
    etcd_process: EtcdProcess, prefix: str
) -> None:
    """Both replicas find the key deleted, but only one of them did it, together with another
    write."""
    async with (
        fault_proxy(etcd_process.port) as proxy,
        etcd_stack(proxy.endpoint, prefix=prefix) as stack,
        etcd_stack(etcd_process.endpoint, prefix=prefix) as other,
    ):
        seen = (await stack.commits.commit(create("a"))).revision
        proxy.hold_request(TXN)
        deleting = asyncio.ensure_future(
            stack.commits.commit(Transaction({"a": seen}, [Delete("a")]))
        )
        await proxy.holding.wait()
        await other.commits.commit(
            Transaction({"a": seen, "b": 0}, [Delete("a"), Put("b", body())])
        )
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


async def test_a_late_copy_cannot_be_applied_after_a_reported_conflict(
    etcd_process: EtcdProcess, prefix: str
) -> None:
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


async def test_writes_continue_after_an_outcome_was_found_out(
    etcd_process: EtcdProcess, prefix: str
) -> None:
    async with (
        fault_proxy(etcd_process.port) as proxy,
        etcd_stack(proxy.endpoint, prefix=prefix) as stack,
        etcd_stack(etcd_process.endpoint, prefix=prefix) as other,
    ):
        await stack.commits.commit(create("warm"))
        proxy.hold_request(TXN)
        writing = asyncio.gather(
            stack.commits.commit(create("a")),
            stack.commits.commit(create("b")),
            return_exceptions=True,
        )
        await proxy.holding.wait()
        await other.commits.commit(create("a"))
        proxy.cut()
        first, second = await writing
        assert isinstance(first, TransactionConflict)
        assert isinstance(second, Committed)
        assert isinstance(await stack.commits.commit(create("c")), Committed)


async def test_the_outcome_is_unknown_if_etcd_stays_away_after_a_txn_was_sent(
    etcd_process: EtcdProcess, prefix: str
) -> None:
    now = [100.0]
    async with (
        fault_proxy(etcd_process.port) as proxy,
        etcd_stack(
            proxy.endpoint, prefix=prefix, attempt_seconds=0.1, monotonic=lambda: now[0]
        ) as stack,
    ):
        await stack.commits.commit(create("warm"))
        proxy.stall()
        sent = asyncio.ensure_future(stack.commits.commit(create("a")))
        await next_lost_answer(stack)
        now[0] += 5
        behind = asyncio.ensure_future(stack.commits.commit(create("b")))
        await asyncio.sleep(0)
        now[0] += 5.5
        with pytest.raises(OutcomeUnknown):
            await sent
        proxy.flow()
        # Not sent while etcd was away, so it is either refused, or applied after etcd's return.
        [outcome] = await asyncio.gather(behind, return_exceptions=True)
        assert isinstance(outcome, Committed | Unavailable)
        assert (await stored(stack, "b") is None) == isinstance(outcome, Unavailable)


async def test_a_transaction_that_waits_too_long_behind_a_stuck_write_is_never_sent(
    etcd_process: EtcdProcess, prefix: str
) -> None:
    now = [100.0]
    async with (
        fault_proxy(etcd_process.port) as proxy,
        etcd_stack(
            proxy.endpoint,
            prefix=prefix,
            attempt_seconds=0.1,
            deadline_seconds=10,
            monotonic=lambda: now[0],
        ) as stack,
    ):
        await stack.commits.commit(create("warm"))
        proxy.stall()
        sent = asyncio.ensure_future(stack.commits.commit(create("a")))
        await next_lost_answer(stack)
        now[0] += 5
        behind = asyncio.ensure_future(stack.commits.commit(create("b")))
        await asyncio.sleep(0)
        now[0] += 10.5
        with pytest.raises(Unavailable):
            await behind
        with pytest.raises(OutcomeUnknown):
            await sent
        proxy.flow()
        assert await stored(stack, "b") is None


async def test_an_etcd_that_refuses_connections_is_unavailable_at_once(
    etcd_process: EtcdProcess, prefix: str
) -> None:
    async with (
        fault_proxy(etcd_process.port) as proxy,
        etcd_stack(proxy.endpoint, prefix=prefix) as stack,
    ):
        await proxy.refuse()
        with pytest.raises(Unavailable):
            await stack.commits.commit(create("a"))
        await proxy.listen()
        assert (await stack.commits.commit(create("a"))).records


@on_durable_etcds
async def test_every_outcome_is_true_if_etcd_is_killed_during_a_burst(
    own_etcd: EtcdProcess,
) -> None:
    async with etcd_stack(own_etcd.endpoint, attempt_seconds=1.0) as stack:
        names = (f"k{n}" for n in range(1_000_000))
        outcomes: dict[str, Committed | BaseException] = {}
        finishing = asyncio.Event()

        async def client() -> None:
            while not finishing.is_set():
                key = next(names)
                [outcomes[key]] = await asyncio.gather(
                    stack.commits.commit(create(key)), return_exceptions=True
                )
                if isinstance(outcomes[key], Unavailable):
                    await asyncio.sleep(0.01)

        async with asyncio.TaskGroup() as tasks:
            for _ in range(20):
                tasks.create_task(client())
            for _ in range(3):
                enough = stack.commits.statistics().committed + 200
                await until(lambda enough=enough: stack.commits.statistics().committed >= enough)  # type: ignore[misc]
                own_etcd.kill()
                own_etcd.launch()
                await asyncio.to_thread(own_etcd.wait_until_healthy)
            finishing.set()

        exist = {record.key: record for record in (await stack.store.range("k")).records}
        told = {k: out.records[k] for k, out in outcomes.items() if isinstance(out, Committed)}
        refused = {k for k, out in outcomes.items() if isinstance(out, Unavailable)}
        unknown = outcomes.keys() - told.keys() - refused
        assert told.items() <= exist.items()
        assert not refused & exist.keys()
        assert {type(outcomes[key]) for key in unknown} <= {OutcomeUnknown}
        assert len(told) >= 600


async def test_a_paused_etcd_delays_a_write_and_applies_it_once(own_etcd: EtcdProcess) -> None:
    async with etcd_stack(own_etcd.endpoint, attempt_seconds=0.2) as stack:
        start = (await stack.commits.commit(create("warm"))).revision
        own_etcd.pause()
        writing = asyncio.ensure_future(stack.commits.commit(create("a")))
        await next_lost_answer(stack)
        own_etcd.resume()
        committed = await writing
        assert await writes(stack.store, start) == [committed.revision]


@pytest.mark.parametrize("binary", BINARIES.values(), ids=BINARIES)
async def test_a_full_database_refuses_the_write_and_says_so(
    tmp_path_factory: pytest.TempPathFactory, binary: str
) -> None:
    etcd = EtcdProcess(
        tmp_path_factory.mktemp("full"),
        binary=binary,
        arguments=(f"--quota-backend-bytes={4 << 20}",),
    )
    try:
        etcd.start()
        async with etcd_stack(etcd.endpoint) as stack:
            stored: dict[str, Committed] = {}
            why = ""
            for number in range(40):
                key = f"k{number:02}"
                try:
                    stored[key] = await stack.commits.commit(create(key, value="v" * 500_000))
                except Unavailable as error:
                    why = str(error)
                    break
            assert "database space exceeded" in why
            stored_keys = [record.key for record in (await stack.store.range("k")).records]
            assert stored_keys == sorted(stored)
            last = stored[stored_keys[-1]].revision
            removal = Transaction({stored_keys[-1]: last}, [Delete(stored_keys[-1])])
            told = await asyncio.gather(stack.commits.commit(removal), return_exceptions=True)
            # An etcd whose database exceeds its quota refuses every Txn, even one that frees space.
            assert isinstance(told[0], Committed) or "database space exceeded" in str(told[0])
    finally:
        etcd.stop()
