"""The roles for claims, and claims in a namespace that is deleted."""

import pytest

from quotaapi.cli.register.roles import cluster_roles
from tests.helpers.kubernetes.cluster import Object, RealCluster
from tests.helpers.kubernetes.people import Hands, hands, person, refusal, user_with_role, wait_allowed
from tests.helpers.objects.builders import a_claim, a_core, a_meter, a_metered_claim, a_metered_cluster

pytestmark = [pytest.mark.e2e, pytest.mark.timeout(600)]

OBSERVE = ("--subresource=status", "--type=merge", "-p", '{"status":{"observed":{"cpu":"30"}}}')


def holder(cluster: RealCluster, namespace: str, *roles: str) -> Hands:
    """Returns a user with roles of this server, of which the last allows to create claims."""
    name = f"{roles[0]}-{namespace}"
    for role in roles:
        cluster.kubectl(
            *("create", "rolebinding", f"{name}-{role}", "-n", namespace),
            *(f"--clusterrole=quotaapi:{role}", f"--user={name}"),
        )
    who = person(cluster, name)
    wait_allowed(cluster, who, "create", "quotaclaims.garden.sapcloud.io", "-n", namespace)
    return Hands(cluster, who, namespace)


def of_a_pod(namespace: str, name: str = "pod", metrics: dict[str, str] | None = None) -> Object:
    return a_claim(name, metrics, namespace=namespace, objectRef={"cluster": "east", "resource": "pods"})


def test_a_user_reads_claims_but_neither_writes_nor_deletes_them(cluster, namespace) -> None:
    cluster.apply(a_claim(namespace=namespace))
    may = hands(cluster, namespace, "admin")

    denied = [
        may.create(a_claim("mine", namespace=namespace)),
        may.label("qc/claim"),
        may("patch", "qc/claim", *OBSERVE),
        may("delete", "qc/claim"),
        may("get", "qc", "--all-namespaces"),
    ]

    assert may("get", "qc/claim") == may("explain", "qc.spec.objectRef.cluster") == ""
    assert [text for text in denied if "cannot" not in text] == []


def test_a_claimant_can_neither_observe_nor_touch_the_claims_of_a_cluster(cluster, namespace) -> None:
    cluster.apply(of_a_pod(namespace))
    may = holder(cluster, namespace, "claimant")
    collection = f"/apis/garden.sapcloud.io/v1beta1/namespaces/{namespace}/quotaclaims"

    assert may.create(a_claim(namespace=namespace)) == ""
    denied = [
        may("patch", "qc/claim", *OBSERVE),
        may.create(of_a_pod(namespace, "mine")),
        may.label("qc/pod"),
        may("delete", "qc/pod"),
        may("delete", "--raw", collection),
    ]

    assert "quotaclaims/status" in denied[0]
    assert [text for text in denied[1:] if "meteredclusters/east" not in text] == []
    assert may("get", "qc/pod") == ""


def test_an_observer_counts_what_exists_until_a_deleted_namespace_is_gone(cluster, namespace) -> None:
    may = holder(cluster, namespace, "claim-observer", "claimant")
    held = a_claim("pod", namespace=namespace)
    held["metadata"]["finalizers"] = ["example.com/exists"]
    assert may.create(held) == ""
    assert may("patch", "qc/pod", *OBSERVE) == ""

    cluster.kubectl("delete", "namespace", namespace, "--wait=false")
    cluster.wait(lambda: "deletionTimestamp" in cluster.get("qc", "pod", "-n", namespace)["metadata"])

    assert cluster.get("squota", "quota", "-n", namespace)["status"]["used"] == {"cpu": "30"}
    admin = Hands(cluster, cluster.admin, namespace)
    assert admin("patch", "qc/pod", *OBSERVE[:-1], '{"status":{"observed":{"cpu":"40"}}}') == ""
    assert cluster.get("squota", "quota", "-n", namespace)["status"]["used"] == {"cpu": "40"}
    assert admin.create(of_a_pod(namespace, "late", {})) == ""
    assert admin("patch", "qc/pod", "--type=merge", "-p", '{"metadata":{"finalizers":null}}') == ""
    cluster.kubectl("wait", "--for=delete", f"namespace/{namespace}", "--timeout=120s")


def test_a_meter_with_a_role_binding_keeps_the_claims_of_one_namespace(cluster, namespace) -> None:
    cluster.apply(a_meter("podtemplates", action="Observe"))
    cluster.apply(a_metered_cluster(namespace))
    user = {"kind": "User", "name": f"meter-{namespace}"}
    cluster.apply(*(obj for obj in cluster_roles(namespace, user) if obj["metadata"]["name"].endswith(":charge")))
    meter = holder(cluster, namespace, "meter")
    claimant = holder(cluster, namespace, "claimant")
    claim = a_metered_claim(resource="podtemplates")
    claim["metadata"]["namespace"] = namespace
    claim["spec"]["objectRef"]["cluster"] = namespace
    release = ("patch", "qc/claim", "--type=merge", "-p", '{"metadata":{"finalizers":null}}')

    assert meter.create(claim) == meter("patch", "qc/claim", *OBSERVE) == ""
    assert meter("get", "squota,aq,qc") == ""
    denied = [
        meter("get", "meters"),
        claimant(*release),
        meter("get", "qc", "--all-namespaces"),
        meter("patch", "meter/podtemplates", *OBSERVE),
        meter("delete", "meter/podtemplates"),
        meter.label("squota/quota"),
    ]

    cluster.kubectl("delete", "meter/podtemplates")
    assert [text for text in denied if "cannot" not in text] == []
    cluster.kubectl("wait", "--for=delete", "qc/claim", "-n", namespace, "--timeout=120s")
    cluster.kubectl("delete", "meteredcluster", namespace)


def test_a_user_cannot_read_meters_whose_status_names_other_namespaces(cluster, namespace) -> None:
    who = user_with_role(cluster, namespace, "admin", f"admin-{namespace}")
    root = "/apis/garden.sapcloud.io/v1beta1"

    def get(path: str) -> str:
        return refusal(cluster.kubectl("get", "--raw", path, config=who, check=False))

    assert "Forbidden" in get(f"{root}/meters")
    assert "NotFound" in get(f"{root}/namespaces/{namespace}/meters")


def test_a_claim_goes_with_its_owner(cluster, namespace) -> None:
    cluster.apply(a_core("ConfigMap", "job", namespace))
    uid = cluster.get("configmap", "job", "-n", namespace)["metadata"]["uid"]
    claim = a_claim(metrics={"cpu": "2"}, namespace=namespace)
    claim["metadata"]["ownerReferences"] = [{"apiVersion": "v1", "kind": "ConfigMap", "name": "job", "uid": uid}]
    cluster.apply(claim)

    cluster.kubectl("delete", "configmap", "job", "-n", namespace)

    cluster.kubectl("wait", "--for=delete", "qc/claim", "-n", namespace, "--timeout=120s")
    assert cluster.get("squota", "quota", "-n", namespace)["status"]["used"] == {"cpu": "0"}
