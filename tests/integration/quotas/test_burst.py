"""1,000 creates by 50 concurrent clients, with a quota for 700."""

import asyncio
import re

from tests.helpers.clients.api import Api
from tests.helpers.clients.burst import CLIENTS, CREATES, LIMIT, burst, split
from tests.helpers.etcd.inspection import assert_exact, counters
from tests.helpers.objects.builders import a_binding, a_profile, a_quota, a_shoot
from tests.helpers.server.process import ServerProcess, paused


def failed_compares(server: ServerProcess) -> str:
    page = server.request("GET", "/metrics").text
    (line,) = re.findall(r"^quotaapi_etcd_failed_compares_total .*", page, re.MULTILINE)
    return str(line)


async def test_a_burst_is_admitted_exactly_and_no_compare_fails(api: Api, etcd_url: str, server: ServerProcess) -> None:
    await api.have(
        a_profile(),
        a_quota(name="burst", metrics={"shoots": str(LIMIT), "cpu": "10k"}),
        a_binding(name="burst", quotas=["burst"]),
    )
    before = counters(etcd_url)
    failed = failed_compares(server)

    answers = await burst([api], (a_shoot(name=f"burst-{n}", binding="burst") for n in range(CREATES)), CLIENTS)

    created, refused, unknown = split(answers)
    assert (len(created), len(refused), len(unknown)) == (LIMIT, CREATES - LIMIT, 0)
    assert len(await api.items("Shoot", "garden-dev")) == LIMIT
    assert await api.used("garden-trial", "burst") == {"shoots": "700", "cpu": "1400"}
    assert assert_exact(etcd_url, "--from-revision", str(before.revision))["shoots"] == LIMIT
    assert failed_compares(server) == failed


async def test_creates_that_arrive_together_take_few_transactions(
    api: Api, etcd_url: str, server: ServerProcess
) -> None:
    """Each wave waits for a paused server. Otherwise, the batches would depend on how much CPU the clients get."""
    await api.have(a_profile(), a_quota(name="waves", metrics={"cpu": "10k"}), a_binding(quotas=["waves"]))
    await asyncio.gather(*(api.items("Shoot", "garden-dev") for _ in range(CLIENTS)))  # This opens the connections.
    before = counters(etcd_url)

    for first in range(0, LIMIT, CLIENTS):
        with paused(server.pid):
            wave = asyncio.gather(*(api.create(a_shoot(f"wave-{first + n}")) for n in range(CLIENTS)))
            for _ in range(CLIENTS):
                await asyncio.sleep(0)  # Sending on an open connection takes a few rounds of the event loop.
        assert {answer.status for answer in await wave} == {201}

    assert (counters(etcd_url) - before).proposals < 60
