"""Compaction, a full disk, and restored backups of etcd."""

import asyncio
import base64
import shutil
import tempfile
from collections.abc import Callable
from pathlib import Path

import aiohttp

from apis.garden.storage_keys import IDLE_SPENDING, NAMESPACE_LEDGERS
from apis.meta.storage.keys import INTERNAL, UNCACHED
from tests.faults.load import Load
from tests.faults.rig import Bounds, one_etcd, rig
from tests.helpers.etcd.filling import call, compact
from tests.helpers.etcd.process import EtcdProcess
from tests.helpers.etcd.snapshots import restore_snapshot, save_snapshot
from tests.helpers.waiting import until

SMALL_BACKEND_BYTES = 2 << 20

Step = Callable[[EtcdProcess, Path], None]


async def history_is_compacted(bounds: Bounds) -> None:
    """etcd is repeatedly compacted to its newest revision. No request may depend on older ones."""
    async with one_etcd() as etcd, rig(etcd.endpoint, bounds, replicas=2) as running:  # noqa: SIM117 -- the load within
        async with running.load() as load:
            for _ in range(bounds.rounds * 5):
                await load.some_answers(20)
                await compact(etcd.endpoint)


async def disk_is_full(bounds: Bounds) -> None:
    """etcd becomes read-only. Writes work again once there is space and the alarm is cleared."""
    async with (
        one_etcd(arguments=(f"--quota-backend-bytes={SMALL_BACKEND_BYTES}",)) as etcd,
        rig(etcd.endpoint, bounds, replicas=2) as running,
        running.load() as load,
    ):
        for _ in range(bounds.rounds):
            await _fill(etcd.endpoint)
            await _until_refused(load)
            reads = [await api.request("GET", "quotas") for api in running.apis]
            assert {answer.status for answer in reads} == {200}
            await _free_space(etcd.endpoint)
            await load.some_answers(60)


async def _until_refused(load: Load) -> None:
    await until(lambda: load.checker.counts.get("create 507"))
    await asyncio.sleep(1)


async def _fill(etcd_url: str) -> None:
    """Write under another tenant's key until etcd is full."""
    async with aiohttp.ClientSession() as session:
        for _ in range(200):
            body = {"key": "Z2FyYmFnZQ==", "value": "eHh4" * 30_000}
            async with session.post(f"{etcd_url}/v3/kv/put", json=body) as answer:
                if answer.status != 200:
                    assert "space exceeded" in await answer.text()
                    return
    raise AssertionError("etcd does not become full")


async def _free_space(etcd_url: str) -> None:
    await call(etcd_url, "kv/deleterange", {"key": "Z2FyYmFnZQ=="})
    await compact(etcd_url)
    await call(etcd_url, "maintenance/defragment", {})
    await call(etcd_url, "maintenance/alarm", {"action": "DEACTIVATE", "alarm": "NOSPACE", "memberID": "0"})
    alarms = await call(etcd_url, "maintenance/alarm", {"action": "GET"})
    for alarm in alarms.get("alarms", ()):
        await call(etcd_url, "maintenance/alarm", {"action": "DEACTIVATE", **alarm})


async def keys(etcd_url: str) -> list[str]:
    """The keys of all objects and ledgers, without the spending and the books that outlast them."""
    found = await call(
        etcd_url, "kv/range", {"key": _base64("/registry/"), "range_end": _base64("/registry0"), "keys_only": True}
    )
    names = [base64.b64decode(stored["key"]).decode() for stored in found.get("kvs", ())]
    prefixes = (INTERNAL, IDLE_SPENDING, NAMESPACE_LEDGERS, UNCACHED)
    others = tuple(f"/registry/{prefix}" for prefix in prefixes)
    return [name for name in names if not name.startswith(others)]


def _base64(text: str) -> str:
    return base64.b64encode(text.encode()).decode()


async def backup_is_restored(bounds: Bounds) -> None:
    """A backup is restored with `etcdctl snapshot restore` while replicas and clients are running.

    This makes etcd's revision decrease.
    """
    await _restored(bounds, save_snapshot, restore_snapshot)


async def data_are_put_back(bounds: Bounds) -> None:
    """A copy of etcd's data directory is restored. The cluster ID stays the same, but revisions decrease."""
    await _restored(bounds, _save_by_copying, _restore_by_copying)


async def _restored(bounds: Bounds, save: Step, restore: Step) -> None:
    """Responses from before the restore no longer count. All later ones must be right."""
    with tempfile.TemporaryDirectory(prefix="faults-backup-") as text:
        async with one_etcd() as etcd, rig(etcd.endpoint, bounds, replicas=2) as running:
            for number in range(bounds.rounds):
                backup = Path(text, str(number))
                async with running.unchecked_load() as before:
                    await before.some_answers(60)
                    await asyncio.to_thread(save, etcd, backup)
                    await before.some_answers(100)
                    await asyncio.to_thread(restore, etcd, backup)
                    # Immediately, because replicas may not have noticed the restore yet.
                    async with running.load() as load:
                        load.checker.conflicts = True
                        await load.some_answers(100)
                        before.stop()


def _save_by_copying(etcd: EtcdProcess, backup: Path) -> None:
    etcd.kill()
    shutil.copytree(etcd.data_directory, backup)
    etcd.start()


def _restore_by_copying(etcd: EtcdProcess, backup: Path) -> None:
    etcd.kill()
    shutil.rmtree(etcd.data_directory)
    shutil.copytree(backup, etcd.data_directory)
    etcd.start()
