"""Runs a meter inside the test process, so that the test can trigger eviction rounds and control the clocks.

The quota server is real, but the cluster is the fake kube-apiserver. `ClusterConnection` adds the two
features that the fake lacks: access reviews and evictions. `tests/node/test_eviction.py` tests those on a
real cluster.
"""

import asyncio
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import aclosing
from datetime import timedelta
from typing import Any, cast

from apis.meta.values import Object
from quotaapi.kube.api_client import KubeClient
from quotaapi.kube.errors import KubeUnavailable, error_of
from quotaapi.kube.keys import Key
from quotaapi.kube.kube_api import KubeResponse
from quotaapi.meter.eviction.evictor import Evictor
from quotaapi.meter.installation.configuration import CONFIGURATIONS, NAME
from quotaapi.meter.service import MeterService
from quotaapi.meter.settings import MeterSettings
from tests.helpers.fakes.clock import Clock
from tests.helpers.server.set_clock import SetClock
from tests.helpers.waiting import until

SWITCH_PATH = f"{CONFIGURATIONS}/{NAME}"
STEP_SECONDS = 100
"""The simulated time between two eviction rounds in `run_for`."""


class Connection:
    """Wraps a Kubernetes client so that the test can inject faults.

    Requests fail while `is_down` is true, and watches deliver no events while `watches_flow` is cleared.
    `before` maps a path fragment to an action, which runs once before the next request whose path contains
    that fragment. `paths` records the path of every request. If `report_rows` is set, usage reports come in pages
    of that size.
    """

    def __init__(self, client: KubeClient) -> None:
        self._client = client
        self.server = client.server
        self.is_down = False
        self.watches_flow = asyncio.Event()
        self.watches_flow.set()
        self.before: dict[str, Callable[[], Awaitable[object]]] = {}
        self.paths: list[str] = []
        self.report_rows = 0

    async def request(self, method: str, path: str, body: Any = None, **options: Any) -> KubeResponse:
        self.paths.append(path)
        for part in [part for part in self.before if part in path]:
            await self.before.pop(part)()
        if self.is_down:
            raise KubeUnavailable("the test has cut the connection")
        if self.report_rows and path.endswith("/usage"):
            options["query"] = {**options.get("query", {}), "limit": str(self.report_rows)}
        return await self._answer(method, path, body, **options)

    async def _answer(self, method: str, path: str, body: Any, **options: Any) -> KubeResponse:
        return await self._client.request(method, path, body, **options)

    async def watch(self, path: str, **options: Any) -> AsyncIterator[Object]:
        async with aclosing(self._client.watch(path, **options)) as events:
            async for event in events:
                await self.watches_flow.wait()
                yield event


class ClusterConnection(Connection):
    """Records pod evictions and deletions instead of sending them, so a pod exists until the test removes it.

    `denied` lists the resources that the meter has no permission for. `refusals` maps the last segment of a
    path to an error response. `refusal_seconds` simulates the delay of that response: nothing really waits,
    but a request with a shorter timeout fails without seeing it.
    """

    def __init__(self, client: KubeClient) -> None:
        super().__init__(client)
        self.denied: set[str] = set()
        self.refusals: dict[str, KubeResponse] = {}
        self.refusal_seconds = 0
        self.evicted: dict[str, Object] = {}
        self.deleted: dict[str, Object] = {}

    async def _answer(self, method: str, path: str, body: Any, **options: Any) -> KubeResponse:
        *_, parent, last = path.split("/")
        if last in self.refusals:
            if self.refusal_seconds > options.get("timeout_seconds", self._client.timeout_seconds):
                raise KubeUnavailable("no response in time", response_lost=True)
            raise error_of(self.refusals[last])
        if path == "/apis":
            return KubeResponse(200, {"groups": []})
        if last == "selfsubjectaccessreviews":
            asked = body["spec"]["resourceAttributes"]
            is_allowed = asked.get("subresource", asked["resource"]) not in self.denied
            return KubeResponse(201, {"status": {"allowed": is_allowed}})
        if last == "eviction":
            assert parent not in self.evicted, "the pod was evicted twice"
            self.evicted[parent] = body["deleteOptions"]
        elif (method, parent) == ("DELETE", "pods"):
            self.deleted[last] = body
        else:
            return await super()._answer(method, path, body, **options)
        return KubeResponse(200, {})


class EvictingMeter:
    """One replica of the meter. Its wall clock is `skew_seconds` ahead of the server's `clock`."""

    def __init__(self, cluster: KubeClient, server: KubeClient, clock: SetClock) -> None:
        self.cluster = ClusterConnection(cluster)
        self.server = Connection(server)
        self.clock = clock
        self.skew_seconds = 0
        self.monotonic = Clock()
        settings = MeterSettings(
            "test", unix_time=lambda: clock.now.timestamp() + self.skew_seconds, has_remote_server=True
        )
        clients = cast("tuple[KubeClient, KubeClient]", (self.cluster, self.server))
        self.service = MeterService(*clients, settings)
        self.restart()

    def restart(self, suspend: Callable[[Object, str], Awaitable[bool]] | None = None) -> None:
        """Simulates a restart, in which the meter forgets all eviction notices. `suspend` is for its Evictor."""
        service = self.service
        self._evictor = Evictor(service.context, service.inventories, SWITCH_PATH, self.monotonic, suspend)

    async def until_cached(self, namespace: str, *names: str, meter: str = "pods") -> None:
        """Waits until the meter has cached the named objects and at least one quota that evicts pods."""

        def is_cached() -> bool:
            inventory = self.service.inventories.get(meter)
            if inventory is None or inventory.fault or not self.service.context.evicting_quotas():
                return False
            keys = [Key(namespace, name) for name in names]
            return all(key in inventory.objects.values and inventory.is_selected(key) for key in keys)

        await until(is_cached)

    def pass_time(self, seconds: float) -> None:
        """Advances all clocks without running an eviction round."""
        self.monotonic.now += seconds
        self.clock.set(self.clock.now + timedelta(seconds=seconds))

    async def run_for(self, seconds: float) -> None:
        """Runs eviction rounds until `seconds` of simulated time have passed.

        One round runs now, and another every `STEP_SECONDS`.
        """
        await self._evictor.run_round()
        while seconds > 0:
            step = min(seconds, STEP_SECONDS)
            seconds -= step
            self.pass_time(step)
            await self._evictor.run_round()
