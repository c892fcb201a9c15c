"""Simulates the meters of many clusters in one process.

They list and watch with the meter's own client and informers. Their heartbeats and status updates are imitated.
"""

import asyncio
import time
from collections import Counter
from collections.abc import Callable
from http import HTTPStatus
from itertools import count
from typing import Any

import aiohttp

from admission.meter_pricing.limited_metrics import parse_quota
from hack.bench.servers import BenchError
from hack.bench.workloads import API_VERSION, Object
from quotaapi.kube.api_client import KubeClient
from quotaapi.kube.informer import Informer, RestoreSafeInformer, without_managed_fields
from quotaapi.meter.api_resources import CLAIMS, CLUSTERS, QUOTAS, ApiResource
from quotaapi.meter.claims.batches import Batcher
from quotaapi.meter.claims.cache import ClaimCache
from quotaapi.meter.claims.claim_format import Claim
from quotaapi.meter.claims.client import ClaimStore
from quotaapi.meter.cluster.context import reduced_meter
from quotaapi.meter.settings import MeterSettings

API = f"/apis/{API_VERSION}"
METERS = ("persistentvolumeclaims", "pods", "resourceclaims.resource.k8s.io", "services")
"""The chart's built-in Meters."""

RETRIED = (HTTPStatus.TOO_MANY_REQUESTS, HTTPStatus.SERVICE_UNAVAILABLE, HTTPStatus.GATEWAY_TIMEOUT)
_LIST_SECONDS = 300
_HEARTBEAT_SECONDS = 15
_STATUS_SECONDS = 60
READY = {
    "type": "Ready",
    "status": "True",
    "reason": "Charged",
    "message": "all existing objects have been counted",
    "lastTransitionTime": "2026-01-01T00:00:00Z",
}


class Members:
    """Sends the requests of one replica of the meter in each cluster.

    `retries` counts the responses that were retried, by status. `relists` counts the lists of claims after the first.
    """

    def __init__(self, session: aiohttp.ClientSession, client: KubeClient) -> None:
        self._session = session
        self._client = client
        self._claims: list[Informer[Claim]] = []
        self._lists = 0
        self.retries: Counter[int] = Counter()

    @property
    def relists(self) -> int:
        return self._lists - len(self._claims)

    @property
    def known_claims(self) -> int:
        return sum(len(informer.values) for informer in self._claims)

    async def join(self, cluster: str, tasks: asyncio.TaskGroup) -> list[asyncio.Task[None]]:
        """Lists what a meter lists when it starts, and returns the tasks that continue until they are cancelled."""
        only_specs = {"specChangesOnly": "true"}
        batcher = Batcher(self._client, CLAIMS.path())
        claims = [self._claim_informer(cluster, meter, batcher, self._count_list) for meter in METERS]
        self._claims += claims
        informers: list[Informer[Any]] = [
            RestoreSafeInformer(self._client, f"{API}/meters", reduced_meter, watch_query=only_specs),
            RestoreSafeInformer(self._client, QUOTAS.path(), parse_quota, watch_query=only_specs),
            RestoreSafeInformer(
                self._client, CLUSTERS.path(), without_managed_fields, selector=f"metadata.name={cluster}"
            ),
            *claims,
        ]
        started = [tasks.create_task(work) for work in (self._report(cluster), self._beat(cluster), batcher.run())]
        started += (tasks.create_task(informer.run()) for informer in informers)
        for informer in informers:
            await _until_listed(informer)
        return started

    async def list_claims(self, cluster: str) -> None:
        """Lists the claims of a cluster's pods, as its meter does after a restart."""
        informer = self._claim_informer(cluster, "pods", Batcher(self._client, CLAIMS.path()), lambda: None)
        async with asyncio.TaskGroup() as tasks:
            running = tasks.create_task(informer.run())
            await _until_listed(informer)
            running.cancel()

    async def request(self, method: str, path: str, body: Object | None = None) -> Object:
        """Sends a request, and retries it as a meter would. Raises BenchError for other failures."""
        while True:
            async with self._session.request(method, f"{API}/{path}", json=body) as response:
                if response.ok:
                    return dict(await response.json())
                if response.status not in RETRIED:
                    raise BenchError(f"{method} {path}: {await response.text()}")
            self.retries[response.status] += 1
            await asyncio.sleep(1)

    def _claim_informer(
        self, cluster: str, meter: str, batcher: Batcher, listed: Callable[[], None]
    ) -> Informer[Claim]:
        plural, _, group = meter.partition(".")
        store = ClaimStore(batcher, MeterSettings(cluster), ApiResource(group, "v1", plural), None, is_member=True)

        def verified() -> None:
            if informer.is_watching:
                listed()

        informer: Informer[Claim] = ClaimCache(self._client, store, lambda _key, _before: None, verified).informer
        return informer

    def _count_list(self) -> None:
        self._lists += 1

    async def _beat(self, cluster: str) -> None:
        while True:
            due = time.monotonic() + _HEARTBEAT_SECONDS
            await self.request("PUT", f"meteredclusters/{cluster}/heartbeat", {"meters": METERS})
            await asyncio.sleep(due - time.monotonic())

    async def _report(self, cluster: str) -> None:
        """Reports other counts every minute, as the meter of a busy cluster does."""
        path = f"meteredclusters/{cluster}"
        stored = await self.request("GET", path)
        for objects in count():
            entry = {"observedGeneration": 1, "conditions": [READY], "sendsHeartbeats": True, "objects": objects}
            status = {"clusterUID": cluster, "meters": [{"name": meter, **entry} for meter in METERS]}
            stored = await self.request("PUT", f"{path}/status", stored | {"status": status})
            await asyncio.sleep(_STATUS_SECONDS)


async def _until_listed(informer: Informer[Any]) -> None:
    try:
        await asyncio.wait_for(informer.synced.wait(), _LIST_SECONDS)
    except TimeoutError as error:
        raise BenchError(informer.fault) from error
