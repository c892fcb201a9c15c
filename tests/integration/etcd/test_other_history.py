"""A restored etcd hands out the same revisions again, with other contents."""

import asyncio
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import aclosing, asynccontextmanager
from pathlib import Path
from unittest.mock import Mock

import pytest

from apis.meta.storage.keys import UNCACHED
from apis.meta.storage.transaction import Committed, Delete, OutcomeUnknown, Put, Transaction, Unavailable
from storage.etcd.attempt import Epoch
from storage.etcd.compaction import Compaction
from storage.etcd.leases import EtcdLeases
from storage.etcd.store import EtcdStore
from storage.interface import Expired
from tests.helpers.etcd.inspection import Backup
from tests.helpers.etcd.process import EtcdProcess
from tests.helpers.etcd.stacks import EtcdStack, etcd_stack
from tests.helpers.etcd.storage_kit import deleting
from tests.helpers.etcd.transactions import body, create, update
from tests.helpers.network.fault_proxy import fault_proxy

pytestmark = pytest.mark.integration


@asynccontextmanager
async def two_histories(
    etcd: EtcdProcess, directory: Path
) -> AsyncIterator[tuple[EtcdStack, EtcdStack, Callable[[], None]]]:
    """Yields stacks for two etcds, and a function that connects the first stack to the second etcd."""
    second = EtcdProcess(directory / "second")
    try:
        second.start()
        async with (
            fault_proxy(etcd.port) as proxy,
            etcd_stack(proxy.endpoint) as stack,
            etcd_stack(second.endpoint) as other,
        ):
            yield stack, other, lambda: proxy.lead_to(second.port)
    finally:
        second.stop()


async def test_a_guard_from_before_a_restore_fails_even_if_its_revision_matches(
    own_etcd: EtcdProcess, tmp_path: Path
) -> None:
    """Both histories have the key at the same revision, so comparing revisions is not enough."""
    async with two_histories(own_etcd, tmp_path) as (stack, other, restore):
        relists: list[bool] = []
        stack.store.restores.on_restore = lambda: relists.append(True)
        seen = await stack.commits.commit(create("key"))
        assert (await other.commits.commit(create("key"))).revision == seen.revision
        restore()

        with pytest.raises((Unavailable, OutcomeUnknown)):
            await stack.commits.commit(update("key", seen.revision))

        assert relists
        _, found = await other.store.read(["key"])
        assert found["key"].mod_revision == seen.revision
        # After the key was read again, it can be written.
        await stack.store.read(["key"])
        again = await stack.commits.commit(update("key", seen.revision))
        assert isinstance(again, Committed)


async def test_reading_the_history_displaces_no_write_that_shows_a_restore(own_etcd: EtcdProcess) -> None:
    async with etcd_stack(own_etcd.endpoint) as writer, etcd_stack(own_etcd.endpoint) as reader:
        written = await writer.commits.commit(create("key", "~days/one"))

        await reader.store.read(["key", "~days/one"])
        await reader.store.range("~days/")

        restores = reader.store.restores
        assert restores.newest_write({"key": written.revision}) is not None
        assert restores.newest_write({"~days/one": written.revision}) is None


async def test_writes_continue_at_once_if_the_restored_etcd_is_at_an_older_revision(
    own_etcd: EtcdProcess, tmp_path: Path
) -> None:
    async with two_histories(own_etcd, tmp_path) as (stack, other, restore):
        for number in range(4):
            await stack.commits.commit(create(f"key-{number}"))
        newest = await stack.commits.commit(create("key-4"))
        restore()
        # `etcdctl snapshot restore` keeps the cluster ID.
        await other.store.current_revision()
        stack.store.cluster_id = other.store.cluster_id
        assert await stack.store.current_revision() < newest.revision

        committed = await stack.commits.commit(create("key"))

        assert committed.revision <= newest.revision


async def test_a_watch_does_not_start_if_etcd_was_restored_after_the_load(
    own_etcd: EtcdProcess, tmp_path: Path
) -> None:
    """A backup is restored between the cache's load and its first watch."""
    async with two_histories(own_etcd, tmp_path) as (stack, other, restore):
        for store in (stack, other):
            for number in range(3):
                await store.commits.commit(create(f"key-{number}"))
        loaded = await stack.store.range("")
        for number in range(5):
            await other.commits.commit(create(f"more-{number}"))
        restore()
        stack.store.cluster_id = other.store.cluster_id

        with pytest.raises(Expired):
            await anext(stack.store.events(loaded.revision))

        again = await stack.store.range("")
        await other.commits.commit(create("last"))
        events = stack.store.events(again.revision)
        assert (await anext(events))[1][0].key == "last"
        await events.aclose()


async def test_a_watch_does_not_resume_if_etcd_was_restored(own_etcd: EtcdProcess, tmp_path: Path) -> None:
    """Neither the revision nor the cluster ID reveals the restore.

    The restored etcd has a later revision and the same cluster ID, as it may have after `etcdctl snapshot restore`.
    """
    async with two_histories(own_etcd, tmp_path) as (stack, other, restore):
        seen = await stack.commits.commit(create("key"))
        events = stack.store.events(seen.revision - 1)
        assert (await anext(events))[0] == seen.revision
        await events.aclose()
        for number in range(5):
            await other.commits.commit(create(f"key-{number}", value="x"))
        restore()

        stack.store.cluster_id = other.store.cluster_id
        with pytest.raises(Expired):
            await anext(stack.store.events(seen.revision))


async def test_past_events_are_not_read_from_a_restored_etcd(own_etcd: EtcdProcess, tmp_path: Path) -> None:
    """A watch resumes before the cache has detected that a backup was restored."""
    async with two_histories(own_etcd, tmp_path) as (stack, other, restore):
        seen = await stack.commits.commit(create("key"))
        events = stack.store.events(seen.revision - 1)
        assert (await anext(events))[0] == seen.revision
        await events.aclose()
        for number in range(5):
            await other.commits.commit(create(f"key-{number}", value="x"))
        restore()

        stack.store.cluster_id = other.store.cluster_id
        with pytest.raises(Expired):
            await anext(stack.store.history(seen.revision - 1, seen.revision))


@pytest.mark.parametrize("rounds_in_snapshot", [0, 2, 3], ids=["no key", "an older revision", "the same revision"])
async def test_compaction_does_not_report_a_restore_again(
    own_etcd: EtcdProcess, tmp_path: Path, rounds_in_snapshot: int
) -> None:
    async with two_histories(own_etcd, tmp_path) as (stack, other, restore):
        compactor = Compaction(stack.store, stack.commits.commit)
        in_snapshot = Compaction(other.store, other.commits.commit)
        for _ in range(3):
            await compactor.compact_if_due()
        for _ in range(rounds_in_snapshot):
            await in_snapshot.compact_if_due()
        restore()
        await other.store.current_revision()
        stack.store.cluster_id = other.store.cluster_id
        restored_at = await stack.store.current_revision()
        relists: list[bool] = []
        stack.store.restores.on_restore = lambda: relists.append(True)

        for _ in range(3):
            await compactor.compact_if_due()

        assert not relists
        with pytest.raises(Expired):
            await other.store.range("", revision=restored_at)


@pytest.mark.parametrize("source", ["watch", "load"])
async def test_a_restore_that_only_loses_a_deletion_is_noticed(own_etcd: EtcdProcess, source: str) -> None:
    """Like a Meter's deletion, this one changes no ledger."""
    async with etcd_stack(own_etcd.endpoint) as stack:
        store = stack.store
        created = await stack.commits.commit(create("key"))
        await store.range("")
        backup = await asyncio.to_thread(Backup, own_etcd)
        deleted = await stack.commits.commit(deleting("key", created.revision))
        assert deleted.revision == created.revision + 1
        if source == "load":
            await store.range("")
        else:
            async with aclosing(store.events(created.revision)) as events:
                await anext(events)
        assert await store.confirm_history()
        store.restores.on_restore = Mock()

        await asyncio.to_thread(backup.restore)
        assert await store.write_progress_key() == deleted.revision

        assert not await store.confirm_history()
        store.restores.on_restore.assert_called_once()


async def test_a_load_vouches_for_a_deletion_that_only_overwrote_an_uncached_key(own_etcd: EtcdProcess) -> None:
    """A load sees neither of the two keys. Unrelated transactions can share a Txn in this way."""
    day = f"{UNCACHED}days/one"
    async with etcd_stack(own_etcd.endpoint) as stack:
        store = stack.store
        created = await stack.commits.commit(create("key", day))
        backup = await asyncio.to_thread(Backup, own_etcd)
        guards = dict.fromkeys(("key", day), created.revision)
        await stack.commits.commit(Transaction(guards, [Delete("key"), Put(day, body())]))
        loaded = await store.range("", end_before=UNCACHED)
        assert await store.confirm_history()

        await asyncio.to_thread(backup.restore)
        while await store.write_progress_key() <= loaded.revision:
            pass

        assert not await store.confirm_history()
        with pytest.raises(Expired):
            await anext(store.events(loaded.revision))


async def bump_epoch(store: EtcdStore) -> None:
    await Epoch(store, "server").bump(timeout_seconds=60)


async def become_leader(store: EtcdStore) -> None:
    leases = EtcdLeases(store)
    await leases.take("leader", await leases.grant(3600), b"{}")


@pytest.mark.parametrize("write", [bump_epoch, become_leader])
async def test_repeating_the_last_write_does_not_hide_a_restore(
    own_etcd: EtcdProcess, write: Callable[[EtcdStore], Awaitable[None]]
) -> None:
    """Servers write these keys whenever etcd comes back, so both histories can have one at the same revision."""
    async with etcd_stack(own_etcd.endpoint) as stack:
        store = stack.store
        backup = await asyncio.to_thread(Backup, own_etcd)
        await write(store)
        loaded = await store.range("")
        assert await store.confirm_history()

        await asyncio.to_thread(backup.restore)
        await write(store)

        assert await store.current_revision() == loaded.revision
        assert not await store.confirm_history()


async def test_compaction_neither_hides_a_restore_nor_looks_like_one(own_etcd: EtcdProcess, tmp_path: Path) -> None:
    async with two_histories(own_etcd, tmp_path) as (stack, other, restore):
        for history in (stack, other):
            await history.commits.commit(create("key"))
            await history.store.range("")
            await history.store.compact(await history.store.write_progress_key())
        assert await stack.store.confirm_history()

        restore()

        assert not await stack.store.confirm_history()
