"""The meter renews its certificate and token while kube-apiserver calls it. It runs in this process, for its clock."""

import asyncio
import time
from contextlib import AsyncExitStack
from datetime import UTC, datetime, timedelta

import pytest

from apis.meta.values import Object
from quotaapi.https.pki import LEAF
from quotaapi.https.service_certificate import issue_service_certificate
from quotaapi.kube.api_client import KubeClient
from quotaapi.meter.installation.configuration import NAME, Installation, token_in
from quotaapi.meter.installation.endpoints import Endpoints, Reviewer, ServingCertificate, listening
from quotaapi.meter.installation.reconciler import WebhookReconciler
from quotaapi.meter.service import MeterService
from quotaapi.meter.settings import MeterSettings
from tests.helpers.network.ports import reserved_port
from tests.helpers.objects.builders import a_metered_cluster, a_pod

pytestmark = [pytest.mark.e2e, pytest.mark.timeout(600)]


async def test_certificate_and_token_are_renewed_without_a_failed_request(cluster, metering) -> None:
    team = metering.team({"pods": "1"})
    cluster.apply(a_metered_cluster())
    age = LEAF.lifetime - timedelta(days=1)
    port = reserved_port(cluster)
    url = f"https://127.0.0.1:{port}"
    exempt = frozenset({"kube-system"})
    installation = Installation(NAME, "kube-system", "east", url, exempt=exempt)
    client = await KubeClient.connect(cluster.admin, time.monotonic)
    service = MeterService(client, client, MeterSettings("east"), lambda: reconciler.enqueue())
    certificate = ServingCertificate(issue_service_certificate(["other"], datetime.now(UTC)))
    reconciler: WebhookReconciler = WebhookReconciler(
        client, installation, service, certificate, lambda: datetime.now(UTC) - age
    )
    endpoints = Endpoints({"review": Reviewer(service.review, reconciler.accepts)}, lambda: "")
    endpoints.draining = True  # so that each review needs a handshake

    async def webhooks() -> list[Object]:
        found = await client.request("GET", installation.configuration_path)
        return list(found.body["webhooks"])

    async def create_pod() -> None:
        (here,) = team.namespaces
        path = f"/api/v1/namespaces/{here}/pods"
        await client.request("POST", path, a_pod("a", here), query={"dryRun": "All"})

    async with AsyncExitStack() as stack:
        stack.push_async_callback(client.close)
        tasks = await stack.enter_async_context(asyncio.TaskGroup())
        for work in (service.run(), reconciler.run()):
            stack.callback(tasks.create_task(work).cancel)
        await stack.enter_async_context(listening(endpoints, ("127.0.0.1", port), certificate))
        await asyncio.to_thread(metering.enforce, team.meter())
        old_certificate = certificate.served
        old_token = token_in(await webhooks())

        age = timedelta()
        reconciler.enqueue()

        while certificate.served == old_certificate:
            await create_pod()
        await create_pod()
        assert token_in(await webhooks()) != old_token
