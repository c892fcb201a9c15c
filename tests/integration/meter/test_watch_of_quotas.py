"""The server does not send a meter the changes of a quota's balance."""

import asyncio

import pytest
from prometheus_client.parser import text_string_to_metric_families

from tests.helpers.meter.metered_cluster import MeteredCluster
from tests.helpers.server.process import ServerProcess
from tests.helpers.waiting import until


async def quota_events_sent(server: ServerProcess) -> float:
    response = await asyncio.to_thread(server.request, "GET", "/metrics")
    return sum(
        sample.value
        for family in text_string_to_metric_families(response.text)
        for sample in family.samples
        if sample.name == "apiserver_watch_events_total" and sample.labels["resource"] == "quotas"
    )


@pytest.mark.slow
async def test_a_meter_gets_new_quotas_but_not_their_balances(metered: MeteredCluster, server: ServerProcess) -> None:
    team = await metered.namespace({"pods": "10"})
    await metered.start_meter()
    await metered.enforce()
    before = await quota_events_sent(server)

    for number in range(5):
        assert (await metered.create_pod(f"pod-{number}", team)).status == 201
    await metered.namespace({"pods": "1"})

    async def has_sent_any() -> bool:
        return await quota_events_sent(server) > before

    await until(has_sent_any)
    assert await quota_events_sent(server) == before + 1
