"""The shipped Meters price the examples that other projects publish. The amounts were worked out by hand."""

import re

import pytest
import yaml

from admission.meter_pricing.expression import Unpriceable
from apis.meta.types.units import Nanos
from apis.meta.values import Object
from quotaapi.meter.pricing.pricer import Pricer
from tests.helpers.objects.gardener_manifests import MANIFESTS
from tests.helpers.objects.prices import cost_of, nanos, shipped_meters

OBJECTS = MANIFESTS.parent / "objects"
METERS = shipped_meters()
SHOOTS = METERS["shoots.core.gardener.cloud"]
MACHINES = METERS["virtualmachines.kubevirt.io"]
VARIABLES = {
    "SCALER_MAX": "4",
    "MACHINE_TYPE": "m5.large",
    "DISK_TYPE": "io1",
    "DISK_SIZE": "50",
    "CONTROL_PLANE_MACHINE_COUNT": "3",
    "WORKER_MACHINE_COUNT": "5",
    "AWS_CONTROL_PLANE_MACHINE_TYPE": "t3.large",
    "AWS_NODE_MACHINE_TYPE": "m5.xlarge",
}


def load(name: str) -> list[Object]:
    text = (OBJECTS / f"{name}.yaml").read_text()
    text = re.sub(r"\$\{(\w+)[^}]*\}", lambda found: VARIABLES.get(found[1], "any"), text)
    return [obj for obj in yaml.safe_load_all(text) if obj]


def profile(name: str) -> Object:
    return load("gardener-profiles/30-cloudprofile")[0] | {"metadata": {"name": name}}


@pytest.mark.parametrize("cloud", ["aws", "gcp"])
def test_the_shoots_of_kyma(cloud) -> None:
    (shoot,) = load(f"gardener-shoots/kyma-shoot_{cloud}")

    assert cost_of(SHOOTS, shoot, profile(cloud)) == nanos(
        {"cpu": 8, "memory": "32Gi", "storage.premium": "200Gi", "machines": 4, "loadbalancer": 1}
    )


@pytest.mark.parametrize("enabled", [False, True])
@pytest.mark.parametrize("hibernated", [False, True])
def test_a_shoot_spends_unless_spec_and_status_say_that_it_is_hibernated(enabled, hibernated) -> None:
    (shoot,) = load("gardener-shoots/kyma-shoot_aws")
    shoot["spec"]["hibernation"] = {"enabled": enabled}
    shoot["status"] = {"hibernated": hibernated}

    price = Pricer(SHOOTS).price(shoot, 0, lambda _key: profile("aws"))

    assert price.usage["machines"] == 4 * 10**9
    assert price.running == ({} if enabled and hibernated else price.usage)


def test_gardeners_reference_shoot_needs_a_volume_type_that_its_profile_lists() -> None:
    (shoot,) = load("gardener-shoots/90-shoot")

    with pytest.raises(Unpriceable, match=r'cpu-worker needs a volume\.type .* not "gp2"'):
        cost_of(SHOOTS, shoot, profile("cloudprofile1"))
    shoot["spec"]["provider"]["workers"][0]["volume"]["type"] = "gp3"

    assert cost_of(SHOOTS, shoot, profile("cloudprofile1")) == nanos(
        {"cpu": 10, "memory": "40Gi", "storage.standard": "100Gi", "machines": 5, "loadbalancer": 1}
    )


@pytest.mark.parametrize(
    ("name", "amounts"), [("local-shoot", {"cpu": 2, "memory": "16Gi", "machines": 2}), ("local-shoot-workerless", {})]
)
def test_gardeners_local_shoots(name, amounts) -> None:
    objects = *load(f"gardener-shoots/{name}"), *load("gardener-profiles/local-cloudprofile")

    assert cost_of(SHOOTS, *objects) == nanos({"loadbalancer": 1, **amounts})


def test_a_shoot_with_the_machine_type_of_a_namespaced_profile() -> None:
    (shoot,) = load("gardener-shoots/local-shoot")
    (own,) = load("gardener-profiles/35-namespacedcloudprofile")
    shoot["spec"]["cloudProfile"] = {"kind": own["kind"], "name": own["metadata"]["name"]}
    shoot["spec"]["provider"]["workers"][0]["machine"]["type"] = "local-large"

    found = cost_of(SHOOTS, shoot, own, *load("gardener-profiles/local-cloudprofile"))

    own_type = {"core.gardener.cloud/self-priced-machines": 2}
    assert found == nanos({"cpu": 8, "memory": "32Gi", "machines": 2, "loadbalancer": 1} | own_type)


@pytest.mark.parametrize(
    ("name", "control_planes", "workers"),
    [
        ("capd-simple-cluster", [{"machines": 1}], [{"machines": 1}]),
        (
            "capa-cluster-template",
            [{"machines": 3, "cpu": 6, "memory": "24Gi"}],
            [{"machines": 5, "cpu": 20, "memory": "80Gi"}],
        ),
    ],
)
def test_the_clusters_of_cluster_api(name, control_planes, workers) -> None:
    objects = load(f"cluster-api/{name}")

    def costs(kind: str, group: str) -> list[dict[str, Nanos]]:
        meter = METERS[f"{kind.lower()}s.{group}"]
        return [cost_of(meter, obj, *objects) for obj in objects if obj["kind"] == kind]

    assert costs("KubeadmControlPlane", "controlplane.cluster.x-k8s.io") == [*map(nanos, control_planes)]
    assert costs("MachineDeployment", "cluster.x-k8s.io") == [*map(nanos, workers)]


@pytest.mark.parametrize(
    ("name", "amounts"),
    [
        ("vm-cirros", {"cpu": 1, "memory": "128Mi"}),
        ("vm-alpine-datavolume", {"cpu": 1, "memory": "128Mi", "kubevirt.io/storage": "2Gi"}),
        # Its instancetype has a namespace, so the instance pays for that size.
        ("vm-cirros-clarge", {"cpu": 1, "memory": "128Mi"}),
    ],
)
def test_the_machines_of_kubevirt(name, amounts) -> None:
    objects = *load(f"kubevirt/{name}"), *load("kubevirt/clarge")

    assert cost_of(MACHINES, *objects) == nanos({"machines": 1, **amounts})


def test_each_machine_of_a_pool() -> None:
    machine = load("kubevirt/vm-pool-cirros")[0]["spec"]["virtualMachineTemplate"]

    assert cost_of(MACHINES, machine) == nanos({"machines": 1, "cpu": 1, "memory": "128Mi"})


@pytest.mark.parametrize(
    ("name", "amounts"),
    [
        ("olm-cluster", {"instances": 3, "storage": "6Gi"}),
        ("cluster-with-tablespaces", {"instances": 2, "storage": "10Gi"}),
        ("multi-instance-cluster", {"instances": 3, "storage": "3Gi", "cpu": 1.5, "memory": "1536Mi"}),
    ],
)
def test_the_clusters_of_cloudnative_pg(name, amounts) -> None:
    found = cost_of(METERS["clusters.postgresql.cnpg.io"], *load(f"cloudnative-pg/{name}"))

    assert found == nanos({f"postgresql.cnpg.io/{metric}": n for metric, n in amounts.items()})
