"""Writes that a proxy duplicates are applied once, and their outcome is reported correctly."""

import asyncio

import pytest

from apis.meta.storage.transaction import Committed, Delete, Put, Transaction, TransactionConflict
from storage.etcd.leases import EtcdLeases
from tests.helpers.etcd.process import EtcdProcess
from tests.helpers.etcd.stacks import etcd_stack
from tests.helpers.etcd.transactions import body, create, update, writes
from tests.helpers.network.fault_proxy import Copy, fault_proxy

pytestmark = pytest.mark.integration

BOTH = pytest.mark.parametrize("answers", ["first", "second"])


@BOTH
async def test_a_duplicated_write_is_reported_as_it_was_applied(
    etcd_process: EtcdProcess, prefix: str, answers: Copy
) -> None:
    async with (
        fault_proxy(etcd_process.port, double_writes=answers) as proxy,
        etcd_stack(proxy.endpoint, prefix=prefix) as stack,
    ):
        start = await stack.store.current_revision()
        created = await stack.commits.commit(create("a", "b"))
        updated = await stack.commits.commit(update("a", created.revision))
        mixed = await stack.commits.commit(
            Transaction({"b": created.revision, "c": 0}, [Delete("b"), Put("c", body())])
        )
        removed = await stack.commits.commit(Transaction({"a": updated.revision}, [Delete("a")]))
        told = [outcome.revision for outcome in (created, updated, mixed, removed)]
        assert await writes(stack.store, start) == told
        assert removed.deleted == {"a": removed.revision * 1000}
        assert mixed.records["c"] == (await stack.store.read(["c"]))[1]["c"].record
        assert stack.commits.statistics().conflicts == 0


@BOTH
async def test_every_member_of_a_duplicated_group_gets_its_outcome(
    etcd_process: EtcdProcess, prefix: str, answers: Copy
) -> None:
    async with (
        fault_proxy(etcd_process.port, double_writes=answers) as proxy,
        etcd_stack(proxy.endpoint, prefix=prefix) as stack,
        etcd_stack(etcd_process.endpoint, prefix=prefix) as other,
    ):
        taken = await other.commits.commit(create("k3", "k4"))
        outcomes = await asyncio.gather(
            *[stack.commits.commit(create(f"k{n}")) for n in range(9)], return_exceptions=True
        )
        found = (await stack.store.read([f"k{n}" for n in range(9)]))[1]
        for number, outcome in enumerate(outcomes):
            key = f"k{number}"
            if number in (3, 4):
                assert isinstance(outcome, TransactionConflict)
                assert found[key].mod_revision == taken.revision
            else:
                assert isinstance(outcome, Committed)
                assert outcome.records[key] == found[key].record


@pytest.mark.parametrize("change", ["overwritten", "deleted", "deleted and made again"])
@pytest.mark.parametrize("write", ["create", "update", "delete"])
async def test_a_write_is_found_even_if_another_replica_changed_it_between_the_copies(
    etcd_process: EtcdProcess, prefix: str, write: str, change: str
) -> None:
    async with (
        fault_proxy(etcd_process.port, double_writes="second") as proxy,
        etcd_stack(proxy.endpoint, prefix=prefix) as stack,
        etcd_stack(etcd_process.endpoint, prefix=prefix) as other,
    ):
        start = 0
        if write != "create":
            start = (await other.commits.commit(create("a"))).revision
        transaction = {
            "create": create("a"),
            "update": update("a", start),
            "delete": Transaction({"a": start}, [Delete("a")]),
        }[write]
        before = await other.store.current_revision()
        proxy.before_second.clear()
        writing = asyncio.ensure_future(stack.commits.commit(transaction))
        await proxy.holding.wait()
        applied = (await other.store.read(["a"]))[1]["a"]
        if write == "delete":
            assert applied.record is None
        if change == "overwritten":
            later = Transaction({"a": applied.mod_revision}, [Put("a", body("theirs"))])
            await other.commits.commit(later)
        elif write != "delete":
            gone = Transaction({"a": applied.mod_revision}, [Delete("a")])
            await other.commits.commit(gone)
        if change == "deleted and made again":
            await other.commits.commit(create("a", value="theirs"))
        proxy.before_second.set()
        committed = await writing
        assert committed.revision == (await writes(stack.store, before))[0]
        if write != "delete":
            assert committed.records["a"] == applied.record


async def test_a_late_copy_is_never_applied(etcd_process: EtcdProcess, prefix: str) -> None:
    """The keys are as they were before, so the late copies' guards hold again."""
    async with (
        fault_proxy(etcd_process.port, double_writes="first") as proxy,
        etcd_stack(proxy.endpoint, prefix=prefix) as stack,
        etcd_stack(etcd_process.endpoint, prefix=prefix) as other,
    ):
        created = await stack.commits.commit(create("a"))
        await stack.commits.commit(Transaction({"a": created.revision}, [Delete("a")]))
        several = await asyncio.gather(*[stack.commits.commit(create(f"k{n}")) for n in range(5)])
        for number, outcome in enumerate(several):
            key = f"k{number}"
            removal = Transaction({key: outcome.revision}, [Delete(key)])
            await (other if number % 2 else stack).commits.commit(removal)
        assert not [write for write in proxy.writes if await proxy.deliver_late(write)]
        _, found = await stack.store.read(["a", *(f"k{n}" for n in range(5))])
        assert not [key for key, snapshot in found.items() if snapshot.record]


async def test_a_copy_that_arrives_after_a_reported_conflict_is_never_applied(
    etcd_process: EtcdProcess, prefix: str
) -> None:
    async with (
        fault_proxy(etcd_process.port, double_writes="second") as proxy,
        etcd_stack(proxy.endpoint, prefix=prefix) as stack,
        etcd_stack(etcd_process.endpoint, prefix=prefix) as other,
    ):
        theirs = await other.commits.commit(create("a"))
        with pytest.raises(TransactionConflict):
            await stack.commits.commit(create("a", "b"))
        await other.commits.commit(Transaction({"a": theirs.revision}, [Delete("a")]))
        assert not await proxy.deliver_late(proxy.writes[0])
        assert (await stack.store.read(["b"]))[1]["b"].record is None


async def test_a_replica_that_took_the_leaders_key_learns_it_despite_a_duplicate(
    etcd_process: EtcdProcess, prefix: str
) -> None:
    async with (
        fault_proxy(etcd_process.port, double_writes="second") as proxy,
        etcd_stack(proxy.endpoint, prefix=prefix) as stack,
    ):
        leases = EtcdLeases(stack.store)
        mine = await leases.grant(60)
        theirs = await leases.grant(60)
        revision = await leases.take("leader", mine, b"{}")
        assert revision == await leases.holder("leader") > 0
        assert await leases.take("leader", theirs, b"{}") == 0
