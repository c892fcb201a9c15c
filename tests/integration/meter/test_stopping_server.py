"""The webhook's writes of claims, while the server behind kube-apiserver stops."""

import asyncio
import time
from collections.abc import AsyncIterator
from typing import Any

import pytest

from apis.meta.values import Object
from quotaapi.kube.api_client import KubeClient
from quotaapi.kube.errors import KubeUnavailable, error_of
from quotaapi.kube.kube_api import KubeResponse
from quotaapi.meter.claims.claim_format import parse_claim
from quotaapi.meter.cluster.context import MeterContext
from quotaapi.meter.inventory.cache import Inventory
from quotaapi.meter.settings import MeterSettings
from quotaapi.meter.webhook.handler import Webhook
from tests.helpers.objects.builders import a_meter, a_metered_cluster, a_pod

pytestmark = pytest.mark.slow


class Stopping:
    """A client whose next requests meet `faults`: `away` before the server has them, or `lost` afterwards."""

    def __init__(self, client: KubeClient) -> None:
        self._client = client
        self.faults: list[str] = []

    async def request(self, *what: Any, **how: Any) -> KubeResponse:
        fault = self.faults.pop(0) if self.faults else ""
        if fault == "away":
            raise error_of(KubeResponse(503, {"message": "service unavailable"}))
        if fault == "lost":
            await self._client.request(*what, on_line=lambda _line: None)
            raise KubeUnavailable("connection reset", response_lost=True)
        return await self._client.request(*what, **how)


@pytest.fixture
async def client(server) -> AsyncIterator[Stopping]:
    connected = await KubeClient.connect(server.data_dir / "admin.kubeconfig", time.monotonic)
    yield Stopping(connected)
    await connected.close()


async def review(metered, client: Any, namespace: str) -> Object:
    """Returns the webhook's response to the create of a pod."""
    meter = (await metered.api.create(a_meter("pods"))).body
    callbacks: Any = dict.fromkeys(("relabelled", "limits_changed", "shoot_changed"))
    context = MeterContext(client, client, MeterSettings("east"), **callbacks)
    context.membership.informer.put((await metered.api.create(a_metered_cluster())).body)
    pod = a_pod("web", namespace)
    pod["metadata"]["uid"] = "1"
    request = {"operation": "CREATE", "resource": {"version": "v1", "resource": "pods"}}
    webhook = Webhook(context, {"pods": Inventory(meter, context)})
    async with asyncio.TaskGroup() as tasks:
        sending = tasks.create_task(context.review_batcher.run())
        response = await webhook.respond(request | {"object": pod})
        sending.cancel()
    return response


@pytest.mark.parametrize("faults", ["away away away", "lost", "lost away away"])
async def test_a_write_is_sent_again_and_recorded_once(metered, client, faults: str) -> None:
    team = await metered.namespace({"pods": "1"})
    client.faults = faults.split()

    response = await review(metered, client, team)

    assert response["allowed"], response
    [claim] = await metered.api.items("QuotaClaim", team)
    assert len(parse_claim(claim).state.requests) == 1
    assert await metered.used(team) == {"pods": "1"}


async def test_an_outage_stays_a_503(metered, client) -> None:
    team = await metered.namespace({"pods": "1"})
    client.faults = ["away"] * 100

    response = await review(metered, client, team)

    assert response["status"]["code"] == 503
    assert "service unavailable" in response["status"]["message"]
