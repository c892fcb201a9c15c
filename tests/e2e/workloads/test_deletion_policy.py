"""The deletion policy, behind a real kube-apiserver. `tests/node/test_hostile_tenants.py` adds a real kubelet."""

import re
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from functools import partial
from pathlib import Path
from uuid import uuid4

import pytest

from apis.garden.v1beta1.metering.meter import DELETION_POLICY_LABEL, EXEMPT
from apis.meta.encoding import codec
from quotaapi.cli.doctor.command import run as doctor
from tests.helpers.documented import example
from tests.helpers.fakes.webhooks import WebhookServer, configuration, mutate
from tests.helpers.kubernetes.applications import a_workload, pod_spec_of
from tests.helpers.kubernetes.cluster import Object, RealCluster
from tests.helpers.objects.builders import a_core, a_pod
from tests.helpers.server.chart import rendered
from tests.helpers.server.process import ROOT

pytestmark = pytest.mark.e2e

POLICIES = ROOT / example("docs/reference/security.md", "deletion-policy").split()[-1]
METERED = "quota.garden.sapcloud.io/metered"

MAIN = {"name": "main", "image": "main"}
OTHER = {"name": "other", "image": "other"}
COMMAND = {"exec": {"command": ["true"]}}
STALLING: dict[str, Object] = {
    "post-start": {"containers": [MAIN | {"lifecycle": {"postStart": COMMAND}}]},
    "two-containers": {"containers": [MAIN, OTHER]},
    "sidecar": {"initContainers": [OTHER | {"restartPolicy": "Always"}]},
    "patient-probe": {"containers": [MAIN | {"startupProbe": COMMAND | {"terminationGracePeriodSeconds": 6}}]},
}
"""Parts of a pod's spec that can hold up the kubelet, whatever the pod's grace period is."""
UNPROTECT = ("--type=merge", '--patch={"metadata":{"finalizers":null}}', "--dry-run=server")


@pytest.fixture
def namespace(cluster: RealCluster) -> Iterator[str]:
    """A metered namespace under the policy, in which the user `tenant` has the role `edit`."""
    name = f"team-{uuid4().hex[:8]}"
    cluster.kubectl("apply", "-f", str(POLICIES))
    cluster.kubectl("create", "namespace", name)
    cluster.kubectl("label", "namespace", name, f"{METERED}=true")
    cluster.kubectl("create", "rolebinding", "edit", "-n", name, "--clusterrole=edit", "--user=tenant")
    cluster.kubectl("wait", "-n", name, "serviceaccount/default", "--for=create", "--timeout=100s")
    yield name
    cluster.kubectl("delete", "-f", str(POLICIES), "--ignore-not-found")
    cluster.kubectl("delete", "namespace", name, "--wait=false")


def refusing_policy(cluster: RealCluster, namespace: str, *arguments: str, body: object = None) -> str:
    """Runs kubectl as the tenant. Returns the name of the policy that refused, or an empty string on success."""
    stdin = codec.encode(body)
    done = cluster.kubectl("--as=tenant", "-n", namespace, *arguments, stdin=stdin, check=False)
    if done.returncode == 0:
        return ""
    assert b"denied request" in done.stderr, done.stderr
    assert b"resulted in error" not in done.stderr, done.stderr
    return done.stderr.decode().partition("ValidatingAdmissionPolicy '")[2].partition("'")[0]


def test_tenants_cannot_remove_what_is_in_use(cluster: RealCluster, namespace: str) -> None:
    """Runs all checks of the deletion policies.

    This is one test, because kube-apiserver takes a moment to notice that policies were deleted and created again.
    """
    check_types(cluster)
    check_pods(cluster, namespace)
    check_claims(cluster, namespace)
    check_exemption(cluster, namespace)


def check_exemption(cluster: RealCluster, namespace: str) -> None:
    hasty = bound_pod("hasty", namespace, STALLING["sidecar"] | {"terminationGracePeriodSeconds": 0})
    cluster.kubectl("label", "namespace", namespace, f"{DELETION_POLICY_LABEL}={EXEMPT}")

    cluster.wait(lambda: not refusing_policy(cluster, namespace, "create", "-f-", body=hasty))
    assert refusing_policy(cluster, namespace, "delete", "pod/hasty", "--force") == ""
    assert refusing_policy(cluster, namespace, "patch", "pvc/data", *UNPROTECT) == ""


def check_pods(cluster: RealCluster, namespace: str) -> None:
    attempt = partial(refusing_policy, cluster, namespace)
    force = ("--force", "--grace-period=0")

    def pod(name: str, **spec: object) -> Object:
        obj = a_pod(name, namespace)
        obj["spec"] |= spec
        return obj

    def evict(seconds: int | None) -> str:
        options = {"gracePeriodSeconds": seconds}
        eviction = a_core("Eviction", "bound", namespace, deleteOptions=options)
        path = f"/api/v1/namespaces/{namespace}/pods/bound/eviction?dryRun=All"
        return attempt("create", "--raw", path, "-f-", body=eviction | {"apiVersion": "policy/v1"})

    hasty = pod("hasty", terminationGracePeriodSeconds=0, **STALLING["post-start"])
    node = a_core("Node", namespace)
    cluster.apply(node, pod("bound", nodeName=namespace), pod("unscheduled", **STALLING["post-start"]))
    try:
        cluster.wait(lambda: bool(attempt("create", "--dry-run=server", "-f-", body=hasty)))
        check_forced_deletions(cluster, namespace)
        check_pods_without_a_grace_period(cluster, namespace)
        check_forged_deletions(cluster, namespace)
        assert attempt("delete", "pod/bound", "--grace-period=3600", "--wait=false") == ""
        assert attempt("delete", "pod/bound", *force) == "quotaapi-pod-deletion"
        cluster.wait(lambda: evict(0) == "quotaapi-pod-eviction")
        assert [evict(seconds) for seconds in (None, 5, 6)] == ["", "", "quotaapi-pod-eviction"]
        assert attempt("delete", "pod/bound", "--now", "--wait=false") == ""
        assert attempt("delete", "pod/bound", *force) == "quotaapi-pod-deletion"
        assert attempt("delete", "pod/unscheduled", *force) == ""
        cluster.kubectl("delete", "-n", namespace, "pod/bound", *force)
    finally:
        cluster.kubectl("delete", "node", namespace)


def bound_pod(name: str, namespace: str, spec: Object) -> Object:
    return a_core("Pod", name, namespace, spec={"nodeName": namespace, "containers": [MAIN]} | spec)


def check_forced_deletions(cluster: RealCluster, namespace: str) -> None:
    probed: Object = {"containers": [MAIN | {"livenessProbe": COMMAND}]}
    allowed: dict[str, Object] = {
        "plain": {},
        "pre-stop": {"containers": [MAIN | {"lifecycle": {"preStop": COMMAND}, "readinessProbe": COMMAND}]},
        "short-grace": probed | {"terminationGracePeriodSeconds": 5, "activeDeadlineSeconds": 60},
    }
    refused: dict[str, Object] = STALLING | {
        "probed": probed,
        "deadline": {"activeDeadlineSeconds": 60},
        "changed": {},
        "long-grace": {"terminationGracePeriodSeconds": 31},
    }
    specs = allowed | refused
    cluster.apply(*(bound_pod(name, namespace, spec) for name, spec in specs.items()))
    cluster.kubectl("set", "image", "-n", namespace, "pod/changed", "pod/short-grace", "main=new")
    force = ("delete", "--force", "--grace-period=0", "pod")

    assert {name for name in specs if refusing_policy(cluster, namespace, *force, name)} == refused.keys()
    kept = cluster.get("-n", namespace, "pods", *refused)["items"]
    assert not any("deletionTimestamp" in pod["metadata"] for pod in kept)
    cluster.kubectl("-n", namespace, *force, *refused)


def check_pods_without_a_grace_period(cluster: RealCluster, namespace: str) -> None:
    attempt = partial(refusing_policy, cluster, namespace)
    policy = "quotaapi-pod-deletion"
    no_grace: Object = {"terminationGracePeriodSeconds": 0}
    for name, spec in STALLING.items():
        assert attempt("create", "-f-", body=bound_pod(name, namespace, spec | no_grace)) == policy

    # JupyterHub's image puller has an init container for each image.
    assert attempt("create", "-f-", body=bound_pod("puller", namespace, no_grace | {"initContainers": [OTHER]})) == ""
    debugged = cluster.kubectl("debug", "-n", namespace, "puller", "--image=other", check=False)
    assert b"more than one container" in debugged.stderr
    assert attempt("delete", "pod/puller", "--grace-period=6", "--wait=false") == policy
    assert attempt("delete", "pod/puller") == ""


def check_forged_deletions(cluster: RealCluster, namespace: str) -> None:
    """Server-side apply can create a pod with the metadata of a deletion, which an ordinary create clears."""
    attempt = partial(refusing_policy, cluster, namespace)
    policy = "quotaapi-pod-deletion"
    apply = ("apply", "--server-side", "-f-")
    force = ("delete", "--force", "--grace-period=0", "pod")

    def forged(name: str, **metadata: object) -> Object:
        pod = bound_pod(name, namespace, STALLING["post-start"])
        pod["metadata"] |= {"deletionGracePeriodSeconds": 0, **metadata}
        return pod

    assert attempt(*apply, body=forged("no-grace")) == ""
    assert attempt(*force, "no-grace") == policy

    deleted = forged("deleted", deletionTimestamp="2100-01-01T00:00:00Z")
    assert attempt(*apply, body=deleted) == policy
    assert attempt("create", "-f-", body=deleted) == ""
    assert attempt(*force, "deleted") == policy
    cluster.kubectl("-n", namespace, *force, "no-grace", "deleted")


def check_claims(cluster: RealCluster, namespace: str) -> None:
    attempt = partial(refusing_policy, cluster, namespace)
    size = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}}
    volume = a_core("PersistentVolumeClaim", "data", namespace, spec=size)
    devices = a_core("ResourceClaim", "gpu", namespace, spec={})
    devices["apiVersion"] = "resource.k8s.io/v1"
    devices["metadata"]["finalizers"] = ["resource.kubernetes.io/delete-protection"]
    cluster.apply(volume, devices)

    for claim in ("pvc/data", "resourceclaim/gpu"):
        cluster.wait(partial(lambda name: bool(attempt("patch", name, *UNPROTECT)), claim))
        assert attempt("label", claim, "team=vision") == ""
        cluster.kubectl("patch", "-n", namespace, claim, *UNPROTECT)
    check_forgeries(cluster, namespace, devices)


def check_forgeries(cluster: RealCluster, namespace: str, claim: Object) -> None:
    attempt = partial(refusing_policy, cluster, namespace)
    policy = "quotaapi-resource-claim-protection"
    annotation = "resource.kubernetes.io/extended-resource-claim"
    create = ("create", "--dry-run=server", "--validate=false", "-f", "-")
    forged = claim | {"metadata": {"name": "forged", "annotations": {annotation: "true"}}}
    assert attempt(*create, body=claim | {"metadata": {"name": "plain"}}) == ""
    assert attempt(*create, body=forged) == policy
    cluster.kubectl("--as=system:kube-scheduler", "-n", namespace, *create, stdin=codec.encode(forged))

    annotate = ("annotate", "resourceclaim/gpu", f"{annotation}=true")
    assert attempt(*annotate) == policy
    cluster.kubectl("-n", namespace, *annotate)
    owner = {"apiVersion": "v1", "kind": "Pod", "name": "waiting", "uid": "1"}
    patch = codec.encode({"metadata": {"ownerReferences": [owner]}}).decode()
    assert attempt("patch", "resourceclaim/gpu", "-p", patch) == policy
    assert attempt("label", "resourceclaim/gpu", "app=train") == ""


def check_types(cluster: RealCluster) -> None:
    def statuses() -> list[Object]:
        found = cluster.get("-f", str(POLICIES))["items"]
        return [obj.get("status", {}) for obj in found if not obj["kind"].endswith("Binding")]

    cluster.wait(lambda: all("typeChecking" in status for status in statuses()))

    assert [status["typeChecking"] for status in statuses()] == [{}] * 4


def test_a_rollout_only_warns_and_doctor_names_what_the_policy_refuses(cluster, namespace, capsys, tmp_path) -> None:
    no_grace: Object = {"terminationGracePeriodSeconds": 0}
    harmless: dict[str, Object] = {
        "plain": no_grace,
        "init": no_grace | {"initContainers": [OTHER]},
        "probed": no_grace | {"containers": [MAIN | {"livenessProbe": COMMAND}]},
        "graceful": STALLING["sidecar"],
        "injected": no_grace,
    }
    specs = {name: spec | no_grace for name, spec in STALLING.items()} | harmless
    workloads = [a_workload("Deployment", name, replicas=0) for name in specs]
    workloads += (a_workload(kind, "sidecar") for kind in ("CronJob", "DaemonSet", "Job", "StatefulSet", "Pod"))
    for workload in workloads:
        workload["metadata"]["namespace"] = namespace
        pod_spec_of(workload["spec"].get("jobTemplate", workload)).update(specs[workload["metadata"]["name"]])

    def try_pod(name: str) -> subprocess.CompletedProcess[bytes]:
        pod = codec.encode(bound_pod("trial", namespace, specs[name]))
        return cluster.kubectl("create", "--dry-run=server", "-f-", stdin=pod, check=False)

    def diagnosis() -> tuple[str, set[str]]:
        doctor([f"--kubeconfig={cluster.admin}"])
        output = capsys.readouterr().out
        return output, set(re.findall(rf"\* (\S+) in {namespace}", output))

    cluster.apply(*rendered({"meter": {"action": "Warn"}}, only="deletion-policy.yaml").values())
    cluster.wait(lambda: b"Warning" in try_pod("sidecar").stderr)
    cluster.apply(*workloads)
    warned = {name for name in specs if try_pod(name).stderr}
    expected = {f"{w['kind']}/{w['metadata']['name']}" for w in workloads if w["metadata"]["name"] in warned}
    output, named = diagnosis()
    assert warned == STALLING.keys()
    assert named == expected
    assert "would refuse" in output

    cluster.kubectl("apply", "-f", str(POLICIES))
    with injecting_sidecar(cluster, namespace, tmp_path):
        output, named = diagnosis()
    assert named == expected | {"Deployment/injected"}
    assert "would refuse" not in output

    cluster.wait(lambda: try_pod("sidecar").returncode != 0)
    cluster.kubectl(*example("docs/tasks/troubleshooting.md", "lift-policy").replace("\\\n", "").split()[1:])
    cluster.wait(lambda: not try_pod("sidecar").stderr)
    assert diagnosis()[1] == expected
    cluster.kubectl("label", "namespace", namespace, f"{DELETION_POLICY_LABEL}={EXEMPT}")
    assert diagnosis()[1] == set()


@contextmanager
def injecting_sidecar(cluster: RealCluster, namespace: str, folder: Path) -> Iterator[None]:
    """Adds a container to the new pods that have the label `app: injected`."""
    with WebhookServer(folder) as hooks:
        webhook = hooks.webhook(
            "mesh.example.com",
            mutate({"op": "add", "path": "/spec/containers/-", "value": OTHER}),
            rules=[{"apiGroups": [""], "apiVersions": ["v1"], "resources": ["pods"], "operations": ["CREATE"]}],
            objectSelector={"matchLabels": {"app": "injected"}},
        )
        cluster.apply(configuration("Mutating", namespace, webhook))
        run = ("run", "trial", "-n", namespace, "--image=main", "--labels=app=injected", "--dry-run=server", "-o=json")
        try:
            cluster.wait(lambda: b'"other"' in cluster.kubectl(*run).stdout)
            yield
        finally:
            cluster.kubectl("delete", "mutatingwebhookconfiguration", namespace)
