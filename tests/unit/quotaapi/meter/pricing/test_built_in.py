"""Pods, volume claims and services cost what they do in Kubernetes. Most cases restate those of its tests."""

import pytest

from admission.meter_pricing.expression import Unpriceable
from apis.meta.types.times import parse_rfc3339
from apis.meta.types.units import Nanos
from apis.meta.values import Object
from quotaapi.meter.pricing.pricer import Pricer
from tests.helpers.facts import mentions
from tests.helpers.objects.builders import a_meter
from tests.helpers.objects.pod_resources import DONGLE, INFEASIBLE, container, pod, price, resources, running
from tests.helpers.objects.prices import cost_of, lookup_in, nanos

GOLD = "gold.storageclass.storage.k8s.io/"
DELETED = "2030-01-01T00:00:00Z"


def sidecar(name: str = "a", **amounts: object) -> Object:
    return {**container(name, **amounts), "restartPolicy": "Always"}


def pod_cost(obj: Object) -> dict[str, Nanos]:
    return cost_of(a_meter("pods"), obj)


@pytest.mark.parametrize("is_init", [False, True])
@pytest.mark.parametrize(
    ("stated", "counted"),
    [
        ({"cpu": "1m/2m"}, {"cpu": "1m/2m"}),
        ({"memory": "1m/2m"}, {"memory": "1m/2m"}),
        ({"disk": "32Mi/64Mi"}, {"disk": "32Mi/64Mi"}),
        ({"pages": "100Mi/100Mi"}, {"pages": "100Mi"}),
        ({"dongle": "3/3"}, {"dongle": "3"}),
        ({"kubernetes.io/batteries": "1/1", "storage": "1"}, {}),
    ],
)
def test_one_container_costs_its_requests_and_limits(stated, counted, is_init) -> None:
    one = container(**stated)

    assert pod_cost(pod(init=[one]) if is_init else pod(one)) == running(**counted)


@pytest.mark.parametrize(
    ("init", "containers", "cpu"),
    [
        ("I4", [1], 4),
        ("I2", [2, 3], 5),
        ("S1", [1], 2),
        ("I5 S1 S2 S3", [1], 7),
        ("I5 S1 S2 I5 S3", [1], 8),
        ("S10 I200", [100], 210),
    ],
)
def test_a_pod_costs_the_most_that_runs_at_one_time(init, containers, cpu) -> None:
    kinds = {"I": container, "S": sidecar}
    first = [kinds[word[0]](cpu=f"{word[1:]}/{word[1:]}") for word in init.split()]
    obj = pod(*(container(cpu=f"{n}/{n}") for n in containers), init=first)

    assert pod_cost(obj) == running(cpu=f"{cpu}/{cpu}")


def test_the_largest_phase_is_found_for_each_resource() -> None:
    obj = pod(
        container(cpu="1/2", memory="150M/100M", dongle=1),
        container(cpu="2/5", memory="25M", dongle=2),
        init=[container(cpu="4/8", memory="100M/200M", dongle=4), container(cpu="1/2", dongle=2)],
    )

    assert pod_cost(obj) == running(cpu="4/8", memory="175M/200M", dongle=4)


def test_overhead_is_added_to_requests_and_to_limits_that_are_not_zero() -> None:
    obj = pod(container(cpu="1/2", memory="0/0"), overhead={"cpu": "1", "memory": "1Gi"})

    assert pod_cost(obj) == running(cpu="2/3", memory="1Gi")


@pytest.mark.parametrize(
    ("own", "of_container", "counted"),
    [
        ({"cpu": "1m/2m"}, {}, {"cpu": "1m/2m"}),
        ({"memory": "1Mi/2Mi"}, {"disk": "32Mi/64Mi"}, {"memory": "1Mi/2Mi", "disk": "32Mi/64Mi"}),
        ({"memory": "6Mi"}, {"memory": "3Mi/9Mi", "cpu": "2m"}, {"memory": "6Mi/9Mi", "cpu": "2m"}),
        ({"disk": "2Mi"}, {"disk": "3Mi"}, {"disk": "3Mi"}),
        ({"pages": "10Mi"}, {"pages": "6Mi", "hugepages-1Gi": "1Gi"}, {"pages": "10Mi", "hugepages-1Gi": "1Gi"}),
    ],
)
def test_resources_of_the_pod_replace_those_of_its_containers(own, of_container, counted) -> None:
    obj = pod(container(**of_container), resources=resources(**own))

    assert pod_cost(obj) == running(**counted)


@pytest.mark.parametrize("is_sidecar", [False, True])
@pytest.mark.parametrize(
    ("spec", "allocated", "actual", "infeasible", "counted"),
    [
        ("4/8", None, "2/4", False, "4/8"),
        ("100m/200m", None, "150m", False, "150m/200m"),
        ("1/1", None, "1/2", False, "1/2"),
        ("1/4", "3", "2/4", False, "3/4"),
        ("4/8", None, "2/4", True, "2/4"),
        ("6", "4", "2", True, "4"),
        ("1/2", "3", None, True, "1/2"),
    ],
)
def test_a_resize_costs_the_largest_size_that_is_feasible(
    spec, allocated, actual, infeasible, counted, is_sidecar
) -> None:
    reported: Object = container(cpu=actual) if actual else {"name": "a"}
    reported["allocatedResources"] = {"cpu": allocated} if allocated else None
    status: Object = {"conditions": INFEASIBLE if infeasible else []}
    if is_sidecar:
        obj = pod(init=[sidecar(cpu=spec)], status={**status, "initContainerStatuses": [reported]})
    else:
        obj = pod(container(cpu=spec), status={**status, "containerStatuses": [reported]})

    assert pod_cost(obj) == running(cpu=counted)


@pytest.mark.parametrize(("generation", "counted"), [(2, 1), (3, 30)])
def test_the_resize_after_an_infeasible_one_is_not_free(generation, counted) -> None:
    verdict = INFEASIBLE[0] | {"observedGeneration": 2}
    status = {"conditions": [verdict], "containerStatuses": [container(cpu=1)]}
    obj = pod(container(cpu=30), status=status)
    obj["metadata"]["generation"] = generation

    assert pod_cost(obj) == running(cpu=counted)


@pytest.mark.parametrize(
    ("wanted", "reason", "counted"), [(1, "Deferred", 8), (9, "Deferred", 9), (9, "Infeasible", 8)]
)
def test_an_init_container_or_a_whole_pod_is_resized_like_a_container(wanted, reason, counted) -> None:
    status = {"conditions": [INFEASIBLE[0] | {"reason": reason}]}
    with_init = pod(init=[container(cpu=wanted)], status=status | {"initContainerStatuses": [container(cpu=8)]})
    whole = pod(container(), resources=resources(cpu=wanted), status=status | {"resources": resources(cpu=8)})

    assert pod_cost(with_init) == pod_cost(whole) == running(cpu=counted)


@pytest.mark.parametrize("phase", ["Succeeded", "Failed"])
def test_a_finished_pod_counts_for_nothing_even_with_charges(phase) -> None:
    pricer = Pricer(a_meter("pods", charges=[{"metrics": "{'example.com/seats': 1}"}]))
    finished = pod(container(cpu=1, dongle=3), status={"phase": phase})

    assert pricer.price(finished, 0, lambda _key: None).usage == {}


def test_a_deleted_pod_is_charged_after_its_grace_period_while_its_node_is_alive() -> None:
    obj = pod(container(cpu=1), nodeName="node", status={"startTime": DELETED})
    obj["metadata"] |= {"deletionTimestamp": DELETED, "deletionGracePeriodSeconds": 1}

    found = price("pods", obj, parse_rfc3339(DELETED).timestamp() + 86400)

    assert found.usage == found.running == running(cpu=1) | nanos({"count/pods": 1})
    assert found.changes_at is None


@pytest.mark.parametrize(("node", "is_lost"), [("", False), ("node", True)])
def test_a_deleted_pod_without_a_kubelet_is_only_counted_after_its_grace_period(node: str, is_lost: bool) -> None:
    obj = pod(container(cpu=1), nodeName=node)
    obj["metadata"] |= {"deletionTimestamp": DELETED, "deletionGracePeriodSeconds": 30}
    end = parse_rfc3339(DELETED).timestamp() + 30

    before = Pricer(a_meter()).price(obj, end, lookup_in(), node_is_lost=is_lost)
    after = Pricer(a_meter()).price(obj, end + 1, lookup_in(), node_is_lost=is_lost)

    assert (before.usage, before.changes_at) == (running(cpu=1) | nanos({"count/pods": 1}), end)
    assert (after.usage, after.changes_at) == (nanos({"count/pods": 1}), None)


def test_a_grace_period_that_overflows_does_not_end_the_charge() -> None:
    # kube-apiserver adds this grace period to the year 2026, and gets the year 1734.
    obj = pod(container(cpu=1))
    obj["metadata"] |= {"deletionTimestamp": "1734-09-22T00:12:43Z", "deletionGracePeriodSeconds": 9_223_372_037}

    found = price("pods", obj, parse_rfc3339("2027-02-01T00:00:00Z").timestamp())

    assert found.usage == running(cpu=1) | nanos({"count/pods": 1})


def test_a_new_pod_cannot_claim_to_be_deleted() -> None:
    metadata = {"deletionTimestamp": "1960-01-01T00:00:00Z", "deletionGracePeriodSeconds": 0}

    assert pod_cost(pod(container(cpu=1)) | {"metadata": metadata}) == running(cpu=1)


def test_dynamic_names_are_charged_only_if_a_quota_limits_them() -> None:
    dynamic = {f"example.com/n{n}": 1 for n in range(40)}
    found = price("pods", pod(container("a", cpu=1, dongle=2, pages="2Mi", **dynamic)))

    charged = found.charged({f"requests.{DONGLE}"})

    assert charged == running(cpu=1, dongle=2) | nanos({"count/pods": 1})
    with pytest.raises(Unpriceable) as refused:
        found.charged(found.dynamic)
    assert mentions(str(refused.value), "45 metrics", 32)


def test_a_pod_cannot_fill_the_meters_memory_with_dynamic_names() -> None:
    dynamic = {f"example.com/n{n}": 1 for n in range(1000)}

    with pytest.raises(Unpriceable) as refused:
        price("pods", pod(container("a", **dynamic)))

    assert mentions(str(refused.value), "1002 metrics", 64)


def test_invented_names_do_not_crowd_out_those_that_quotas_limit() -> None:
    invented = {f"a.example.com/n{n}": 1 for n in range(1000)}
    crowded = pod(container("a", cpu=64, dongle=8, **invented))
    limited = {f"requests.{DONGLE}"}

    least = Pricer(a_meter()).least_price(crowded, 0, limited)

    assert least.charged(limited) == running(cpu=64, dongle=8) | nanos({"count/pods": 1})
    assert len(least.usage) == 64


@pytest.mark.parametrize("memory", ["10E", "1e19", "1e999", "9" * 300 + "Ki"], ids=len)
def test_an_amount_that_is_too_large_is_charged_as_the_largest(memory) -> None:
    absurd = pod(container("a", cpu=64, memory=memory), container("b", memory=memory))

    assert pod_cost(absurd) == running(cpu=64, memory=2**63 - 1)


def volume_claim(size: str, name: str | None = None, allocated: str = "0", **metadata) -> Object:
    return {
        "metadata": metadata,
        "spec": {"resources": {"requests": {"storage": size}}, "storageClassName": name},
        "status": {"allocatedResources": {"storage": allocated}},
    }


@pytest.mark.parametrize(
    ("size", "allocated", "counted"),
    [("10Gi", "0", "10Gi"), ("1001m", "0", "2"), ("5G", "10G", "10G"), ("10G", "5G", "10G")],
)
def test_a_volume_claim_costs_whole_bytes_also_for_its_class(size, allocated, counted) -> None:
    meter = a_meter("persistentvolumeclaims")
    plain = nanos({"persistentvolumeclaims": 1, "requests.storage": counted})
    of_class = {GOLD + metric: n for metric, n in plain.items()}

    assert cost_of(meter, volume_claim(size, None, allocated)) == plain
    assert cost_of(meter, volume_claim(size, "gold", allocated)) == plain | of_class


def test_the_beta_annotation_names_the_class_which_in_a_shoot_is_also_charged_as_pvc() -> None:
    annotations = {"volume.beta.kubernetes.io/storage-class": "gold"}
    claim = volume_claim("1Gi", "iron", annotations=annotations)

    found = price("persistentvolumeclaims", claim, shoot={"spec": {}})

    assert found.dynamic == {"pvc.gold", f"{GOLD}requests.storage", f"{GOLD}persistentvolumeclaims"}
    assert found.usage["pvc.gold"] == found.usage["requests.storage"]


def test_an_empty_beta_annotation_does_not_hide_the_class() -> None:
    claim = volume_claim("1Gi", "gold", annotations={"volume.beta.kubernetes.io/storage-class": ""})
    claim["status"] |= {"phase": "Bound", "capacity": {"storage": "1Gi"}}
    plain = nanos({"persistentvolumeclaims": 1, "requests.storage": "1Gi"})
    of_class = {GOLD + metric: amount for metric, amount in plain.items()}

    found = price("persistentvolumeclaims", claim)

    assert of_class.items() <= found.usage.items()
    assert of_class.items() <= (found.running or {}).items()


@pytest.mark.parametrize(
    ("volume_name", "classes"),
    [("gold", {"gold"}), ("classless", set()), ("missing", {"iron"}), ("a/" * 999, {"iron"})],
    ids=["gold", "classless", "missing", "invalid"],
)
def test_a_claim_has_the_class_of_its_volume_if_that_exists(volume_name: str, classes: set[str]) -> None:
    claim = volume_claim("1Gi", "iron")
    claim["spec"]["volumeName"] = volume_name
    volumes = (
        {"kind": "PersistentVolume", "metadata": {"name": name}, "spec": spec}
        for name, spec in (("gold", {"storageClassName": "gold"}), ("classless", {}))
    )

    found = cost_of(a_meter("persistentvolumeclaims"), claim, *volumes)

    assert {metric.partition(".")[0] for metric in found if ".storageclass." in metric} == classes


@pytest.mark.parametrize(
    ("owner", "phase", "storage_class"),
    [
        pytest.param({"name": "first", "uid": "1"}, "Pending", "iron", id="bound to another claim"),
        pytest.param({"name": "first"}, "Pending", "iron", id="reserved for another claim"),
        pytest.param({"name": "data", "namespace": "other"}, "Pending", "iron", id="reserved in another namespace"),
        pytest.param({"name": "data", "uid": "1"}, "Pending", "iron", id="released by a claim of the same name"),
        pytest.param({"name": "data"}, "Pending", "gold", id="reserved for this claim"),
        pytest.param({"name": "data", "uid": "2"}, "Pending", "gold", id="being bound to this claim"),
        pytest.param({"name": "first", "uid": "1"}, "Bound", "gold", id="an outdated copy of the volume"),
    ],
)
def test_a_claim_does_not_take_the_class_of_another_claims_volume(owner, phase, storage_class) -> None:
    claim = volume_claim("500Gi", "iron")
    claim["metadata"] = {"namespace": "dev", "name": "data", "uid": "2"}
    claim["spec"]["volumeName"] = "disk"
    claim["status"]["phase"] = phase
    spec = {"storageClassName": "gold", "claimRef": {"namespace": "dev"} | owner}
    volume = {"kind": "PersistentVolume", "metadata": {"name": "disk"}, "spec": spec}

    found = cost_of(a_meter("persistentvolumeclaims"), claim, volume)

    assert {metric.partition(".")[0] for metric in found if ".storageclass." in metric} == {storage_class}


def test_a_class_that_no_quota_could_name_does_not_make_a_claim_free() -> None:
    found = cost_of(a_meter("persistentvolumeclaims"), volume_claim("1Gi", "Not A Name"))

    assert found == nanos({"persistentvolumeclaims": 1, "requests.storage": "1Gi"})


@pytest.mark.parametrize(
    ("kind", "node_ports", "allocate", "counted"),
    [
        ("ClusterIP", [0], None, {}),
        ("NodePort", [0, 0], None, {"nodeports": 2}),
        ("LoadBalancer", [], None, {"loadbalancers": 1}),
        ("LoadBalancer", [0, 30000], None, {"loadbalancers": 1, "nodeports": 2}),
        ("LoadBalancer", [0, 0], True, {"loadbalancers": 1, "nodeports": 2}),
        ("LoadBalancer", [0, 0], False, {"loadbalancers": 1}),
        ("LoadBalancer", [0, 30000], False, {"loadbalancers": 1, "nodeports": 1}),
    ],
)
def test_a_service_costs_its_load_balancer_and_node_ports(kind, node_ports, allocate, counted) -> None:
    ports = [{"nodePort": port} if port else {} for port in node_ports]
    spec = {"type": kind, "ports": ports, "allocateLoadBalancerNodePorts": allocate}

    found = cost_of(a_meter("services"), {"metadata": {}, "spec": spec})

    assert found == nanos({"services": 1} | {f"services.{k}": n for k, n in counted.items()})


@pytest.mark.parametrize(
    ("namespace", "name", "nginx", "is_charged"),
    [
        ("kube-system", "vpn-shoot", False, False),
        ("kube-system", "addons-nginx-ingress-controller", True, False),
        ("kube-system", "addons-nginx-ingress-controller", False, True),
        ("kube-system", "other", True, True),
        ("default", "vpn-shoot", True, True),
    ],
)
def test_a_shoot_pays_for_each_load_balancer_once(namespace, name, nginx, is_charged) -> None:
    shoot = {"spec": {"addons": {"nginx-ingress": {"enabled": nginx}}}}
    service = {"metadata": {"namespace": namespace, "name": name}, "spec": {"type": "LoadBalancer"}}

    assert ("loadbalancer" in price("services", service, shoot=shoot).usage) is is_charged


def test_a_node_costs_its_capacity() -> None:
    capacity = {"cpu": "8", "memory": "32Gi", "nvidia.com/gpu": "2", "pods": "110"}

    found = cost_of(a_meter("nodes"), {"metadata": {}, "status": {"capacity": capacity}})

    assert found == nanos({"nodes.cpu": 8, "nodes.memory": "32Gi", "nodes.gpu": 2})


def test_an_update_of_a_built_in_amount_does_not_keep_the_charge() -> None:
    pricer = Pricer(a_meter("persistentvolumeclaims", charges=[{"metrics": "fail('unknown')"}]))

    def volume(size: str, **spec: str) -> Object:
        return {"metadata": {}, "spec": {"resources": {"requests": {"storage": size}}, **spec}}

    assert pricer.keeps_charge(volume("1Gi", volumeName="bound"), volume("1Gi"), 0)
    assert not pricer.keeps_charge(volume("2Gi"), volume("1Gi"), 0)
