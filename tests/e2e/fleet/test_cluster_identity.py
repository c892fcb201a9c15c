"""With the shipped roles behind a real kube-apiserver, one cluster can't speak for another or use up its share."""

import asyncio
from collections import Counter
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import AsyncExitStack
from typing import Any
from uuid import uuid4

import pytest

from apis.garden.v1beta1.metering.claim_owners import metered_name
from apis.meta.encoding.codec import encode
from apis.meta.types.quantity import NANOS, nanos_of
from quotaapi.cli.register.roles import cluster_roles
from tests.helpers.clients.api import Api
from tests.helpers.fakes.kube_apiserver import FakeKubeApiserver
from tests.helpers.kubernetes.cluster import Object, RealCluster
from tests.helpers.kubernetes.metering import create_pod, pods_in
from tests.helpers.kubernetes.people import wait_allowed
from tests.helpers.objects.builders import a_binding, a_claim, a_core, a_meter, a_metered_cluster, a_pod, a_shoot
from tests.helpers.server.process import GROUP_PATH

pytestmark = [pytest.mark.e2e, pytest.mark.timeout(600)]

MERGE = {"Content-Type": "application/merge-patch+json"}
SPENDING = {"status": {"running": {"cost": "1M"}}}


def account_of(name: str) -> str:
    return f"system:serviceaccount:quotaapi:identity-{name}"


@pytest.fixture
async def identity(cluster: RealCluster) -> AsyncIterator[Callable[..., Awaitable[Api]]]:
    """Creates a MeteredCluster and its roles, and returns a client with its credential."""
    async with AsyncExitStack() as stack:

        async def create(name: str, **scope: Any) -> Api:
            shoot = scope.get("shoot")
            spec = {"shootRef": {"namespace": shoot[0], "name": shoot[1]}} if shoot else {}
            user = account_of(name)
            objects = [a_metered_cluster(name, **spec), *cluster_roles(name, {"kind": "User", "name": user}, **scope)]
            cluster.apply(*objects)
            stack.callback(
                cluster.kubectl, "delete", "--ignore-not-found", "-f", "-", stdin=b"".join(map(encode, objects))
            )
            config = cluster.kubeconfig(name, cluster.users.client(user))
            namespace = (shoot or scope.get("namespaces", ["default"]))[0]
            wait_allowed(cluster, config, "charge", f"meteredclusters.garden.sapcloud.io/{name}", "-n", namespace)
            return Api(await stack.enter_async_context(cluster.session(user=user, connections=0)))

        yield create


def a_pods_claim(cluster: str, namespace: str, pod: str = "web", **spec: Any) -> Object:
    ref = {"cluster": cluster, "resource": "pods", "namespace": namespace, "name": pod}
    name = metered_name(cluster, "", "pods", namespace, pod)
    return a_claim(name, {"pods": "1"}, namespace=namespace, binding=None, objectRef=ref, **spec)


def path_of(claim: Object) -> str:
    return "namespaces/{namespace}/quotaclaims/{name}".format_map(claim["metadata"])


async def test_wests_credential_changes_only_wests_claims_and_status(metering, identity, api) -> None:
    given, other = metering.team({"pods": "9"}, namespaces=2).namespaces
    east = await identity("east")
    west = await identity("west", namespaces=[given])
    easts = a_pods_claim("east", given)
    wests = a_pods_claim("west", given)
    plain = a_claim(metrics={"pods": "1"}, namespace=given, binding=None)
    left_over = a_pods_claim("west", other)
    for author, claim in ((east, easts), (west, wests), (api, plain), (api, left_over)):
        assert (await author.create(claim)).status == 201
    before = await api.items("QuotaClaim", given)

    async def patch(path: str, body: Object) -> int:
        return int((await west.request("PATCH", path, body, headers=MERGE)).status)

    for claim in (easts, plain):
        assert (await west.request("DELETE", path_of(claim), params={"releaseFinalizer": "true"})).status == 403
        assert await patch(path_of(claim), {"spec": {"metrics": {"pods": "0"}}}) == 403
        assert await patch(path_of(claim), {"spec": {"objectRef": {"cluster": "west"}}}) == 403
        assert await patch(f"{path_of(claim)}/status", {"status": {"observed": {"pods": "9"}}}) == 403
        batch = encode([{"method": "DELETE", "path": f"{GROUP_PATH}/{path_of(claim)}"}])
        async with west.session.post(f"{GROUP_PATH}/quotaclaims/-/batch", data=batch) as response:
            assert (await response.json(content_type=None))["code"] == 403
    new_plain = a_claim("new", namespace=given, binding=None)
    for claim in (a_pods_claim("east", given, "new"), a_pods_claim("west", other, "new"), new_plain):
        assert (await west.create(claim)).status == 403
    in_easts_place = a_pods_claim("east", given, "new") | {"spec": wests["spec"]}
    assert (await west.create(in_easts_place)).causes == [("metadata.name", "FieldValueInvalid")]
    assert (await west.request("DELETE", f"namespaces/{given}/quotaclaims")).status == 403
    assert await patch(path_of(wests), {"spec": {"objectRef": {"cluster": "east"}}}) == 403
    assert await patch(f"{path_of(easts)}/status", SPENDING) == 403
    assert await patch(f"{path_of(left_over)}/status", SPENDING) == 403
    assert await patch("meteredclusters/east/status", {"status": {"version": "1"}}) == 403
    assert await patch("meteredclusters/west", {"spec": {"action": "Warn"}}) == 403
    assert (await west.request("PUT", "meteredclusters/east/heartbeat", {})).status == 403
    assert await api.items("QuotaClaim", given) == before

    assert await patch(f"{path_of(wests)}/status", {"status": {"running": {"pods": "1"}}}) == 200
    assert await patch("meteredclusters/west/status", {"status": {"version": "1"}}) == 200
    assert (await west.request("DELETE", path_of(left_over))).status == 200


async def use_up_watches(client: Api, stack: AsyncExitStack) -> None:
    for _ in range(300):
        response = await stack.enter_async_context(client.session.get(f"{GROUP_PATH}/cloudprofiles?watch=true"))
        if response.status == 429:
            return
    raise AssertionError("the client is exempt from the tenant limits")


async def churn(inside: Api, outcomes: Counter[int]) -> None:
    while True:
        name = uuid4().hex
        outcomes[(await create_pod(inside, a_pod(name, "default"))).status] += 1
        await inside.request("DELETE", f"{pods_in('default')}/{name}")


@pytest.mark.parametrize(("clients", "pods"), [(10, 50), pytest.param(90, 2000, marks=pytest.mark.exhaustive)])
async def test_churn_in_one_shoot_gets_no_pod_of_another_refused(
    cluster, namespace, metering, identity, tmp_path, clients, pods
) -> None:
    async with AsyncExitStack() as stack:

        async def start_shoot(project: str) -> tuple[Api, Api]:
            cluster.apply(
                a_binding(namespace=project, quotas=["quota"], quota_namespace=namespace), a_shoot(namespace=project)
            )
            client = await identity(project, shoot=(project, "shoot"))
            (tmp_path / project).mkdir()
            fake = FakeKubeApiserver(tmp_path / project)
            inside = Api(await stack.enter_async_context(fake.serving()))
            for name in ("default", "kube-node-lease"):
                await inside.request("POST", "/api/v1/namespaces", a_core("Namespace", name))
            config = cluster.kubeconfig(project, cluster.users.client(account_of(project)))
            flags = (f"--quota-kubeconfig={config}", f"--cluster={project}")
            (meter,) = await asyncio.to_thread(metering.start, *flags, kubeconfig=fake.kubeconfig)
            stack.callback(meter.kill9)
            return client, inside

        noisy_account, noisy = await start_shoot(metering.team({"pods": "10k"}).namespaces[0])
        await asyncio.to_thread(metering.enforce, a_meter())
        # If both accounts were one tenant, the second meter couldn't even watch its claims.
        await use_up_watches(noisy_account, stack)
        team = await asyncio.to_thread(metering.team, {"pods": "10k"})
        _, quiet = await start_shoot(team.namespaces[0])
        await asyncio.to_thread(metering.enforce, a_meter(), clusters=2)

        churned = Counter[int]()
        admitted = 0
        async with asyncio.TaskGroup() as tasks:
            churning = [tasks.create_task(churn(noisy, churned)) for _ in range(clients)]
            while churned.total() < pods:
                answer = await create_pod(quiet, a_pod(uuid4().hex, "default"))
                assert answer.status == 201, answer
                admitted += 1
            for task in churning:
                task.cancel()

        print(f"churn: {dict(churned)}; the other Shoot: {admitted} pods, none refused")  # noqa: T201
        assert churned[201]
        assert nanos_of(team.used()["pods"]) == admitted * NANOS
