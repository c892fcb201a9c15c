"""The meter's service in this process, where tests play kube-apiserver's calls, stop watches and move clocks."""

import asyncio
import time
from collections import Counter
from collections.abc import AsyncGenerator, AsyncIterator, Mapping
from contextlib import AsyncExitStack, aclosing
from datetime import UTC, datetime
from typing import Any
from uuid import uuid4

import pytest

from apis.garden.v1beta1.metering.meter_status import ready_condition
from apis.garden.v1beta1.metering.meteredcluster import entries_of
from apis.group import GROUP
from quotaapi.kube.api_client import KubeClient
from quotaapi.kube.errors import KubeUnavailable
from quotaapi.kube.kube_api import KubeResponse
from quotaapi.meter.service import MeterService
from quotaapi.meter.settings import MeterSettings
from tests.helpers.kubernetes.cluster import Object, RealCluster
from tests.helpers.kubernetes.metering import Team
from tests.helpers.objects.builders import a_metered_cluster, a_pod, a_quota
from tests.helpers.waiting import until

pytestmark = [pytest.mark.e2e, pytest.mark.timeout(600)]

API = f"/apis/{GROUP}/v1beta1"
NO_CPU = {"cpu": "0"}
WIDGETS = "example.com/widgets"


class Link:
    """A client whose watches can be stopped, and whose requests can fail. `reads` counts them by object name."""

    def __init__(self, client: KubeClient) -> None:
        self._client = client
        self.flowing = asyncio.Event()
        self.flowing.set()
        self.is_cut = False
        self.reads = Counter[str]()

    async def request(self, *what: Any, **how: Any) -> KubeResponse:
        selector = (how.get("query") or {}).get("fieldSelector", "")
        self.reads[selector.removeprefix("metadata.name=")] += 1
        if self.is_cut:
            raise KubeUnavailable("the link is cut")
        return await self._client.request(*what, **how)

    async def watch(self, *what: Any, **how: Any) -> AsyncGenerator[Mapping[str, Any]]:
        async with aclosing(self._client.watch(*what, **how)) as events:
            async for event in events:
                await self.flowing.wait()
                yield event

    async def until_read(self, name: str, times: int) -> None:
        goal = self.reads[name] + times
        await until(lambda: self.reads[name] >= goal)


class Bench:
    """Starts services, and reads the cluster without blocking them."""

    def __init__(self, cluster: RealCluster, client: KubeClient, stack: AsyncExitStack) -> None:
        self._cluster = cluster
        self._client = client
        self._stack = stack

    async def start(self, **settings: Any) -> tuple[MeterService, Link]:
        """Returns a service that has listed all that exists, and its link to the cluster."""
        link: Any = Link(self._client)
        name = settings.setdefault("cluster", uuid4().hex)
        await self.apply(a_metered_cluster(name))
        service = MeterService(link, self._client, MeterSettings(**settings))
        task = asyncio.ensure_future(service.run())
        self._stack.push_async_callback(asyncio.wait, [task])
        self._stack.callback(task.cancel)

        async def is_watching() -> bool:
            meters = (await self.get(f"{API}/meters"))["items"]
            own = entries_of(await self.get(f"{API}/meteredclusters/{name}"))
            reasons = [ready_condition(entry)["reason"] for entry in own]
            return len(own) == len(meters) and {*reasons} <= {"WebhookNotInForce", "Charged"}

        await until(is_watching)
        return service, link

    async def get(self, path: str) -> Object:
        found: Object = (await self._client.request("GET", path)).body
        return found

    async def apply(self, *objects: Object) -> None:
        await asyncio.to_thread(self._cluster.apply, *objects)

    async def kubectl(self, *arguments: str) -> None:
        await asyncio.to_thread(self._cluster.kubectl, *arguments)

    async def claims(self, namespace: str) -> list[Object]:
        return list((await self.get(f"{API}/namespaces/{namespace}/quotaclaims"))["items"])

    async def charged(self, namespace: str, metric: str) -> list[str]:
        """Returns what each claim of a namespace that has the metric is charged."""
        found = (claim["status"].get("charged", {}) for claim in await self.claims(namespace))
        return [amounts[metric] for amounts in found if metric in amounts]

    async def until_charged(self, namespace: str, metric: str, amounts: list[str]) -> None:
        async def is_charged() -> bool:
            return await self.charged(namespace, metric) == amounts

        await until(is_charged)


@pytest.fixture
async def bench(cluster, metering) -> AsyncIterator[Bench]:
    """Its services end before `metering` cleans up."""
    async with AsyncExitStack() as stack:
        client = await KubeClient.connect(cluster.admin, time.monotonic)
        stack.push_async_callback(client.close)
        yield Bench(cluster, client, stack)


@pytest.fixture
def team(cluster, metering) -> Team:
    team: Team = metering.team({"pods": "2", "requests.cpu": "4"}, namespaces=2)
    cluster.apply(team.meter())
    return team


async def ask(service: MeterService, obj: Object, old: Object | None = None, **fields: object) -> str:
    """Sends a request whose object is never stored. Returns the refusal message, or an empty string."""
    obj = {**obj, "metadata": {"uid": str(uuid4()), **obj["metadata"]}}
    request = {
        "uid": "call",
        "operation": "UPDATE" if old else "CREATE",
        "resource": {"group": "", "version": "v1", "resource": f"{obj['kind'].lower()}s"},
        "object": obj,
        "oldObject": old,
        **fields,
    }
    response = (await service.review({"request": request}))["response"]
    return "" if response["allowed"] else str(response["status"]["message"])


async def test_failed_creates_reserve_quota_once_for_each_name_and_in_bounded_number(team, bench) -> None:
    first, second = team.namespaces
    service, _ = await bench.start(reservation_seconds=3600, max_pending=1)

    assert {*await asyncio.gather(*(ask(service, a_pod("web", first, NO_CPU)) for _ in range(10)))} == {""}
    assert await ask(service, a_pod("web", second, NO_CPU)) == ""
    assert await bench.charged(first, "pods") == ["1"]

    async def is_refused(pod: Object, why: str) -> bool:
        return why in await ask(service, pod, dryRun=True)

    await until(lambda: is_refused(a_pod("db", first, NO_CPU), "exceeded quota: too many pending creates: 1 pods"))
    large = a_pod("web", first, {"cpu": "3"})
    assert await ask(service, large) == ""
    await until(lambda: is_refused(a_pod("web", second, {"cpu": "4"}), "would fit without the quota that is reserved"))
    assert "would fit without" not in await ask(service, a_pod("web", second, {"cpu": "5"}))
    assert 'has no namespace "elsewhere"' in await ask(service, a_pod("web", "elsewhere", NO_CPU))


async def test_a_reservation_ends_only_while_the_cluster_answers(team, bench) -> None:
    namespace = team.namespaces[0]
    service, link = await bench.start(reservation_seconds=0.1)

    link.is_cut = True
    assert await ask(service, a_pod("web", namespace, NO_CPU)) == ""
    await link.until_read("web", 3)
    assert await bench.charged(namespace, "pods") == ["1"]

    link.is_cut = False
    await bench.until_charged(namespace, "pods", [])


async def test_a_claim_that_is_seen_only_after_its_object_has_gone_needs_no_reservation(team, bench) -> None:
    namespace = team.namespaces[0]
    service, _ = await bench.start(reservation_seconds=3600)
    await bench.apply(a_pod("brief", namespace, NO_CPU))
    pod = await bench.get(f"/api/v1/namespaces/{namespace}/pods/brief")
    await bench.until_charged(namespace, "pods", ["1"])
    await bench.kubectl("delete", "pod/brief", "-n", namespace)
    await bench.until_charged(namespace, "pods", [])
    await bench.apply(a_pod("later", namespace, NO_CPU))
    await bench.until_charged(namespace, "pods", ["1"])

    # To the replica, a late admission looks like a watch of claims that lags.
    assert await ask(service, pod) == ""

    await bench.until_charged(namespace, "pods", ["1"])


async def test_a_replica_whose_watches_lag_lowers_nothing(team, bench) -> None:
    labelled, late = team.namespaces
    await bench.kubectl("label", "namespace", late, "team-")
    await bench.apply(a_pod("old", late, NO_CPU))
    _, lagging = await bench.start(cluster="east", reservation_seconds=0.1)
    lagging.flowing.clear()
    await bench.apply(a_pod("new", labelled, NO_CPU))
    await bench.kubectl("label", "namespace", late, f"team={team.name}")

    await bench.start(cluster="east", reservation_seconds=0.1)
    for namespace in team.namespaces:
        await bench.until_charged(namespace, "pods", ["1"])
    before = [await bench.claims(namespace) for namespace in team.namespaces]
    await asyncio.gather(lagging.until_read("new", 2), lagging.until_read("old", 2))

    assert [await bench.claims(namespace) for namespace in team.namespaces] == before


async def test_a_pod_stops_counting_after_its_grace_period_by_the_clusters_clock(team, bench) -> None:
    namespace = team.namespaces[0]
    pod = a_pod("stuck", namespace, NO_CPU)
    pod["spec"]["nodeName"] = "lost"
    pod["metadata"]["finalizers"] = ["example.com/stay"]
    delete = ("delete", "pod/stuck", "-n", namespace, "--wait=false")
    await bench.start(cluster="right")
    _, ahead = await bench.start(cluster="ahead", unix_time=lambda: datetime.now(UTC).timestamp() + 86400)
    await bench.apply(pod)
    await bench.until_charged(namespace, "pods", ["1", "1"])

    await bench.kubectl(*delete, "--grace-period=3600")
    await ahead.until_read("stuck", 2)
    assert await bench.charged(namespace, "pods") == ["1", "1"]

    await bench.kubectl(*delete, "--grace-period=1")
    await bench.until_charged(namespace, "pods", [])
    assert await bench.charged(namespace, "count/pods") == ["1", "1"]
    await bench.kubectl("patch", "pod/stuck", "-n", namespace, "-p", '{"metadata":{"finalizers":null}}')


async def test_only_an_update_that_costs_more_is_recorded(team, bench) -> None:
    namespace = team.namespaces[0]
    await bench.apply(a_pod("web", namespace, {"cpu": "2"}))
    service, _ = await bench.start(reservation_seconds=3600)
    await bench.until_charged(namespace, "requests.cpu", ["2"])
    old = await bench.get(f"/api/v1/namespaces/{namespace}/pods/web")
    before = await bench.claims(namespace)

    async def resize(cpu: str) -> str:
        new = old | {"spec": a_pod("web", namespace, {"cpu": cpu})["spec"]}
        return await ask(service, new, old, subResource="resize")

    assert await resize("1") == ""
    assert await bench.claims(namespace) == before
    assert "requested: requests.cpu=3, used: requests.cpu=2" in await resize("5")
    assert await resize("4") == ""
    assert await bench.charged(namespace, "requests.cpu") == ["4"]

    await bench.kubectl("label", "pod/web", "-n", namespace, "another=version")
    await bench.until_charged(namespace, "requests.cpu", ["2"])


async def test_a_dynamic_name_is_charged_only_while_a_quota_names_it(team, bench) -> None:
    namespace = team.namespaces[0]
    metric = f"requests.{WIDGETS}-{team.name}"
    pod = a_pod("web", namespace, NO_CPU)
    pod["spec"]["containers"][0]["resources"] = {"limits": {f"{WIDGETS}-{team.name}": "3"}}
    await bench.apply(pod)
    await bench.start()
    await bench.until_charged(namespace, "pods", ["1"])
    assert await bench.charged(namespace, metric) == []

    selects = {"team": team.name}
    await bench.apply(
        a_quota(name="widgets", namespace=namespace, scope="shared", metrics={metric: "1"}, selects=selects)
    )
    await bench.until_charged(namespace, metric, ["3"])

    await bench.kubectl("delete", f"quotas.{GROUP}", "widgets", "-n", namespace)
    await bench.until_charged(namespace, metric, [])
