"""Requests of all kinds, so that every metric of a server moves."""

import asyncio

import aiohttp

from tests.helpers.clients.api import Api
from tests.helpers.clients.burst import burst
from tests.helpers.objects.builders import a_binding, a_profile, a_quota, a_shoot
from tests.helpers.server.process import GROUP_PATH

TOTAL = "total"
EACH = "each"
LIMIT = 60


async def prepare(api: Api) -> None:
    """`total` is used up by LIMIT shoots, `each` is then near its limit."""
    total = a_quota(name=TOTAL, metrics={"shoots": str(LIMIT)})
    total["spec"]["budget"] = {"metrics": {"shoots": "1M"}}
    await api.have(
        a_profile(),
        total,
        a_quota(name=EACH, scope="project", metrics={"shoots": str(LIMIT + 10)}),
        a_binding(quotas=[TOTAL, EACH]),
    )
    await burst([api], [a_shoot(name=f"kept-{n}") for n in range(LIMIT - 5)])


async def work(session: aiohttp.ClientSession, number: int) -> None:
    """Leaves no shoot behind but those that fill the quota."""
    api = Api(session)
    names = [f"round-{number}-{n}" for n in range(20)]
    await burst([api], [a_shoot(name=name) for name in names], clients=20)
    for _ in range(5):
        await api.items("Shoot")
        await api.items("Shoot", "garden-dev")
        await api.get("Quota", "garden-trial", TOTAL)
    quota = (await api.get("Quota", "garden-trial", TOTAL)).body
    await api.update(quota)
    await api.patch("Quota", "garden-trial", TOTAL, {"metadata": {"labels": {"n": str(number)}}})
    for method, body in (("GET", None), ("POST", a_quota(name="late"))):
        late = {"timeout": "1ns", "dryRun": "All"}
        answer = await api.request(method, "namespaces/garden-trial/quotas", body, params=late)
        assert answer.status == 504
    await asyncio.gather(*(api.delete("Shoot", "garden-dev", name) for name in names))


async def watch(session: aiohttp.ClientSession) -> None:
    async with session.get(f"{GROUP_PATH}/shoots?watch=1") as response:
        async for _ in response.content.iter_any():
            pass
