"""The Meters of hack/meter-catalog, with objects that their real examples do not cover."""

from ast import literal_eval

import pytest

from admission.meter_pricing.charged_metrics import charged_metrics
from admission.meter_pricing.expression import Unpriceable
from admission.plugins.metering.meter_expressions import counted_twice
from apis.garden.v1beta1.metering.meter import group_and_resource
from apis.meta.types.units import Nanos
from apis.meta.values import Object
from quotaapi.meter.pricing.pricer import Pricer
from tests.helpers.objects.prices import SHIPPED, cost_of, nanos, shipped_meters

METERS = shipped_meters()
MACHINE_DEPLOYMENTS = METERS["machinedeployments.cluster.x-k8s.io"]


@pytest.mark.parametrize("file", SHIPPED)
def test_each_role_lets_the_meter_read_exactly_what_the_meters_of_its_file_need(file) -> None:
    *meters, role = SHIPPED[file]
    needed = {group_and_resource(meter["metadata"]["name"]) for meter in meters}
    needed |= {(resource.group, resource.resource) for meter in meters for resource in Pricer(meter).resources}
    needed |= {("", "nodes")} if ("", "pods") in needed else set()  # for prices with nodeLabels
    rules = role["rules"]

    assert {(g, r) for rule in rules for g in rule["apiGroups"] for r in rule["resources"]} == needed
    assert all(rule["verbs"] == ["get", "list", "watch"] for rule in rules)
    assert role["metadata"]["labels"] == {"quota.garden.sapcloud.io/aggregate-to-meter": "true"}


@pytest.mark.parametrize("name", sorted(METERS.keys() - {"nodes"}))
def test_namespaces_must_opt_in(name) -> None:
    labels = {"quota.garden.sapcloud.io/metered": "true"}

    assert METERS[name]["spec"]["namespaceSelector"] == {"matchLabels": labels}


def test_no_two_of_them_charge_the_same_requests() -> None:
    assert list(counted_twice(METERS["pods"], map(charged_metrics, METERS.values()))) == []


def test_control_planes_and_workers_of_cluster_api_have_the_same_prices() -> None:
    control_planes = METERS["kubeadmcontrolplanes.controlplane.cluster.x-k8s.io"]["spec"]
    pools = METERS["machinepools.cluster.x-k8s.io"]["spec"]
    workers = MACHINE_DEPLOYMENTS["spec"]

    assert control_planes["variables"] == workers["variables"]
    assert pools["variables"][0] == workers["variables"][0]
    assert control_planes["charges"] == pools["charges"] == workers["charges"]


def two_machines(provider: str, machine: Object, capacity: Object) -> dict[str, Nanos]:
    kind = f"{provider}MachineTemplate"
    template = {"kind": kind, "metadata": {"name": "t"}, "spec": {"template": {"spec": machine}}}
    spec = {"replicas": 2, "template": {"spec": {"infrastructureRef": {"kind": kind, "name": "t"}}}}
    return cost_of(MACHINE_DEPLOYMENTS, {"spec": spec}, template | {"status": {"capacity": capacity}})


@pytest.mark.parametrize(
    ("provider", "machine", "capacity", "amounts"),
    [
        ("AWS", {"instanceType": "new"}, {"cpu": "8", "memory": "1Gi", "nvidia.com/gpu": "4"}, (16, "2Gi", 8)),
        ("AWS", {"instanceType": "g4dn.xlarge"}, {"cpu": "1m"}, (8, "32Gi", 2)),
        ("Azure", {"vmSize": "Standard_D2s_v3"}, {}, (4, "16Gi")),
        ("VSphere", {"numCPUs": 3, "memoryMiB": 4096}, {}, (6, "8Gi")),
    ],
)
def test_a_machine_has_the_largest_size_that_is_known(provider, machine, capacity, amounts) -> None:
    expected = {"machines": 2, **dict(zip(("cpu", "memory", "gpu"), amounts, strict=False))}

    assert two_machines(provider, machine, capacity) == nanos(expected)


@pytest.mark.parametrize(
    ("provider", "spec"),
    [
        ("AWS", {"awsLaunchTemplate": {"instanceType": "m5.large"}}),
        ("AWSManaged", {"instanceType": "m5.large", "awsLaunchTemplate": {}}),
        ("Azure", {"template": {"vmSize": "Standard_D2s_v3"}}),
        ("AzureManaged", {"sku": "Standard_D2s_v3"}),
    ],
)
def test_a_machine_pool_has_the_machine_type_of_the_providers_pool(provider, spec) -> None:
    reference = {"kind": f"{provider}MachinePool", "name": "p"}
    providers = {"kind": reference["kind"], "metadata": {"name": "p"}, "spec": spec}
    pool = {"spec": {"replicas": 3, "template": {"spec": {"infrastructureRef": reference}}}}

    found = cost_of(METERS["machinepools.cluster.x-k8s.io"], pool, providers)

    assert found == nanos({"machines": 3, "cpu": 6, "memory": "24Gi"})
    assert cost_of(pool_meter(provider), providers) == {}


def pool_meter(provider: str) -> Object:
    return METERS[f"{provider.lower()}machinepools.infrastructure.cluster.x-k8s.io"]


def mixed(instance_type: str) -> Object:
    policy = {"overrides": [{"instanceType": instance_type}]}
    return {"awsLaunchTemplate": {"instanceType": "m5.large"}, "mixedInstancesPolicy": policy}


@pytest.mark.parametrize(
    ("provider", "spec"),
    [
        ("AWS", {"awsLaunchTemplate": {"instanceType": "p5.48xlarge"}}),
        ("AWS", mixed("p5.48xlarge")),
        ("AWSManaged", {"instanceType": "p5.48xlarge"}),
        ("AWSManaged", {"awsLaunchTemplate": {"instanceType": "p5.48xlarge"}}),
        ("Azure", {"template": {"vmSize": "Standard_ND96"}}),
        ("AzureManaged", {"sku": "Standard_ND96"}),
    ],
)
def test_a_providers_pool_cannot_have_a_type_without_a_size(provider, spec) -> None:
    with pytest.raises(Unpriceable, match=r"machine type .*(t3\.medium|Standard_D2s_v3)"):
        cost_of(pool_meter(provider), {"spec": spec})


@pytest.mark.parametrize("provider", ["AWS", "AWSManaged", "Azure", "AzureManaged"])
def test_every_type_that_a_providers_pool_may_have_has_a_size(provider) -> None:
    listed, sizes = (
        literal_eval(meter["spec"]["variables"][0]["expression"])
        for meter in (pool_meter(provider), MACHINE_DEPLOYMENTS)
    )

    assert {*listed} <= sizes.keys()


def test_a_pool_of_mixed_types_costs_as_the_largest() -> None:
    reference = {"kind": "AWSMachinePool", "name": "p"}
    providers = {"kind": "AWSMachinePool", "metadata": {"name": "p"}, "spec": mixed("g4dn.xlarge")}
    pool = {"spec": {"template": {"spec": {"infrastructureRef": reference}}}}

    found = cost_of(METERS["machinepools.cluster.x-k8s.io"], pool, providers)

    assert found == nanos({"machines": 1, "cpu": 4, "memory": "16Gi", "gpu": 1})


def test_a_machine_of_unknown_size_has_no_price() -> None:
    with pytest.raises(Unpriceable, match=r'"new" .*status\.capacity'):
        two_machines("AWS", {"instanceType": "new"}, {})


@pytest.mark.parametrize(
    ("domain", "amounts"),
    [
        ({"cpu": {"sockets": 2, "cores": 3, "threads": 0}, "devices": {"gpus": [{}]}}, {"cpu": 6, "gpu": 1}),
        ({"resources": {"requests": {"cpu": "100m", "memory": "1Gi"}}}, {"cpu": 1, "memory": "1Gi"}),
        ({"resources": {"limits": {"cpu": 4, "memory": "2Gi"}}}, {"cpu": 4, "memory": "2Gi"}),
        ({"devices": {"hostDevices": [{}, {}]}}, {"cpu": 1, "kubevirt.io/host-devices": 2}),
    ],
)
def test_a_virtual_machine_costs_the_same_with_and_without_an_instance(domain, amounts) -> None:
    machines, instances = (METERS[f"virtualmachine{s}.kubevirt.io"] for s in ("s", "instances"))
    metadata = {"name": "vm", "ownerReferences": [{"kind": "VirtualMachine", "name": "vm"}]}
    instance = {"metadata": metadata, "spec": {"domain": domain}}
    machine = {"kind": "VirtualMachine", "metadata": {"name": "vm"}, "spec": {"template": instance}}

    assert cost_of(machines, machine) == nanos({"machines": 1, **amounts})
    assert cost_of(instances, instance) == nanos({"machines": 1, **amounts})
    assert cost_of(instances, instance, machine) == {}


@pytest.mark.parametrize(
    ("size", "excess"),
    [
        ({"cpu": {"guest": 8}, "memory": {"guest": "4Gi"}, "gpus": [{}]}, {}),
        ({"cpu": {"guest": 2}, "memory": {"guest": "8Gi"}}, {"cpu": 6, "gpu": 1}),
    ],
)
def test_an_instance_pays_for_what_its_machine_has_shrunk_by(size, excess) -> None:
    domain = {"cpu": {"sockets": 8}, "memory": {"guest": "4Gi"}, "devices": {"gpus": [{}]}}
    metadata = {"namespace": "dev", "name": "vm"}
    kind = "VirtualMachineClusterInstancetype"
    spec = {"instancetype": {"kind": kind, "name": "vm"}, "template": {"spec": {}}}

    found = cost_of(
        METERS["virtualmachineinstances.kubevirt.io"],
        {"metadata": metadata, "spec": {"domain": domain}},
        {"kind": "VirtualMachine", "metadata": metadata, "spec": spec},
        {"kind": kind, "metadata": {"name": "vm"}, "spec": size},
    )

    assert found == nanos(excess)


def test_an_instance_pays_for_the_size_of_a_tenants_own_instancetype() -> None:
    """An enlarged instancetype cannot be refused, but the create of the instance can."""
    metadata = {"namespace": "dev", "name": "vm"}
    kind = "VirtualMachineInstancetype"
    spec = {"instancetype": {"kind": kind, "name": "vm"}, "template": {"spec": {}}}

    found = cost_of(
        METERS["virtualmachineinstances.kubevirt.io"],
        {"metadata": metadata, "spec": {"domain": {"cpu": {"sockets": 64}}}},
        {"kind": "VirtualMachine", "metadata": metadata, "spec": spec},
        {"kind": kind, "metadata": metadata, "spec": {"cpu": {"guest": 64}}},
    )

    assert found == nanos({"cpu": 63})


@pytest.mark.parametrize(
    ("kind", "cpu"),
    [({}, 8), ({"kind": "VirtualMachineClusterInstancetype"}, 8), ({"kind": "virtualmachineinstancetypes"}, 1)],
)
def test_an_instancetype_is_that_of_the_cluster_unless_the_kind_says_otherwise(kind, cpu) -> None:
    types = (
        {"kind": f"VirtualMachine{scope}Instancetype", "metadata": where, "spec": {"cpu": {"guest": n}}}
        for scope, where, n in (("Cluster", {"name": "t"}, 8), ("", {"namespace": "dev", "name": "t"}, 2))
    )
    spec = {"instancetype": {"name": "t", **kind}, "template": {"spec": {}}}
    machine = {"metadata": {"namespace": "dev"}, "spec": spec}

    found = cost_of(METERS["virtualmachines.kubevirt.io"], machine, *types)

    assert found == nanos({"machines": 1, "cpu": cpu})


def test_a_database_may_have_its_size_in_a_template_and_only_limits() -> None:
    storage = {"pvcTemplate": {"resources": {"requests": {"storage": "3Gi"}}}}
    spec = {"instances": 2, "storage": storage, "resources": {"limits": {"cpu": 2}}}

    found = cost_of(METERS["clusters.postgresql.cnpg.io"], {"spec": spec})

    amounts = {"instances": 2, "storage": "6Gi", "cpu": 4}
    assert found == nanos({f"postgresql.cnpg.io/{name}": n for name, n in amounts.items()})
