"""The spending of workloads survives a killed leader, a restart of all servers, and an export."""

import asyncio
from datetime import UTC, datetime, timedelta
from pathlib import Path

import pytest

from quotaapi.__main__ import main
from tests.helpers.clients.api import Api
from tests.helpers.etcd.inspection import assert_exact, running_etcd
from tests.helpers.objects.builders import a_job_claim
from tests.helpers.server.set_clock import SetClock
from tests.helpers.server.timed_installation import read_bill, timed_installation
from tests.helpers.waiting import until

START = datetime(2026, 3, 9, 20, tzinfo=UTC)


async def workloads(api: Api) -> dict[str, str]:
    bill = await read_bill(api, {"groupBy": "workload"})
    return {row["name"]: row["spent"]["cost"] for row in bill["rows"]}


@pytest.mark.slow
async def test_nothing_is_lost_with_the_leader(tmp_path: Path, own_etcd_url: str) -> None:
    clock = SetClock(tmp_path / "clock", START)
    async with timed_installation(tmp_path, own_etcd_url, [clock.program()] * 2, {"lab": {}}) as installation:
        servers = installation.servers
        await until(lambda: any("is the leader" in server.log() for server in servers))
        leader = next(index for index, server in enumerate(servers) if "is the leader" in server.log())
        survivor = installation.apis[1 - leader]
        await installation.apis[leader].have(a_job_claim("serve", "1"), a_job_claim("train", "10"))
        assert await workloads(survivor) == {}
        clock.set(START + timedelta(hours=2))
        await installation.apis[leader].delete("QuotaClaim", "lab", "train")

        servers[leader].kill9()
        assert await workloads(survivor) == {"lab/Job/serve": "2", "lab/Job/train": "20"}

        clock.set(START + timedelta(hours=5))
        await survivor.have(a_job_claim("late", "3"))
        assert await asyncio.to_thread(servers[1 - leader].stop) == 0
        clock.set(START + timedelta(hours=7))
        await installation.restart([servers[leader]])
        expected = {"lab/Job/late": "6", "lab/Job/serve": "7", "lab/Job/train": "20"}
        assert await workloads(installation.apis[leader]) == expected
    assert_exact(own_etcd_url, "--history")

    file = str(tmp_path / "export.jsonl")
    with running_etcd(tmp_path / "other-etcd") as other:
        for command, url in (("export", own_etcd_url), ("import", other.endpoint)):
            assert await asyncio.to_thread(main, [command, file, "--etcd-servers", url]) == 0
        with clock.server(tmp_path / "imported", other.endpoint) as server:
            async with server.client() as session:
                assert await workloads(Api(session)) == expected
