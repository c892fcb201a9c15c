"""Early compaction, and the steps that make a full etcd accept writes again."""

import asyncio
from collections.abc import AsyncIterator, Iterable, Iterator
from contextlib import suppress
from pathlib import Path

import pytest
import requests

from apis.meta.storage.transaction import NoSpace
from storage.etcd import wire
from storage.etcd.compaction import KEPT_SECONDS, EarlyCompaction, postpone_compaction
from storage.etcd.space_recovery import MAX_FILE_SHARE, SILENCE_SECONDS, SpaceRecovery
from storage.etcd.store import EtcdStore
from storage.interface import Expired
from tests.helpers.etcd.fixtures import EACH_BINARY
from tests.helpers.etcd.process import BINARIES, EtcdProcess
from tests.helpers.etcd.stacks import etcd_stack
from tests.helpers.fakes.clock import Clock
from tests.helpers.network.ports import reserved_port
from tests.helpers.waiting import until

pytestmark = pytest.mark.integration

LIMIT_BYTES = 4 << 20
VALUE = b"x" * 8_000
"""Free pages count toward the limit. With values of this size, they take up to 5% of it, and with 30 KB, 11%."""
ONE_KEY = ["key"] * 1000


@pytest.fixture(params=EACH_BINARY)
def etcd(request: pytest.FixtureRequest, tmp_path: Path) -> Iterator[EtcdProcess]:
    # etcd only notices its size when it flushes a batch, so large batches would overshoot a limit this small.
    arguments = (f"--quota-backend-bytes={LIMIT_BYTES}", "--backend-batch-limit=2")
    process = EtcdProcess(tmp_path, binary=BINARIES[request.param], arguments=arguments)
    try:
        process.start()
        yield process
    finally:
        process.stop()


@pytest.fixture
async def store(etcd: EtcdProcess) -> AsyncIterator[EtcdStore]:
    async with etcd_stack(etcd.endpoint) as stack:
        stack.store.alarms.limit_bytes = LIMIT_BYTES
        yield stack.store


async def fill(store: EtcdStore, keys: Iterable[str]) -> None:
    with suppress(NoSpace):
        for key in keys:
            await store.put(key, VALUE)
    await store.alarms.check()
    assert store.alarms.full


async def fill_to(store: EtcdStore, share: float) -> None:
    while store.alarms.used_bytes <= share * LIMIT_BYTES:
        await store.put("key", VALUE)
        await store.alarms.check()


async def file_share(store: EtcdStore) -> float:
    return wire.number(await store.client.read("/maintenance/status", b"{}"), "dbSize") / LIMIT_BYTES


async def is_kept(store: EtcdStore, revision: int) -> bool:
    try:
        await store.check_not_compacted(revision)
    except Expired:
        return False
    return True


async def recover(store: EtcdStore, recovery: SpaceRecovery) -> None:
    async def has_space() -> bool:
        await recovery.step()
        return not store.alarms.full

    await until(has_space)
    await store.put("key", VALUE)


def defragmentations(etcd: EtcdProcess) -> int:
    with requests.Session() as session:
        session.trust_env = False
        words = session.get(f"{etcd.endpoint}/metrics", timeout=10).text.split()
    return int(words[words.index("etcd_disk_backend_defrag_duration_seconds_count") + 1])


async def test_early_compaction_starts_at_half_keeps_two_minutes_and_writes_nothing(store: EtcdStore) -> None:
    clock = Clock()
    early = EarlyCompaction(store, monotonic=clock)
    await fill_to(store, 0.4)
    await early.compact_if_due()
    clock.now += KEPT_SECONDS
    await early.compact_if_due()
    old = await store.current_revision()
    await fill_to(store, 0.55)
    newest = await store.current_revision()
    clock.now += KEPT_SECONDS - 1
    await early.compact_if_due()
    assert await is_kept(store, 1)

    clock.now += 1
    await early.compact_if_due()

    assert (await is_kept(store, old - 1), await is_kept(store, old)) == (False, True)
    assert await store.current_revision() == newest


async def test_an_export_postpones_early_compaction_unless_etcd_is_nearly_full(store: EtcdStore) -> None:
    clock = Clock()
    early = EarlyCompaction(store, monotonic=clock)
    kept = []
    for share in (0.55, 0.6, 0.82):
        await fill_to(store, share)
        await postpone_compaction(store)
        clock.now += KEPT_SECONDS
        await early.compact_if_due()
        kept.append(await is_kept(store, 1))

    assert kept == [True, True, False]


async def test_history_is_only_given_up_after_the_alarm(store: EtcdStore, etcd: EtcdProcess) -> None:
    recovery = SpaceRecovery(store)
    while await file_share(store) <= MAX_FILE_SHARE:
        await store.put("key", VALUE)
    store.alarms.raised()  # This replica hasn't noticed that another one has cleared the alarm.
    await recovery.step()
    assert await is_kept(store, 1)

    await fill(store, ONE_KEY)
    await recover(store, recovery)

    assert defragmentations(etcd) == 1


async def test_live_data_is_never_defragmented_and_a_higher_limit_clears_the_alarm(
    store: EtcdStore, etcd: EtcdProcess
) -> None:
    recovery = SpaceRecovery(store)
    await fill(store, map(str, range(1000)))

    for _ in range(12):
        await recovery.step()

    assert (recovery.full_of_live_data, store.alarms.full, defragmentations(etcd)) == (True, True, 0)
    etcd.kill()
    etcd.arguments += (f"--quota-backend-bytes={2 * LIMIT_BYTES}",)
    await asyncio.to_thread(etcd.start)
    await recover(store, recovery)
    assert (recovery.full_of_live_data, defragmentations(etcd)) == (False, 0)


async def test_a_silent_member_counts_as_busy_at_first_and_as_down_later(etcd: EtcdProcess) -> None:
    clock = Clock()
    async with etcd_stack(etcd.endpoint, f"http://127.0.0.1:{reserved_port(etcd)}") as stack:
        recovery = SpaceRecovery(stack.store, monotonic=clock)
        await fill(stack.store, ONE_KEY)
        for _ in range(5):
            await recovery.step()
        assert defragmentations(etcd) == 0

        clock.now += SILENCE_SECONDS
        await recover(stack.store, recovery)


async def test_the_alarm_about_corrupt_data_is_never_cleared(store: EtcdStore) -> None:
    member = (await store.client.read("/maintenance/status", b"{}"))["header"]["member_id"]
    for name in ("NOSPACE", "CORRUPT"):
        activation = {"action": "ACTIVATE", "memberID": member, "alarm": name}
        await store.client.call("/maintenance/alarm", wire.encode(activation))

    await SpaceRecovery(store).step()

    active = await store.client.read("/maintenance/alarm", wire.encode({"action": "GET"}))
    assert [alarm["alarm"] for alarm in active.get("alarms", ())] == ["CORRUPT"]
