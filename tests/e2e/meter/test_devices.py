"""ResourceClaims count as under a ResourceQuota, and spend the devices that kube-scheduler has allocated."""

import random
from collections import Counter
from collections.abc import Iterator

import pytest

from apis.garden.v1beta1.metering.meter import RESOURCE_CLAIMS
from tests.helpers.kubernetes.cluster import Object, RealCluster
from tests.helpers.kubernetes.metering import Metering
from tests.helpers.objects.builders import a_core
from tests.helpers.objects.devices import a_consumer, a_dra

pytestmark = [pytest.mark.e2e, pytest.mark.timeout(600)]

CLASSES = ("large", "small")
DEVICES = {name: f"{name}.deviceclass.resource.k8s.io/devices" for name in CLASSES}
LIMITS = dict.fromkeys((*DEVICES.values(), f"count/{RESOURCE_CLAIMS}"), "10k")
CLAIMS = 16


@pytest.fixture
def hardware(cluster: RealCluster) -> Iterator[None]:
    """A node for each claim, with 3 large and 6 small devices. Each class has a driver, which is named after it."""
    objects = []
    for name in CLASSES:
        selector = {"cel": {"expression": f"device.driver == '{name}.example.com'"}}
        objects.append(a_dra("DeviceClass", name, selectors=[selector]))
    for node in (f"node-{n}" for n in range(CLAIMS)):
        capacity = {"cpu": "8", "memory": "8Gi", "pods": "10"}
        objects.append(a_core("Node", node, status={"capacity": capacity, "allocatable": capacity}))
        for name, size in zip(CLASSES, (3, 6), strict=True):
            pool = {"name": node, "generation": 1, "resourceSliceCount": 1}
            devices = [{"name": f"d{n}"} for n in range(size)]
            spec = {"driver": f"{name}.example.com", "nodeName": node, "pool": pool}
            objects.append(a_dra("ResourceSlice", f"{node}-{name}", "", devices=devices, **spec))
    cluster.apply(*objects)
    yield
    cluster.kubectl("delete", "--wait=false", "--all", "nodes,resourceslices,deviceclasses")


def random_requests(pick: random.Random, number: int) -> list[Object]:
    """Returns requests that an empty node can satisfy. The first alternative of `any` may be too large for that."""

    def some(name: str, most: int) -> Object:
        return {"deviceClassName": name, "count": pick.randint(1, most)}

    alternatives = [some("large", 7), some("small", 9), some("small", 3)]
    first_available = [alternative | {"name": f"a{n}"} for n, alternative in enumerate(alternatives)]
    choices: list[list[Object]] = [
        [{"exactly": {"deviceClassName": pick.choice(CLASSES)}}],
        [{"exactly": some("large", 3)}, {"exactly": some("small", 3)}],
        [{"exactly": {"deviceClassName": pick.choice(CLASSES), "allocationMode": "All"}}],
        [{"exactly": some("small", 3)}, {"firstAvailable": first_available}],
    ]
    return [request | {"name": f"r{n}"} for n, request in enumerate(choices[number % len(choices)])]


@pytest.mark.usefixtures("hardware")
def test_used_equals_that_of_a_resource_quota(cluster: RealCluster, metering: Metering) -> None:
    team = metering.team(LIMITS)
    pick = random.Random(1)
    (namespace,) = team.namespaces
    metering.start()
    metering.enforce(team.meter(RESOURCE_CLAIMS))
    names = [f"claim-{n}" for n in range(CLAIMS)]
    cluster.apply(
        *(
            a_dra("ResourceClaim", name, namespace, devices={"requests": random_requests(pick, n)})
            for n, name in enumerate(names)
        )
    )
    cluster.apply(a_core("ResourceQuota", "core", namespace, spec={"hard": LIMITS}))

    def allocated() -> dict[str, dict[str, str]]:
        found = {}
        for claim in cluster.get("resourceclaims", "-n", namespace)["items"]:
            if allocation := claim.get("status", {}).get("allocation"):
                results = allocation["devices"]["results"]
                counts = Counter(DEVICES[result["driver"].partition(".")[0]] for result in results)
                counts[f"count/{RESOURCE_CLAIMS}"] = 1
                found[claim["metadata"]["name"]] = {metric: str(n) for metric, n in counts.items()}
        return found

    def spending() -> dict[str, dict[str, str]]:
        statuses = {claim["spec"]["objectRef"]["name"]: claim["status"] for claim in team.claims()}
        return {name: status["running"] for name, status in statuses.items() if status.get("running")}

    def core_used() -> Object:
        return dict(cluster.get("resourcequota", "core", "-n", namespace)["status"].get("used", {}))

    cluster.wait(lambda: bool(core_used()))
    assert team.used() == core_used()
    assert spending() == {}

    # Two pods share each of these claims. The others stay unallocated.
    consumed = names[:12]
    with cluster.scheduling():
        cluster.apply(*(a_consumer(f"{kind}-{n}", namespace, kind) for kind in consumed for n in (1, 2)))
        cluster.wait(lambda: allocated().keys() == {*consumed})
    cluster.wait(lambda: spending() == allocated())
    assert team.used() == core_used()

    cluster.kubectl("delete", "pods", "--all", "--wait=false", "-n", namespace)
    cluster.wait(lambda: spending() == {})
    assert team.used() == core_used()
