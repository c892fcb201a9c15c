"""A running pod whose budget is spent, and helpers for the tests of its eviction."""

from collections.abc import Awaitable, Callable
from dataclasses import dataclass
from datetime import datetime
from typing import cast

from prometheus_client import REGISTRY

from apis.garden.v1beta1.wire.quota import RawAnyQuota
from apis.meta.types.times import format_rfc3339
from quotaapi.console.plugin.session import Session
from quotaapi.console.readers.evictions import read_evictions
from quotaapi.kube.keys import Key
from tests.helpers.clients.api import Api, Object
from tests.helpers.meter.evicting_meter import EvictingMeter
from tests.helpers.meter.metered_cluster import MeteredCluster
from tests.helpers.objects.builders import a_pod, a_request
from tests.helpers.waiting import until

CPU = "requests.cpu"
GRACE = 300
MERGE = {"Content-Type": "application/merge-patch+json"}


@dataclass
class Scene:
    """A namespace with the running pod `web`. Its budget of 10 CPU hours a day was spent at noon, which is now."""

    metered: MeteredCluster
    meter: EvictingMeter
    session: Session
    team: str

    @property
    def api(self) -> Api:
        return self.metered.api

    @property
    def evicted(self) -> set[str]:
        return set(self.meter.cluster.evicted)

    async def add_pod(self, name: str, requests: Object, *, runs: bool = True, **spec: object) -> str:
        """Creates a pod, and returns its uid."""
        pod = a_pod(name, self.team, requests)
        pod["spec"] |= spec
        pod["status"] = {"startTime": format_rfc3339(self.meter.clock.now)} if runs else {}
        path = f"/api/v1/namespaces/{self.team}/pods"
        return str((await self.metered.kube.request("POST", path, pod)).body["metadata"]["uid"])

    async def change_quota(self, **spec: object) -> None:
        answer = await self.api.patch("Quota", self.team, "quota", {"spec": spec})
        assert answer.status == 200, answer

    async def change_meter(self, **spec: object) -> None:
        answer = await self.api.request("PATCH", "meters/pods", {"spec": spec}, headers=MERGE)
        assert answer.status == 200, answer

    async def charge_to(self, target: str) -> None:
        """Charges the namespace to another one, and waits until the meter has moved the claim of `web`."""
        await self.metered.charge_to(self.team, target)
        claims = self.meter.service.inventories["pods"].claims
        await until(lambda: [claim.namespace for claim in claims.of(Key(self.team, "web"))] == [target])

    async def events(self, reason: str) -> list[str]:
        """Returns the name of the pod of each Event with this reason."""
        listed = await self.metered.kube.request("GET", f"/api/v1/namespaces/{self.team}/events")
        events = [event for event in listed.body["items"] if event["reason"] == reason]
        return sorted(event["involvedObject"]["name"] for event in events)

    async def shown(self, kind: str = "Quota") -> list[tuple[str, datetime]]:
        """Returns the evictions that the plugin and the web UI show."""
        found = await read_evictions(self.session, cast("list[RawAnyQuota]", await self.api.items(kind, self.team)))
        return [(eviction.pod, eviction.time) for eviction in found.pods]

    async def until_claim(self, condition: Callable[[Object], object]) -> None:
        """Waits until the meter's copy of the claim of `web` satisfies a condition."""
        claims = self.meter.service.inventories["pods"].claims
        key = Key(self.team, "web")

        def is_met() -> object:
            claim = claims.values.get(key)
            return claim and condition({"running": claim.state.running, "shown": claim.eviction})

        await until(is_met)

    async def assert_spared(self, seconds: float = 2 * GRACE) -> None:
        await self.meter.run_for(seconds)
        assert self.evicted == set(), self.evicted

    async def assert_evicted_after_full_notice(self, seconds: float = GRACE) -> None:
        await self.assert_spared(seconds - 1)
        await self.meter.run_for(1)
        assert self.evicted == {"web"}, self.evicted


def gauge(name: str) -> float | None:
    return REGISTRY.get_sample_value(f"quotaapi_meter_{name}")


async def grant(scene: Scene) -> None:
    """Gives the team 5 more CPU hours, which last until 12:30."""
    request = a_request(namespace=scene.team, budget={CPU: "5"})
    request["spec"]["quotaRef"]["namespace"] = scene.team
    await scene.api.have(request)
    path = f"namespaces/{scene.team}/quotarequests/request/approval"
    answer = await scene.api.request("PATCH", path, {"decision": "Grant"})
    assert answer.status == 200, answer


Relief = Callable[[Scene], Awaitable[None]]
"""Changes a scene so that its pod should no longer be evicted."""


async def replace_pod(scene: Scene) -> None:
    await scene.metered.delete_pod("web", scene.team)
    await scene.add_pod("web", {"cpu": "1m"})
