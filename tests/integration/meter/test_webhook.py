"""How the webhook answers requests to /scale, and requests that arrive while a Meter changes or the server is down.

The webhook runs in the test's process without a controller, so no reservation is ever released.
"""

import asyncio
from collections.abc import AsyncIterator, Coroutine
from contextlib import AsyncExitStack
from functools import partial
from typing import Any, cast

import pytest

from apis.meta.values import Object
from quotaapi.cli.meter.preflight import connect
from quotaapi.kube.api_client import KubeClient
from quotaapi.kube.keys import Key
from quotaapi.meter.cluster.context import MeterContext, reduced_meter
from quotaapi.meter.inventory.cache import Inventory
from quotaapi.meter.settings import MeterSettings
from quotaapi.meter.webhook.handler import Webhook
from tests.helpers.facts import mentions
from tests.helpers.fakes.kube_apiserver import RESOURCES, FakeKubeApiserver, Served
from tests.helpers.meter.evicting_meter import Connection
from tests.helpers.meter.metered_cluster import MeteredCluster
from tests.helpers.objects.builders import a_core, a_meter, a_metered_cluster, a_pod
from tests.helpers.server.process import ServerProcess
from tests.helpers.waiting import until

CPU = "requests.cpu"
MAX_PENDING = 2


class Replica:
    """A replica of the meter, and a namespace whose quota has five CPUs."""

    def __init__(self, metered: MeteredCluster, team: str, cluster: KubeClient, server: KubeClient) -> None:
        self.metered = metered
        self.team = team
        self.server = Connection(server)
        self.tasks: list[asyncio.Task[None]] = []
        self._inventories: dict[str, Inventory] = {}
        self._context = MeterContext(
            cluster,
            cast("KubeClient", self.server),
            MeterSettings("east", max_pending=MAX_PENDING),
            relabelled=lambda _namespace: None,
            limits_changed=lambda: None,
            shoot_changed=lambda: None,
        )
        self._context.membership.informer.put(a_metered_cluster())
        self._webhook = Webhook(self._context, self._inventories)
        self._start(self._context.review_batcher.run())
        for informer in self._context.informers:
            self._start(informer.run())

    def _start(self, work: Coroutine[Any, Any, None]) -> None:
        self.tasks.append(asyncio.ensure_future(work))

    async def enforce(self, name: str = "pods", **spec: object) -> Inventory:
        answer = await self.metered.api.create(a_meter(name, **spec))
        assert answer.status == 201, answer
        await until(lambda: self._context.labels(self.team) and self._context.limited)
        inventory = self._inventories[name] = Inventory(reduced_meter(answer.body), self._context)
        self._start(inventory.run())
        await until(lambda: inventory.objects.is_watching and inventory.claims.informer.synced.is_set())
        return inventory

    async def review(self, name: str = "web", cpu: str = "1", **fields: object) -> Object:
        """Returns the response to the creation of a pod. `fields` replace those of the request."""
        pod = a_pod(name, self.team, {"cpu": cpu})
        pod["metadata"]["uid"] = name
        request = {"resource": {"version": "v1", "resource": "pods"}, "operation": "CREATE", "object": pod}
        return await self._webhook.respond(request | fields)

    async def review_scale(self, group: str, replicas: int, name: str = "pool") -> Object:
        scale = {"metadata": {"name": name, "namespace": self.team}, "spec": {}}
        return await self.review(
            resource={"group": group, "version": "v1", "resource": "pools"},
            operation="UPDATE",
            subResource="scale",
            oldObject=scale,
            object=scale | {"spec": {"replicas": replicas} if replicas else {}},
        )


def code_of(response: Object) -> int:
    return 200 if response["allowed"] else int(response["status"]["code"])


@pytest.fixture
async def replica(metered: MeteredCluster, fake: FakeKubeApiserver, server: ServerProcess) -> AsyncIterator[Replica]:
    team = await metered.namespace({CPU: "5"})
    await metered.api.have(a_metered_cluster())
    async with AsyncExitStack() as stack:
        cluster = await connect(stack, fake.kubeconfig)
        replica = Replica(metered, team, cluster, await connect(stack, server.data_dir / "admin.kubeconfig"))
        yield replica
        for task in replica.tasks:
            task.cancel()
        await asyncio.wait(replica.tasks)


@pytest.mark.parametrize(("group", "path"), [("apps", ".spec.replicas"), ("example.com", ".spec.workers.size")])
async def test_scaling_is_priced_like_an_update(
    replica: Replica, monkeypatch: pytest.MonkeyPatch, group: str, path: str
) -> None:
    post = partial(replica.metered.kube.request, "POST")
    definitions = Served("apiextensions.k8s.io/v1", "CustomResourceDefinition", namespaced=False)
    monkeypatch.setitem(RESOURCES, "customresourcedefinitions", definitions)
    monkeypatch.setitem(RESOURCES, "pools", Served(f"{group}/v1", "Pool"))
    versions = [{"name": "v1beta1"}, {"name": "v1", "subresources": {"scale": {"specReplicasPath": path}}}]
    definition = {"metadata": {"name": "pools.example.com"}, "spec": {"versions": versions}}
    await post(f"/apis/{definitions.api_version}/customresourcedefinitions", definition)
    pool = {"metadata": {"name": "pool"}, "spec": {"cpusEach": 2, "replicas": 0, "workers": {"size": 0}}}
    await post(f"/apis/{group}/v1/namespaces/{replica.team}/pools", pool)
    charge = {"metrics": f"{{'{CPU}': object{path} * object.spec.cpusEach}}"}
    inventory = await replica.enforce(f"pools.{group}", charges=[charge])
    await until(lambda: inventory.dispatcher.knows_backlog(Key(replica.team, "pool")))
    inventory.dispatcher.end_backlog(Key(replica.team, "pool"))

    assert code_of(await replica.review_scale(group, 0)) == 200
    assert mentions((await replica.review_scale(group, 3))["status"]["message"], f"{CPU}=6")
    assert code_of(await replica.review_scale(group, 1, name="deleted")) == 403
    assert await replica.metered.used(replica.team) == {CPU: "0"}
    assert code_of(await replica.review_scale(group, 2)) == 200
    assert await replica.metered.used(replica.team) == {CPU: "4"}


@pytest.mark.parametrize(
    ("spec", "code"), [({}, 503), ({"failurePolicy": "Ignore"}, 200), ({"action": "Warn"}, 200), (None, 200)], ids=str
)
async def test_a_replica_follows_the_failure_policy_of_a_meter_that_it_has_not_seen(
    replica: Replica, spec: Object | None, code: int
) -> None:
    if spec is not None:
        await replica.metered.api.have(a_meter(**spec))

    assert code_of(await replica.review()) == code


async def test_kube_apiserver_decides_if_an_unknown_meter_cannot_be_read(replica: Replica) -> None:
    replica.server.is_down = True

    with pytest.raises(ValueError, match="Meter pods"):
        await replica.review()


async def test_kube_apiserver_decides_if_a_claim_that_loses_its_owner_cannot_be_checked(replica: Replica) -> None:
    await replica.metered.api.have(a_meter("persistentvolumeclaims"))
    claim = a_core("PersistentVolumeClaim", "data-db-0", replica.team)
    owner = {"apiVersion": "apps/v1", "kind": "StatefulSet", "name": "db", "uid": "1", "controller": True}
    owned = claim | {"metadata": claim["metadata"] | {"ownerReferences": [owner]}}
    resource = {"version": "v1", "resource": "persistentvolumeclaims"}
    update = partial(replica.review, resource=resource, operation="UPDATE", oldObject=owned)

    assert code_of(await update(object=owned)) == 503
    with pytest.raises(ValueError, match="Meter persistentvolumeclaims"):
        await update(object=claim)


async def test_an_object_in_another_version_is_refused_until_the_replica_catches_up(replica: Replica) -> None:
    await replica.enforce()

    assert code_of(await replica.review(resource={"version": "v2", "resource": "pods"})) == 503


async def test_deletions_and_excluded_namespaces_need_no_server(replica: Replica) -> None:
    await replica.enforce()
    replica.server.is_down = True

    assert await replica.review(operation="DELETE") == {"allowed": True}
    assert await replica.review(object=a_pod("dns", "kube-system", {"cpu": "1"})) == {"allowed": True}


async def test_the_policy_ignore_admits_only_what_cannot_be_checked(replica: Replica) -> None:
    await replica.enforce(failurePolicy="Ignore")
    assert code_of(await replica.review(cpu="6")) == 403

    replica.server.is_down = True
    response = await replica.review(cpu="6")

    assert response["allowed"]
    assert mentions(response["warnings"][0], "failurePolicy", "Ignore")


async def test_the_limit_on_pending_creates_refuses_new_pods_but_allows_retries(replica: Replica) -> None:
    inventory = await replica.enforce()
    keys = {Key(replica.team, f"web-{number}") for number in range(MAX_PENDING)}
    for key in keys:
        assert code_of(await replica.review(key.name)) == 200
    await until(lambda: keys <= inventory.claims.values.keys())

    assert mentions((await replica.review("another"))["status"]["message"], "pending", MAX_PENDING)
    assert code_of(await replica.review("web-0")) == 200


async def test_a_request_is_refused_while_existing_pods_have_not_been_charged(replica: Replica) -> None:
    await replica.metered.create_pod("old", replica.team)
    await replica.enforce()

    assert mentions((await replica.review())["status"]["message"], "usage unknown")
