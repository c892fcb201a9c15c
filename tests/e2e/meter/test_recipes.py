"""The recipes that depend on what kube-apiserver, the scheduler and the controllers really do."""

from collections.abc import Callable, Iterator

import pytest
import yaml

from apis.garden.v1beta1.metering.meter import RESOURCE_CLAIMS
from apis.meta.unstructured import at
from tests.helpers.clients.api import Api
from tests.helpers.documented import example
from tests.helpers.kubernetes.cluster import Object, RealCluster
from tests.helpers.kubernetes.metering import Metering, create_pod, pods_in
from tests.helpers.objects.builders import a_core, a_pod
from tests.helpers.waiting import until

pytestmark = [pytest.mark.e2e, pytest.mark.timeout(600)]

GPU = "requests.nvidia.com/gpu"
PRICES = [{"metric": GPU, "perHour": "2.50"}]
DRA = {"apiVersion": "resource.k8s.io/v1"}


def recipe(name: str) -> list[Object]:
    return list(yaml.safe_load_all(example("docs/tasks/meter-recipes.md", name)))


@pytest.fixture
def install(cluster: RealCluster) -> Iterator[Callable[..., None]]:
    """A function that applies cluster-scoped objects for the duration of the test."""
    names: list[str] = []

    def apply(*objects: Object) -> None:
        names.extend(f"{obj['kind']}/{obj['metadata']['name']}" for obj in objects)
        cluster.apply(*objects)

    yield apply
    cluster.kubectl("delete", "--wait=false", *names)


async def test_gpu_fractions_and_best_effort_pods_are_limited(api: Api, metering: Metering, install) -> None:
    install(*recipe("kai-policy"))
    best_effort = "example.com/best-effort-pods"
    team = metering.team({GPU: "1", "cost": "100", best_effort: "1"})
    namespace = team.namespaces[0]
    metering.start()
    charges = [charge for name in ("kai", "best-effort") for charge in recipe(name)[0]["charges"]]
    metering.enforce(team.meter(prices=PRICES, variables=recipe("kai")[0]["variables"], charges=charges))

    for name, status in (("first", 201), ("second", 403)):
        pod = a_pod(name, namespace, {"cpu": "1"})
        pod["metadata"]["annotations"] = {"gpu-fraction": "0.8"}
        assert (await create_pod(api, pod)).status == status
        assert (await create_pod(api, a_pod(f"{name}-without-requests", namespace, {}))).status == status
    await team.until_used(api, {GPU: "800m", "cost": "2", best_effort: "1"})

    async def annotate(annotations: Object | None) -> int:
        patch = {"metadata": {"annotations": annotations}}
        headers = {"Content-Type": "application/merge-patch+json"}
        return (await api.request("PATCH", f"{pods_in(namespace)}/first?dryRun=All", patch, headers=headers)).status

    async def is_protected() -> bool:
        return await annotate(None) == 422

    await until(is_protected)
    assert await annotate({"gpu-fraction": "0.1"}) == 422
    assert await annotate({"note": "harmless"}) == 200


def a_node_with_slices(count: int) -> tuple[Object, Object]:
    attributes = {"type": {"string": "mig"}, "profile": {"string": "3g.40gb"}}
    devices = [{"name": f"mig-{number}", "attributes": attributes} for number in range(count)]
    spec = {
        "driver": "gpu.nvidia.com",
        "nodeName": "mig",
        "pool": {"name": "mig", "generation": 1, "resourceSliceCount": 1},
        "devices": [{"name": "whole", "attributes": {"type": {"string": "gpu"}}}, *devices],
    }
    node = a_core("Node", "mig", status={"capacity": {"pods": "9"}, "allocatable": {"pods": "9"}})
    return node, a_core("ResourceSlice", "mig", spec=spec) | DRA


def slices(count: int) -> Object:
    return {"devices": {"requests": [{"name": "gpu", "exactly": {"deviceClassName": "mig-3g.40gb", "count": count}}]}}


async def test_the_slices_of_a_job_count_by_their_size_and_under_its_name(
    api: Api, cluster: RealCluster, metering: Metering, install
) -> None:
    install(*recipe("mig-class"), *a_node_with_slices(7))
    team = metering.team({GPU: "3"})
    namespace = team.namespaces[0]
    metering.start()
    metering.enforce(team.meter(RESOURCE_CLAIMS), team.meter(prices=PRICES, labels=["owner"]))
    too_large = a_core("ResourceClaim", "large", namespace, spec=slices(8)) | DRA
    answer = await api.request("POST", f"/apis/resource.k8s.io/v1/namespaces/{namespace}/resourceclaims", too_large)
    assert (answer.status, GPU in answer.message) == (403, True)

    spec = a_pod("train", namespace, {})["spec"] | {
        "restartPolicy": "Never",
        "resourceClaims": [{"name": "gpu", "resourceClaimTemplateName": "slices"}],
        "tolerations": [{"operator": "Exists"}],
        "terminationGracePeriodSeconds": 0,
    }
    template = {"metadata": {"labels": {"owner": "ada"}}, "spec": spec}
    cluster.apply(
        a_core("ResourceClaimTemplate", "slices", namespace, spec={"spec": slices(7)}) | DRA,
        a_core("Job", "train", namespace, spec={"template": template}) | {"apiVersion": "batch/v1"},
    )

    async def costs(by: str) -> dict[str, str]:
        answer = await api.request("GET", f"namespaces/{namespace}/usagereports", params={"groupBy": by})
        return {row["name"]: at(row, "running", "cost") for row in answer.body["items"][0]["rows"]}

    async def is_spending() -> bool:
        return await costs("workload") == {f"{namespace}/Job/train": "7.5"}

    with cluster.scheduling():
        await until(is_spending, seconds=90)
    assert await costs("object-label:owner") == {"ada": "7.5"}

    cluster.kubectl("delete", "meter", RESOURCE_CLAIMS)
    cluster.wait(lambda: any(condition["reason"] == "NoMeter" for condition in team.quota()["status"]["conditions"]))
