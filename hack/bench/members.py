"""Simulates the meters of many clusters in one process: their watches, heartbeats and status updates."""

import asyncio
import json  # noqa: TID251 -- the benchmarks import nothing of the product
import time
from collections import Counter
from http import HTTPStatus
from itertools import count

import aiohttp

from hack.bench.servers import BenchError
from hack.bench.workloads import API_VERSION, Object

API = f"/apis/{API_VERSION}"
METERS = ("persistentvolumeclaims", "pods", "resourceclaims.resource.k8s.io", "services")
"""The chart's built-in Meters."""

RETRIED = (HTTPStatus.TOO_MANY_REQUESTS, HTTPStatus.SERVICE_UNAVAILABLE, HTTPStatus.GATEWAY_TIMEOUT)
WATCH_SECONDS = 45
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

    `retries` counts the responses that were retried, by status. `events` counts the watch events, by resource.
    """

    def __init__(self, session: aiohttp.ClientSession) -> None:
        self._session = session
        self.retries: Counter[int] = Counter()
        self.events: Counter[str] = Counter()

    async def join(self, cluster: str, tasks: asyncio.TaskGroup) -> list[asyncio.Task[None]]:
        """Lists what a meter lists when it starts, and returns the tasks that continue until they are cancelled."""
        watches = [
            ("meters", {"specChangesOnly": "true"}),
            ("quotas", {"specChangesOnly": "true"}),
            ("meteredclusters", {"fieldSelector": f"metadata.name={cluster}"}),
            *(("quotaclaims", {"fieldSelector": _claims_of(cluster, meter)}) for meter in METERS),
        ]
        started = [tasks.create_task(self._report(cluster)), tasks.create_task(self._beat(cluster))]
        for resource, query in watches:
            listed = await self.request("GET", resource, query={"fieldSelector": query.get("fieldSelector", "")})
            started.append(tasks.create_task(self._watch(resource, query, listed["metadata"]["resourceVersion"])))
        return started

    async def request(self, method: str, path: str, body: Object | None = None, query: Object | None = None) -> Object:
        """Sends a request, and retries it as a meter would. Raises BenchError for other failures."""
        async with await self._open(method, path, body, query) as response:
            return dict(await response.json())

    async def _open(self, method: str, path: str, body: Object | None, query: Object | None) -> aiohttp.ClientResponse:
        while True:
            response = await self._session.request(method, f"{API}/{path}", json=body, params=query)
            if response.ok:
                return response
            text = await response.text()
            if response.status not in RETRIED:
                raise BenchError(f"{method} {path}: {text}")
            self.retries[response.status] += 1
            await asyncio.sleep(1)

    async def _watch(self, resource: str, query: Object, version: str) -> None:
        query = query | {"watch": "true", "allowWatchBookmarks": "true", "timeoutSeconds": WATCH_SECONDS}
        while True:
            async with await self._open("GET", resource, None, query | {"resourceVersion": version}) as response:
                async for line in response.content:
                    event = json.loads(line)
                    if event["type"] == "ERROR":
                        raise BenchError(f"a watch of {resource} failed: {event['object']}")
                    version = event["object"]["metadata"]["resourceVersion"]
                    self.events[resource] += event["type"] != "BOOKMARK"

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


def _claims_of(cluster: str, meter: str) -> str:
    resource, _, group = meter.partition(".")
    return f"spec.objectRef.cluster={cluster},spec.objectRef.group={group},spec.objectRef.resource={resource}"
