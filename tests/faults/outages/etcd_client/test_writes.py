"""The outcomes of writes while etcd is unreachable, killed, paused or full."""

import asyncio

import pytest

from apis.meta.storage.transaction import Committed, Delete, OutcomeUnknown, Transaction, Unavailable
from tests.helpers.etcd.fixtures import on_durable_etcds
from tests.helpers.etcd.process import BINARIES, EtcdProcess
from tests.helpers.etcd.stacks import ATTEMPT_SECONDS, EtcdStack, etcd_stack
from tests.helpers.etcd.transactions import create, stored, writes
from tests.helpers.fakes.clock import fast_forward
from tests.helpers.network.fault_proxy import fault_proxy
from tests.helpers.waiting import idle, until

pytestmark = pytest.mark.integration


async def unanswered_create(stack: EtcdStack, key: str) -> asyncio.Future[Committed]:
    """Sends a create to a silent etcd, and returns once its first attempt has timed out."""
    writing = asyncio.ensure_future(stack.commits.commit(create(key)))
    await idle()
    fast_forward(ATTEMPT_SECONDS)
    await until(lambda: stack.commits.statistics().lost_answers)
    return writing


async def wait_for_outcome(writing: asyncio.Future[Committed]) -> Committed:
    """Lets each further request to a silent etcd time out, until the write ends."""
    while not writing.done():
        fast_forward(ATTEMPT_SECONDS)
        await idle()
    return await writing


async def test_the_outcome_is_unknown_if_etcd_stays_away_after_a_txn_was_sent(
    etcd_process: EtcdProcess, prefix: str
) -> None:
    now = [100.0]
    async with (
        fault_proxy(etcd_process.port) as proxy,
        etcd_stack(proxy.endpoint, prefix=prefix, monotonic=lambda: now[0]) as stack,
    ):
        await stack.commits.commit(create("warm"))
        proxy.stall()
        sent = await unanswered_create(stack, "a")
        now[0] += 5
        behind = asyncio.ensure_future(stack.commits.commit(create("b")))
        await asyncio.sleep(0)
        now[0] += 5.5
        with pytest.raises(OutcomeUnknown):
            await wait_for_outcome(sent)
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
        etcd_stack(proxy.endpoint, prefix=prefix, deadline_seconds=10, monotonic=lambda: now[0]) as stack,
    ):
        await stack.commits.commit(create("warm"))
        proxy.stall()
        sent = await unanswered_create(stack, "a")
        now[0] += 5
        behind = asyncio.ensure_future(stack.commits.commit(create("b")))
        await asyncio.sleep(0)
        now[0] += 10.5
        with pytest.raises(Unavailable):
            await wait_for_outcome(behind)
        with pytest.raises(OutcomeUnknown):
            await wait_for_outcome(sent)
        proxy.flow()
        assert await stored(stack, "b") is None


async def test_an_etcd_that_refuses_connections_is_unavailable_at_once(etcd_process: EtcdProcess, prefix: str) -> None:
    async with fault_proxy(etcd_process.port) as proxy, etcd_stack(proxy.endpoint, prefix=prefix) as stack:
        await proxy.refuse()
        with pytest.raises(Unavailable):
            await stack.commits.commit(create("a"))
        await proxy.listen()
        assert (await stack.commits.commit(create("a"))).records


@on_durable_etcds
async def test_every_outcome_is_true_if_etcd_is_killed_during_a_burst(own_etcd: EtcdProcess) -> None:
    async with etcd_stack(own_etcd.endpoint) as stack:
        names = (f"k{n}" for n in range(1_000_000))
        outcomes: dict[str, Committed | BaseException] = {}
        finishing = asyncio.Event()

        async def client() -> None:
            while not finishing.is_set():
                key = next(names)
                [outcomes[key]] = await asyncio.gather(stack.commits.commit(create(key)), return_exceptions=True)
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
    async with etcd_stack(own_etcd.endpoint) as stack:
        start = (await stack.commits.commit(create("warm"))).revision
        own_etcd.pause()
        writing = await unanswered_create(stack, "a")
        own_etcd.resume()
        committed = await writing
        assert await writes(stack.store, start) == [committed.revision]


@pytest.mark.parametrize("binary", BINARIES.values(), ids=BINARIES)
async def test_a_full_database_refuses_the_write_and_says_so(
    tmp_path_factory: pytest.TempPathFactory, binary: str
) -> None:
    etcd = EtcdProcess(tmp_path_factory.mktemp("full"), binary=binary, arguments=(f"--quota-backend-bytes={4 << 20}",))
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
