"""The record of refusals on a real etcd, written by two replicas at once."""

import asyncio
from pathlib import Path

from tests.helpers.clients.api import Api
from tests.helpers.etcd.inspection import assert_exact
from tests.helpers.objects.builders import a_binding, a_claim, a_quota
from tests.helpers.server.process import ServerProcess
from tests.helpers.waiting import until

REQUESTS = 60


async def test_two_replicas_count_every_request_once_and_store_the_last_at_shutdown(
    own_etcd_url: str, tmp_path: Path
) -> None:
    async def refuse(api: Api, number: int) -> None:
        answer = await api.create(a_claim(f"claim-{number}", {"cpu": "21"}))
        assert answer.status == 403

    async def recorded(api: Api) -> int:
        answer = await api.request("GET", "refusals")
        return sum(item["count"] for item in answer.body["items"])

    with ServerProcess(tmp_path / "one", etcd_servers=own_etcd_url) as one:
        async with one.client() as session:
            first = Api(session)
            await first.have(a_quota(metrics={"cpu": "20"}), a_binding(quotas=["quota"]))
            with ServerProcess(tmp_path / "two", etcd_servers=own_etcd_url) as two:
                async with two.client() as other_session:
                    apis = (first, Api(other_session))
                    await asyncio.gather(*(refuse(apis[n % 2], n) for n in range(REQUESTS)))

            async def has_all() -> bool:
                return await recorded(first) >= REQUESTS

            await until(has_all)
            assert await recorded(first) == REQUESTS

    assert_exact(own_etcd_url, "--history")
