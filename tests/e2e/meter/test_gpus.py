"""GPUs count and cost the same however a pod gets them from the real kube-scheduler."""

from collections import Counter
from collections.abc import Iterator
from contextlib import suppress
from dataclasses import dataclass

import pytest

from admission.quota.model.usage import decode
from apis.garden.v1beta1.metering.meter import RESOURCE_CLAIMS
from apis.meta.unstructured import at
from tests.helpers.clients.api import Answer, Api
from tests.helpers.kubernetes.cluster import Object, RealCluster
from tests.helpers.kubernetes.metering import Metering, Team, create_pod, pods_in
from tests.helpers.objects.builders import a_core, a_pod
from tests.helpers.objects.devices import a_consumer, a_dra
from tests.helpers.waiting import until

pytestmark = [pytest.mark.e2e, pytest.mark.timeout(600)]

GPU = "requests.nvidia.com/gpu"
CLASS = "gpu.nvidia.com"
PRICES = [{"metric": GPU, "perHour": "2", "nodeLabels": {"type": "a100"}}, {"metric": GPU, "perHour": "5"}]


@pytest.fixture
def team(cluster: RealCluster, metering: Metering) -> Iterator[Team]:
    """A team with a limit of 4 GPUs. The node `plugin` has a device plugin, and the node `dra` has a DRA driver."""
    pool = {"name": "dra", "generation": 1, "resourceSliceCount": 1}
    devices = [{"name": f"gpu-{number}"} for number in range(16)]
    objects = [
        a_dra("DeviceClass", CLASS, extendedResourceName="nvidia.com/gpu"),
        a_dra("ResourceSlice", "dra", driver=CLASS, nodeName="dra", pool=pool, devices=devices),
    ]
    for name, capacity in (("plugin", {"pods": "9", "nvidia.com/gpu": "16"}), ("dra", {"pods": "9"})):
        objects.append(a_core("Node", name, status={"capacity": capacity, "allocatable": capacity}))
        objects[-1]["metadata"]["labels"] = {"name": name, "type": "a100"}
    cluster.apply(*objects)
    team = metering.team({GPU: "4", "cost": "100"})
    with cluster.scheduling():
        metering.start()
        metering.enforce(team.meter(RESOURCE_CLAIMS), team.meter(prices=PRICES))
        yield team
    cluster.kubectl("delete", "--wait=false", "--all", "nodes,resourceslices,deviceclasses")


@dataclass
class Tenant:
    api: Api
    team: Team

    @property
    def namespace(self) -> str:
        return self.team.namespaces[0]

    def kubectl(self, *arguments: str) -> None:
        self.team.cluster.kubectl("-n", self.namespace, *arguments)

    def gpu_pod(self, name: str, node: str) -> Object:
        pod = a_pod(name, self.namespace)
        pod["spec"]["containers"][0]["resources"] = {"limits": {"nvidia.com/gpu": "4"}}
        pod["spec"] |= {
            "nodeSelector": {"name": node},
            "tolerations": [{"operator": "Exists"}],
            "terminationGracePeriodSeconds": 0,
        }
        return pod

    async def claim(self, name: str, forged_for: Object | None = None) -> Answer:
        """Creates a ResourceClaim for 4 GPUs, which can look as if the scheduler had created it for a pod."""
        request = {"name": "container-0-request-0", "exactly": {"deviceClassName": CLASS, "count": 4}}
        claim = a_dra("ResourceClaim", name, self.namespace, devices={"requests": [request]})
        if forged_for:
            owner = {field: forged_for["metadata"][field] for field in ("name", "uid")}
            claim["metadata"] |= {
                "annotations": {"resource.kubernetes.io/extended-resource-claim": "true"},
                "ownerReferences": [{"apiVersion": "v1", "kind": "Pod", "controller": True, **owner}],
            }
        path = f"/apis/resource.k8s.io/v1/namespaces/{self.namespace}/resourceclaims"
        return await self.api.request("POST", path, claim)

    async def run(self, pod: Object) -> Object:
        answer = await create_pod(self.api, pod)
        assert answer.status == 201, answer
        return await self.start(pod["metadata"]["name"])

    async def start(self, name: str) -> Object:
        """Waits until a pod is scheduled, and then reports its start, as a kubelet would."""
        pod: Object = {}

        async def is_bound() -> bool:
            pod.update((await self.api.request("GET", f"{pods_in(self.namespace)}/{name}")).body)
            return "nodeName" in pod["spec"]

        await until(is_bound, seconds=60)
        self.kubectl("patch", "pod", name, "--subresource=status", '-p={"status":{"startTime":"2030-01-01T00:00:00Z"}}')
        return pod

    async def until_spending(self, gpus: int, objects: int) -> None:
        """Waits until that many objects run, and the GPUs count toward limits and the bill at their node's price."""
        expected = [objects, gpus * 10**9, 2 * gpus * 10**9]
        found: list[int] = []

        async def is_spending() -> bool:
            claims = await self.api.items("QuotaClaim", self.namespace)
            running = [Counter(decode(at(claim, "status", "running"))) for claim in claims]
            total = sum(running, Counter[str]())
            found[:] = sum(map(bool, running)), total[GPU], total["cost"]
            return found == expected

        with suppress(TimeoutError):
            await until(is_spending, seconds=60)
        assert found == expected
        await self.team.until_used(self.api, {GPU: str(gpus), "cost": str(2 * gpus)})

    async def clear(self) -> None:
        self.kubectl("delete", "pods,resourceclaims", "--all", "--wait=false")
        await self.until_spending(gpus=0, objects=0)


def is_over_quota(answer: Answer) -> bool:
    return answer.status == 403 and GPU in answer.message


async def test_four_gpus_are_four_gpus_from_any_source(api: Api, team: Team) -> None:
    tenant = Tenant(api, team)
    await tenant.run(tenant.gpu_pod("from-plugin", "plugin"))
    await tenant.until_spending(gpus=4, objects=1)
    assert is_over_quota(await tenant.claim("more"))
    await tenant.clear()

    assert (await tenant.claim("own")).status == 201
    await team.until_used(api, {GPU: "4", "cost": "20"})
    for name in ("first", "second"):
        await tenant.run(a_consumer(name, tenant.namespace, "own"))
    await tenant.until_spending(gpus=4, objects=3)
    assert is_over_quota(await create_pod(api, tenant.gpu_pod("more", "plugin")))
    await tenant.clear()

    pod = await tenant.run(tenant.gpu_pod("extended", "dra"))
    await tenant.until_spending(gpus=4, objects=2)
    name = pod["status"]["extendedResourceClaimStatus"]["resourceClaimName"]
    await tenant.run(a_consumer("sharer", tenant.namespace, name))
    await tenant.until_spending(gpus=4, objects=3)

    async def is_handed_over() -> bool:
        claims = await api.items("QuotaClaim", tenant.namespace)
        assert is_over_quota(await create_pod(api, tenant.gpu_pod("more", "plugin")))
        return all(claim["spec"]["objectRef"]["name"] != "extended" for claim in claims)

    await api.request("DELETE", f"{pods_in(tenant.namespace)}/extended")
    await until(is_handed_over, seconds=60)
    await tenant.until_spending(gpus=4, objects=2)

    team.cluster.apply(team.meter(prices=[{"metric": GPU, "perHour": "1"}]))
    await team.until_used(api, {GPU: "4", "cost": "4"})


async def test_forged_and_recreated_claims_count_in_full(api: Api, team: Team) -> None:
    tenant = Tenant(api, team)
    waiting = await create_pod(api, tenant.gpu_pod("waiting", "no-such-node"))
    assert is_over_quota(await tenant.claim("forged", waiting.body))
    await tenant.clear()

    pod = await tenant.run(tenant.gpu_pod("extended", "dra"))
    name = pod["status"]["extendedResourceClaimStatus"]["resourceClaimName"]
    tenant.kubectl("delete", "resourceclaim", name, "--wait=false")
    tenant.kubectl("patch", "resourceclaim", name, '-p={"metadata":{"finalizers":null}}')
    assert is_over_quota(await tenant.claim(name, pod))

    tenant.kubectl("patch", "squota", team.name, "--type=merge", f'-p={{"spec":{{"metrics":{{"{GPU}":"8"}}}}}}')
    assert (await tenant.claim(name, pod)).status == 201
    await tenant.run(a_consumer("user", tenant.namespace, name))
    await tenant.until_spending(gpus=8, objects=3)


async def test_a_spent_budget_refuses_new_users_of_a_claim_and_needs_its_meter(api: Api, team: Team) -> None:
    tenant = Tenant(api, team)
    assert (await tenant.claim("own")).status == 201
    await tenant.run(a_consumer("in-time", tenant.namespace, "own"))
    await tenant.until_spending(gpus=4, objects=2)
    gated = a_consumer("gated", tenant.namespace, "own")
    gated["spec"]["schedulingGates"] = [{"name": "example.com/queue"}]

    spent = {"spec": {"budget": {"metrics": {GPU: "1n"}}}}
    assert (await api.patch("Quota", tenant.namespace, team.name, spent)).status == 200

    assert is_over_quota(await create_pod(api, a_consumer("late", tenant.namespace, "own")))
    assert (await create_pod(api, a_pod("without-gpus", tenant.namespace))).status == 201
    assert (await create_pod(api, gated)).status == 201
    ungated = await api.request(
        "PATCH",
        f"{pods_in(tenant.namespace)}/gated",
        {"spec": {"schedulingGates": None}},
        headers={"Content-Type": "application/merge-patch+json"},
    )
    assert is_over_quota(ungated)

    async def lacks_a_meter() -> bool:
        quota = (await api.get("Quota", tenant.namespace, team.name)).body
        return any(condition["reason"] == "NoMeter" for condition in quota["status"]["conditions"])

    assert not await lacks_a_meter()
    tenant.kubectl("delete", "meter", RESOURCE_CLAIMS)
    await until(lacks_a_meter, seconds=60)
