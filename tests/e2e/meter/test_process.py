"""The meter as a process: its webhook configuration, its port, and how it starts and ends."""

import threading
from concurrent.futures import ThreadPoolExecutor
from itertools import count
from urllib.parse import urlsplit

import pytest

from apis.garden.v1beta1.common.fields import enforced_condition
from apis.meta.encoding.codec import encode
from quotaapi.meter.installation.configuration import NAME
from tests.helpers.documented import example
from tests.helpers.facts import mentions
from tests.helpers.kubernetes.cluster import Object, RealCluster, try_create
from tests.helpers.kubernetes.metering import WEBHOOKS
from tests.helpers.kubernetes.people import allow_everywhere, person, refusal
from tests.helpers.meter.process import run_meter
from tests.helpers.objects.builders import a_core, a_meter, a_pod

pytestmark = [pytest.mark.e2e, pytest.mark.timeout(600)]


def meter_webhooks(cluster: RealCluster) -> list[Object]:
    """Returns the webhooks without the probe and without their paths, which change."""
    listed = cluster.get(WEBHOOKS, f"--field-selector=metadata.name={NAME}")["items"]
    found = listed[0].get("webhooks", []) if listed else []
    return [webhook | {"clientConfig": {}} for webhook in found[:-1]]


def test_a_pod_that_calls_the_webhook_itself_reserves_nothing(cluster, metering) -> None:
    team = metering.team({"pods": "1"})
    (meter,) = metering.start()
    metering.enforce(team.meter())
    pod = a_pod("forged", team.namespaces[0])
    pod["metadata"]["uid"] = "1"
    request = {
        "uid": "2",
        "operation": "CREATE",
        "kind": {"group": "", "version": "v1", "kind": "Pod"},
        "resource": {"group": "", "version": "v1", "resource": "pods"},
        "namespace": team.namespaces[0],
        "name": "forged",
        "object": pod,
    }
    review = encode({"apiVersion": "admission.k8s.io/v1", "kind": "AdmissionReview", "request": request})
    real, *_, probe = (
        urlsplit(webhook["clientConfig"]["url"]).path for webhook in cluster.get(WEBHOOKS, NAME)["webhooks"]
    )
    guesses = ("/", "/review", "/review/", real[:-1], real + "0", real.partition("-")[0])

    assert {meter.request("POST", path, review)[0] for path in guesses} == {403, 404}
    assert meter.request("POST", probe, review)[0] == 200
    assert team.claims() == []

    assert meter.request("POST", real, review)[0] == 200
    assert team.used() == {"pods": "1"}
    pending = 'quotaapi_meter_pending_claims{meter="pods"} 1\n'
    cluster.wait(lambda: pending in meter.request("GET", "/metrics")[1])
    assert real.partition("-")[2] not in meter.log() + meter.request("GET", "/metrics")[1]


def test_a_webhook_that_is_edited_or_deleted_is_repaired(cluster, metering) -> None:
    team = metering.team({"pods": "0"})
    metering.start()
    metering.enforce(team.meter())
    installed = meter_webhooks(cluster)
    secret = ("secret", NAME, "-n", "kube-system")
    credentials = cluster.get(*secret)["data"]
    never = [{"op": "add", "path": "/webhooks/0/objectSelector/matchLabels", "value": {"a": "b"}}]

    cluster.kubectl("patch", WEBHOOKS, NAME, "--type=json", "-p", encode(never).decode())
    cluster.wait(lambda: meter_webhooks(cluster) == installed)
    cluster.kubectl("delete", f"{WEBHOOKS}/{NAME}", f"secret/{NAME}", "-n", "kube-system")
    cluster.wait(lambda: meter_webhooks(cluster) == installed)
    cluster.wait(lambda: cluster.kubectl("get", *secret, check=False).returncode == 0)
    cluster.wait(lambda: cluster.get(*secret).get("data") == credentials)

    # kube-apiserver loads a configuration some time after it has stored it.
    pod = a_pod("one", team.namespaces[0])
    cluster.wait(lambda: b"exceeded quota" in try_create(cluster, pod, "--dry-run=server").stderr)
    metering.enforce(team.meter(action="Observe"))
    cluster.wait(lambda: NAME.encode() not in cluster.kubectl("get", WEBHOOKS).stdout)


def test_without_a_meter_only_requests_that_may_cost_more_are_refused(cluster: RealCluster, metering) -> None:
    team = metering.team({"pods": "9"})
    (here,) = team.namespaces
    named = {"key": "kubernetes.io/metadata.name", "operator": "In"}
    selector = {"matchExpressions": [named | {"values": [here, "kube-system", "quotaapi"]}]}
    owned = {"name": "owned", "expression": "has(object.metadata.ownerReferences)"}
    (meter,) = metering.start()
    metering.enforce(
        a_meter("pods", namespaceSelector=selector),
        team.meter("persistentvolumeclaims"),
        team.meter("configmaps", variables=[owned], charges=[{"metrics": '{"example.com/x": 1}'}]),
        team.meter("secrets", action="Warn"),
    )
    size = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}}
    pod = a_pod("old", here)
    config = a_core("ConfigMap", "old", here)
    for obj in (pod, config):
        obj["metadata"]["finalizers"] = ["example.com/hold"]
    cluster.apply(pod, config, a_core("PersistentVolumeClaim", "old", here, spec=size))

    def patch(target: str, change: Object) -> str:
        arguments = ("patch", target, "-n", here, "--type=merge", "-p", encode(change).decode())
        return cluster.kubectl(*arguments, check=False).stderr.decode()

    meter.kill9()

    assert "failed calling webhook" in refusal(try_create(cluster, a_pod("new", here)))
    owner = {"apiVersion": "v1", "kind": "Pod", "name": "old", "uid": "1"}
    for change in ({"data": {"a": "b"}}, {"metadata": {"ownerReferences": [owner]}}):
        assert "failed calling webhook" in patch("configmap/old", change)
    assert try_create(cluster, a_core("Secret", "new", here)).returncode == 0
    for own in ("kube-system", "quotaapi"):
        assert try_create(cluster, a_pod("new", own), "--dry-run=server").returncode == 0
    for target in ("pod/old", "pvc/old"):
        assert patch(target, {"metadata": {"labels": {"a": "b"}, "annotations": {"a": "b"}}}) == ""
    cluster.kubectl("delete", "pod/old", "configmap/old", "-n", here, "--wait=false")
    for target in ("pod/old", "configmap/old"):
        assert patch(target, {"metadata": {"finalizers": None}}) == ""


def test_a_webhook_that_kube_apiserver_cannot_reach_is_not_in_force(cluster, metering) -> None:
    team = metering.team({"pods": "1"})
    (meter,) = metering.start(address=lambda _port: "--url=https://127.0.0.1:1")

    cluster.apply(team.meter(action="Warn"))

    cluster.wait(lambda: "connection refused" in str(cluster.get("meter", "pods")["status"]))
    assert [condition["reason"] for condition in metering.conditions("pods")] == ["WebhookNotInForce"]
    assert "the webhook is not active" in meter.log()


@pytest.mark.exhaustive
def test_a_rolling_restart_fails_no_create(cluster, metering) -> None:
    team = metering.team({"pods": "100000"})
    replicas = metering.start(replicas=2)
    metering.enforce(team.meter())
    done = threading.Event()
    numbers = count()

    def failures() -> list[bytes]:
        found = []
        while not done.is_set():
            pods = [a_pod(f"pod-{next(numbers)}", team.namespaces[0]) for _ in range(10)]
            found.append(try_create(cluster, {"apiVersion": "v1", "kind": "List", "items": pods}))
        return [result.stderr for result in found if result.returncode]

    with ThreadPoolExecutor() as pool:
        writers = [pool.submit(failures) for _ in range(2)]
        try:
            for replica in replicas:
                assert replica.stop() == 0
                replica.start()
        finally:
            done.set()

    assert [writer.result() for writer in writers] == [[], []]


def test_uninstalling_removes_what_belongs_to_that_cluster(cluster, metering) -> None:
    team = metering.team({"pods": "1"})
    (meter,) = metering.start("--cluster=east")
    metering.enforce(team.meter())
    cluster.apply(a_pod("one", team.namespaces[0]))
    uninstall = ("--uninstall", f"--kubeconfig={cluster.admin}")

    assert "kept: it belongs to cluster east" in run_meter(*uninstall, "--cluster=west").stdout
    assert meter.stop() == 0
    installed = meter_webhooks(cluster)
    assert installed
    assert len(team.claims()) == 1

    allow_everywhere(cluster, "hasty", "list", "namespaces")
    hasty = (f"--kubeconfig={person(cluster, 'hasty')}", f"--quota-kubeconfig={cluster.admin}", "--cluster=east")
    unchecked = run_meter("--uninstall", *hasty)
    assert (unchecked.returncode, len(team.claims())) == (1, 1), unchecked.stdout
    assert mentions(unchecked.stderr, "webhook")

    gone = run_meter("--uninstall", f"--quota-kubeconfig={cluster.admin}", "--cluster=east")
    assert "claims of cluster east released: 1" in gone.stdout, gone.stderr
    assert (meter_webhooks(cluster), team.claims(), team.used()) == (installed, [], {"pods": "0"})
    assert not cluster.get("meteredcluster", "east")["status"].get("meters")

    _, documented = example("docs/tasks/meter.md", "uninstall").splitlines()
    assert mentions(run_meter(*uninstall).stdout, documented, "claims of cluster east released: 0")
    left = cluster.kubectl("get", f"{WEBHOOKS},secrets", "-n", "kube-system", "-o", "name")
    assert NAME.encode() not in left.stdout


def test_a_quota_says_that_it_is_not_enforced_in_an_excluded_namespace(cluster: RealCluster, metering) -> None:
    team = metering.team({"pods": "0"}, namespaces=2)
    limited, excluded = team.namespaces
    metering.start(f"--exclude-namespace={excluded}")
    metering.enforce(team.meter())

    def enforced() -> Object:
        return enforced_condition(team.quota()) or {}

    cluster.wait(lambda: enforced().get("reason") == "NamespacesNotMetered")
    assert mentions(enforced()["message"], excluded)
    assert try_create(cluster, a_pod("new", excluded)).returncode == 0
    assert "exceeded quota" in refusal(try_create(cluster, a_pod("new", limited)))
