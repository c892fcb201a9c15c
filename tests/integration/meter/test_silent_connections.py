"""A meter behind proxies that keep its connections open but silent. tests/e2e repeats this with the real timeouts."""

import pytest

from apis.garden.v1beta1.metering import heartbeat
from quotaapi.kube.api_client import WATCH_GRACE_SECONDS
from quotaapi.kube.informer import PAUSE_SECONDS, WATCH_SECONDS
from quotaapi.kube.kube_api import TIMEOUT_SECONDS
from tests.helpers.network.silence import proxied

pytestmark = pytest.mark.integration


@pytest.mark.slow
async def test_a_deleted_pod_is_released(metered, fake, server, monkeypatch) -> None:
    monkeypatch.setattr("tests.helpers.meter.process.COMMAND", ("-m", "tests.helpers.network.silence"))
    namespace = await metered.namespace({"pods": "1"})
    async with (
        proxied(fake.kubeconfig) as (to_cluster, cluster_config),
        proxied(server.data_dir / "admin.kubeconfig") as (to_hub, hub_config),
    ):
        configs = (f"--kubeconfig={cluster_config}", f"--quota-kubeconfig={hub_config}")
        await metered.start_meter(*configs, "--reservation-timeout=3s")
        await metered.enforce()
        assert (await metered.create_pod("web", namespace)).status == 201
        await metered.until_used(namespace, {"pods": "1"})
        await metered.until_reason("Charged")

        to_cluster.silence()
        to_hub.silence()
        await metered.delete_pod("web", namespace)

        await metered.until_used(namespace, {"pods": "0"})


def test_the_real_timeouts_leave_time_for_a_list_and_a_lost_write_before_a_gap() -> None:
    assert WATCH_SECONDS + WATCH_GRACE_SECONDS + PAUSE_SECONDS + 2 * TIMEOUT_SECONDS < heartbeat.TIMEOUT_SECONDS
