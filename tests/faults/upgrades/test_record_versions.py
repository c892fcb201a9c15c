"""Stored records name their format, so a server never misreads or overwrites the records of a newer release.

This matters when an older replica runs next to a newer one, and after a downgrade.
"""

import asyncio
import base64
from pathlib import Path

import pytest

from tests.faults.load import Load, create_quotas
from tests.helpers.clients.api import Api
from tests.helpers.etcd.filling import call
from tests.helpers.etcd.inspection import assert_exact, running_etcd
from tests.helpers.objects.builders import a_binding, a_profile, a_quota, a_shoot
from tests.helpers.server.process import ServerProcess
from tests.helpers.waiting import until

pytestmark = pytest.mark.integration

QUOTA = "/registry/garden.sapcloud.io/quotas/garden-trial/quota"


def b64(text: str) -> str:
    return base64.b64encode(text.encode()).decode()


async def stored(etcd_url: str, key: str) -> str:
    found = await call(etcd_url, "kv/range", {"key": b64(key)})
    return base64.b64decode(found["kvs"][0]["value"]).decode()


async def put(etcd_url: str, key: str, value: str) -> None:
    await call(etcd_url, "kv/put", {"key": b64(key), "value": b64(value)})


@pytest.mark.slow
async def test_a_record_in_a_newer_format_is_neither_misread_nor_overwritten(tmp_path: Path) -> None:
    with (
        running_etcd(tmp_path / "etcd") as etcd,
        ServerProcess(tmp_path / "server", etcd_servers=etcd.endpoint) as server,
    ):
        async with server.client() as session:
            api = Api(session)
            await api.have(a_profile(), a_quota(), a_binding(quotas=["quota"]))
            await api.have(a_shoot(name="old"))
            known = await stored(etcd.endpoint, QUOTA)
            newer = known.replace('{"v":6,', '{"v":7,', 1)
            await put(etcd.endpoint, QUOTA, newer)

            # A ledger that cannot be read cannot be charged.
            refused = await _until_refused(api)
            assert refused == 503
            for request in (
                api.request("GET", "quotas"),
                api.request("GET", "quotas?watch=true"),
                api.get("Quota", "garden-trial", "quota"),
                api.delete("Shoot", "garden-dev", "old"),
                api.delete("Quota", "garden-trial", "quota"),
                api.patch("Quota", "garden-trial", "quota", {"spec": {"metrics": {}}}),
            ):
                answer = await request
                assert answer.status == 503, answer
                assert "in a format that this version of the server cannot read" in answer.message
            await until(lambda: "is stepping down" in server.log())
            assert await stored(etcd.endpoint, QUOTA) == newer
            assert not server.is_ready()
            assert "Traceback" not in server.log()
            assert "is stored in format 7, which this server does not know" in server.log()

            # The record gets its old format back. Everything works again, and all balances are exact.
            await put(etcd.endpoint, QUOTA, known)
            await asyncio.to_thread(server.wait_ready)
            async with asyncio.timeout(20):
                while (await api.create(a_shoot(name="new"))).status != 201:
                    await asyncio.sleep(0.2)  # polls another process
            assert await api.used("garden-trial", "quota") == {"cpu": "4"}


async def _until_refused(api: Api) -> int:
    async with asyncio.timeout(20):
        while True:
            answer = await api.create(a_shoot(name="never"), dry_run=True)
            if answer.status != 201:
                return answer.status
            await asyncio.sleep(0.05)  # polls another process


@pytest.mark.slow
async def test_a_server_does_not_become_ready_with_records_that_it_cannot_read(tmp_path: Path) -> None:
    with running_etcd(tmp_path / "etcd") as etcd:
        await put(etcd.endpoint, QUOTA, '{"v":7,"p":"000","t":"0000000000000000"}\n{}')
        server = ServerProcess(tmp_path / "server", etcd_servers=etcd.endpoint)
        server.launch()
        try:
            await until(lambda: "stored in format 7" in server.log())
            assert not await asyncio.to_thread(server.is_ready)
        finally:
            server.stop()


@pytest.mark.slow
async def test_no_response_is_wrong_during_a_rolling_restart(tmp_path: Path) -> None:
    """Under load, each old replica gets SIGTERM while a new one is serving."""
    with running_etcd(tmp_path / "etcd") as etcd:
        with (
            ServerProcess(tmp_path / "one", etcd_servers=etcd.endpoint) as one,
            ServerProcess(tmp_path / "two", etcd_servers=etcd.endpoint) as two,
        ):
            async with one.client() as first, two.client() as second:
                for session in (first, second):
                    session._retry_connection = False
                await create_quotas(Api(first))
                load = Load([Api(first), Api(second)], seed=5)
                async with load.running():
                    for server in (one, two):
                        await load.some_answers(60)
                        await asyncio.to_thread(server.stop)
                        await load.some_answers(30)
                        await asyncio.to_thread(server.start)
                    await load.some_answers(30)
                for session in (first, second):
                    problems = load.checker.reconcile(await Api(session).items("Shoot"))
                    assert not problems, problems[:10]
        assert_exact(etcd.endpoint)
