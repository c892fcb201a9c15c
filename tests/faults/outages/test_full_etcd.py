"""etcd's database is full: error responses, what still works, and the recovery."""

import asyncio
import os
import shlex
import subprocess
import sys
from collections.abc import AsyncIterator
from contextlib import AsyncExitStack
from itertools import combinations
from pathlib import Path

import aiohttp
import pytest

from storage.etcd import wire
from storage.etcd.releases import find_binary
from tests.helpers.clients.api import Answer, Api, Object
from tests.helpers.documented import example
from tests.helpers.etcd.inspection import assert_exact
from tests.helpers.etcd.process import BINARIES, EtcdProcess
from tests.helpers.etcd.three_members import Member, three_members
from tests.helpers.objects.builders import a_binding, a_claim, a_profile, a_quota, a_shoot, a_worker
from tests.helpers.server.process import ServerProcess
from tests.helpers.waiting import until

QUOTA_BYTES = 4 << 20
WRITES = 60
SECONDS = 30
RECOVERY_SECONDS = 120


@pytest.fixture
async def full_etcd(tmp_path: Path) -> AsyncIterator[EtcdProcess]:
    etcd = EtcdProcess(tmp_path / "etcd", arguments=(f"--quota-backend-bytes={QUOTA_BYTES}",))
    try:
        await asyncio.to_thread(etcd.start)
        yield etcd
    finally:
        etcd.stop()


async def fill(api: Api) -> int:
    """Overwrite one object until a write fails. Returns the status."""
    await api.have(a_quota(name="filler"))
    for number in range(WRITES):
        patch = {"metadata": {"annotations": {"fill": f"{number:02}" * 100_000}}}
        answer = await api.patch("Quota", "garden-trial", "filler", patch)
        if answer.status != 200:
            assert answer.body["reason"] == "InsufficientStorage"
            assert "--quota-backend-bytes" in answer.message
            assert "was not carried out" in answer.message
            assert "retryAfterSeconds" not in answer.body.get("details", {})
            return answer.status
    raise AssertionError("it is not full")


async def scale(api: Api, machines: int) -> Answer:
    workers = [a_worker(maximum=machines)]
    patch = {"spec": {"cloud": {"aws": {"workers": workers}}}}
    return await api.patch("Shoot", "garden-dev", "shoot", patch)


async def text(session: aiohttp.ClientSession, path: str) -> tuple[int, str]:
    async with session.get(path) as answer:
        return answer.status, await answer.text()


def free_space(etcd: EtcdProcess) -> None:
    """Runs the guide's commands for an etcd that the servers don't maintain."""
    path = f"{Path(sys.executable).parent}:{os.environ['PATH']}"
    subprocess.run(
        ["sh", "-ec", example("docs/tasks/etcd.md", "free-space")],
        env={**os.environ, "PATH": path, "ETCDCTL_ENDPOINTS": etcd.endpoint},
        timeout=SECONDS,
        check=True,
    )


async def test_clients_and_operators_are_told_and_reads_go_on(tmp_path: Path, full_etcd: EtcdProcess) -> None:
    with ServerProcess(tmp_path / "server", etcd_servers=full_etcd.endpoint) as server:
        async with server.client() as session:
            api = Api(session)
            shoot = a_shoot()
            await api.have(a_profile(), a_quota(), a_binding(quotas=["quota"]), shoot)

            assert await fill(api) == 507

            refused = [await api.create(a_quota(name="more")), await scale(api, 3)]
            assert [answer.status for answer in refused] == [507, 507]
            assert (await text(session, "/readyz"))[0] == 200
            assert (await text(session, "/healthz/etcd-space"))[0] == 503
            assert "quotaapi_etcd_full 1\n" in (await text(session, "/metrics"))[1]
            assert server.log().count("etcd's database is full: it refuses every write") == 1
            assert "etcdctl alarm disarm" in server.log()

            # Reads, and refusals that only need reads, still work.
            assert (await api.get("Shoot", "garden-dev", "shoot")).status == 200
            assert len(await api.items("Shoot")) == 1
            assert (await api.create(shoot)).status == 409
            huge = a_shoot(name="huge", workers=[a_worker(maximum=1000)])
            assert (await api.create(huge)).status == 403
            assert (await api.create(a_shoot(name="dry"), dry_run=True)).status == 201

            assert "quotaapi_etcd_full_of_live_data" not in (await text(session, "/metrics"))[1]
            await asyncio.to_thread(free_space, full_etcd)

            async def is_well() -> bool:
                return (await text(session, "/healthz/etcd-space"))[0] == 200

            await until(is_well)
            assert "quotaapi_etcd_full 0\n" in (await text(session, "/metrics"))[1]
            assert "etcd accepts writes again" in server.log()
            assert (await scale(api, 3)).status == 200
    assert await asyncio.to_thread(assert_exact, full_etcd.endpoint)


async def until_created(api: Api, obj: Object) -> None:
    async def is_created() -> bool:
        return (await api.create(obj)).status == 201

    await until(is_created, seconds=RECOVERY_SECONDS)


@pytest.mark.slow
async def test_an_embedded_etcd_recovers_by_itself(tmp_path: Path) -> None:
    small_etcd = tmp_path / "small-etcd"
    etcd = shlex.quote(str(find_binary(os.environ).path))
    small_etcd.write_text(f'#!/bin/sh\nexec {etcd} "$@" --quota-backend-bytes={QUOTA_BYTES}\n')
    small_etcd.chmod(0o700)
    with ServerProcess(tmp_path / "data", environment={"QUOTAAPI_ETCD": str(small_etcd)}) as server:
        async with server.client() as session:
            api = Api(session)
            assert await fill(api) == 507

            await until_created(api, a_quota(name="more"))


def defragmentation_times(member: Member) -> list[tuple[str, str]]:
    """Returns when each defragmentation began and ended, according to a member's log."""
    lines = (member.directory / "log").read_text().splitlines()
    entries = [wire.decode(line.encode()) for line in lines if line.startswith("{")]
    began = [entry["ts"] for entry in entries if entry["msg"] == "starting defragment"]
    ended = [entry["ts"] for entry in entries if entry["msg"] == "finished defragment"]
    return list(zip(began, ended, strict=True))


@pytest.mark.slow
@pytest.mark.parametrize("binary", BINARIES)
async def test_two_servers_recover_three_members_one_at_a_time(tmp_path: Path, binary: str) -> None:
    flags = (f"--quota-backend-bytes={QUOTA_BYTES}", "--logger=zap", "--log-level=info")
    async with AsyncExitStack() as ending:
        members = three_members(tmp_path, 1, binary=BINARIES[binary], arguments=flags)
        etcd = await ending.enter_async_context(members)
        apis = []
        for name in ("one", "two"):
            server = ServerProcess(tmp_path / name, etcd_servers=etcd.endpoints, arguments=("--etcd-maintenance",))
            # The members talk to each other through proxies, which need the event loop.
            await asyncio.to_thread(ending.enter_context, server)
            apis.append(Api(await ending.enter_async_context(server.client())))
        await apis[0].have(a_quota(), a_binding(quotas=["quota"]), a_claim("before"))
        await asyncio.to_thread(assert_exact, etcd.endpoints, "--continue")
        assert await fill(apis[0]) == 507
        assert (await apis[1].create(a_claim("refused"))).status == 507

        for number, api in enumerate(apis):
            await until_created(api, a_claim(f"after-{number}"))

        verified = await asyncio.to_thread(assert_exact, etcd.endpoints, "--continue")
        assert (verified["quotaclaims"], verified["uncheckedRevisions"] > 0) == (3, True)
        busy = sorted((*times, member.name) for member in etcd.members for times in defragmentation_times(member))
        assert 0 < len(busy) <= len(apis) * len(etcd.members)
        for (_, ended, first), (began, _, second) in combinations(busy, 2):
            assert first == second or ended <= began, busy
