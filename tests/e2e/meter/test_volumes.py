"""A tenant can't get a volume for free, by changing its claim's class or by taking an ephemeral claim from its pod.

An outage of the meter doesn't cost them a volume either.
"""

import subprocess
from collections.abc import Iterator
from dataclasses import dataclass
from decimal import Decimal

import pytest

from apis.garden.v1beta1.metering.meter import DELETION_POLICY_LABEL, EXEMPT, VOLUME_CLAIMS
from apis.group import GROUP
from apis.meta.encoding.codec import encode
from apis.meta.unstructured import controller_of, text_at
from tests.helpers.facts import mentions
from tests.helpers.kubernetes.cluster import Object, RealCluster
from tests.helpers.kubernetes.metering import Metering, Team
from tests.helpers.objects.builders import a_core, a_pod
from tests.helpers.server.process import paused

pytestmark = [pytest.mark.e2e, pytest.mark.timeout(600)]

SIZE = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}}
OF_CLASS = ".storageclass.storage.k8s.io/requests.storage"
PRICES = [
    {"metric": metric, "per": "1Gi", "perHour": price}
    for metric, price in (("requests.storage", "1"), (f"dear{OF_CLASS}", "5"), (f"free{OF_CLASS}", "0"))
]
BIND_COMPLETED = {"pv.kubernetes.io/bind-completed": "yes"}
RETAIN = '--patch={"spec": {"persistentVolumeClaimRetentionPolicy": {"whenDeleted": "Retain"}}}'
REFUSED = b"ephemeral volume"


@dataclass
class Tenant:
    """A user with the role `edit`, in a namespace whose volumes have `PRICES`."""

    cluster: RealCluster
    team: Team

    @property
    def namespace(self) -> str:
        return self.team.namespaces[0]

    def attempt(self, *arguments: str, body: object = None) -> subprocess.CompletedProcess[bytes]:
        return self.cluster.kubectl("--as=tenant", "-n", self.namespace, *arguments, stdin=encode(body), check=False)

    def run(self, *arguments: str, body: object = None) -> None:
        done = self.attempt(*arguments, body=body)
        assert done.returncode == 0, done.stderr

    def get(self, name: str) -> Object:
        return self.cluster.get(name, "-n", self.namespace)

    def offer_volume(self, name: str, storage_class: str, **spec: object) -> str:
        """Creates a PersistentVolume as an administrator, and returns its full name."""
        spec |= {"accessModes": ["ReadWriteOnce"], "capacity": {"storage": "1Gi"}, "hostPath": {"path": "/none"}}
        volume = a_core("PersistentVolume", f"{self.namespace}-{name}", spec=spec | {"storageClassName": storage_class})
        volume["metadata"]["labels"] = {"team": self.team.name}
        self.cluster.apply(volume)
        return f"{self.namespace}-{name}"

    def claim(self, name: str, annotations: Object | None = None, **spec: object) -> Object:
        claim = a_core("PersistentVolumeClaim", name, self.namespace, spec=SIZE | spec)
        claim["metadata"]["annotations"] = annotations or {}
        return claim

    def costs(self) -> dict[str, Decimal]:
        """Returns the hourly cost of each claim that is spending."""
        running = {claim["spec"]["objectRef"]["name"]: claim["status"].get("running") for claim in self.team.claims()}
        return {name: Decimal(amounts.get("cost", "0")) for name, amounts in running.items() if amounts}

    def ownership(self) -> dict[str, tuple[str, str]]:
        """Returns the uid of each claim and of its controller. Kubernetes replaces a lost claim under the same name."""
        return {
            claim["metadata"]["name"]: (claim["metadata"]["uid"], text_at(controller_of(claim), "uid"))
            for claim in self.get("pvc")["items"]
        }

    def start_pod(self, name: str, volume: str = "data", storage_class: str = "dear") -> Object:
        """Creates a pod with a dear volume, and returns the owner reference of its ephemeral claim, `NAME-VOLUME`."""
        spec = SIZE | {"storageClassName": storage_class, "volumeName": self.offer_volume(name, "dear")}
        template = {"metadata": {"annotations": BIND_COMPLETED}, "spec": spec}
        pod = a_pod(name, self.namespace)
        pod["metadata"]["labels"] = {"app": name}
        pod["spec"] |= {
            "nodeName": "none",
            "volumes": [{"name": volume, "ephemeral": {"volumeClaimTemplate": template}}],
        }
        self.run("create", "-f-", body=pod)
        self.cluster.kubectl("wait", "-n", self.namespace, f"pvc/{name}-{volume}", "--for=create", "--timeout=100s")
        owner: Object = self.get(f"pvc/{name}-{volume}")["metadata"]["ownerReferences"][0]
        return owner

    def create_adopter(self) -> None:
        """Creates the StatefulSet `s`, which treats the ephemeral claim `s-0-s-0` of the pod `s-0` as its own."""
        template = {"metadata": {"labels": {"app": "s-0"}}, "spec": a_pod("s-0", self.namespace)["spec"]}
        spec = {
            "selector": {"matchLabels": {"app": "s-0"}},
            "template": template,
            "volumeClaimTemplates": [{"metadata": {"name": "s-0"}, "spec": SIZE}],
            "podManagementPolicy": "Parallel",
            "updateStrategy": {"type": "OnDelete"},
        }
        self.run(
            "create", "-f-", body=a_core("StatefulSet", "s", self.namespace, spec=spec) | {"apiVersion": "apps/v1"}
        )

    def has_adopter_failed(self) -> bool:
        tried = ("events", "-n", self.namespace, "--field-selector=involvedObject.kind=StatefulSet,reason=FailedUpdate")
        return bool(self.cluster.get(*tried)["items"])

    def start_stateful_set(self, name: str, replicas: int = 1, **retention: str) -> None:
        """Creates a StatefulSet, whose first claim is `data-NAME-0`."""
        pod = a_pod(name, self.namespace)["spec"] | {"nodeName": "none"}
        spec = {
            "replicas": replicas,
            "selector": {"matchLabels": {"app": name}},
            "template": {"metadata": {"labels": {"app": name}}, "spec": pod},
            "volumeClaimTemplates": [{"metadata": {"name": "data"}, "spec": SIZE}],
            "podManagementPolicy": "Parallel",
            "persistentVolumeClaimRetentionPolicy": retention,
        }
        self.cluster.apply(a_core("StatefulSet", name, self.namespace, spec=spec) | {"apiVersion": "apps/v1"})

    def owned(self) -> set[str]:
        """Returns the names of the claims that have a controller."""
        return {name for name, (_, owner) in self.ownership().items() if owner}

    def set_owners(self, claim: str, *owners: Object) -> bytes:
        """Returns the error, if there is one."""
        patch = encode({"metadata": {"ownerReferences": owners}}).decode()
        return self.attempt("patch", f"pvc/{claim}", "--type=merge", "--patch", patch).stderr


@pytest.fixture
def tenant(cluster: RealCluster, metering: Metering) -> Iterator[Tenant]:
    tenant = Tenant(cluster, metering.team({f"rare{OF_CLASS}": "0"}))
    cluster.kubectl("create", "rolebinding", "edit", "-n", tenant.namespace, "--clusterrole=edit", "--user=tenant")
    metering.start()
    metering.enforce(tenant.team.meter(VOLUME_CLAIMS, prices=PRICES))
    yield tenant
    cluster.kubectl("delete", "pods", "--all", "-n", tenant.namespace, "--force", "--wait=false")
    cluster.kubectl("delete", "persistentvolumes", f"--selector=team={tenant.team.name}", "--wait=false")


def test_a_claim_has_the_class_of_its_volume(tenant: Tenant) -> None:
    offer = tenant.offer_volume
    offer("reserved", "dear", claimRef={"namespace": tenant.namespace, "name": "reserved"})
    # This volume is reserved, or a pending claim that another test has left behind could take it first.
    classless = offer("classless", "", claimRef={"namespace": tenant.namespace, "name": "classless"})
    claims = [
        tenant.claim("classless", volumeName=classless),
        tenant.claim("annotated", BIND_COMPLETED, storageClassName="free", volumeName=offer("annotated", "dear")),
        tenant.claim("reserved", storageClassName="free"),
        tenant.claim("honest", storageClassName="free", volumeName=offer("honest", "free")),
    ]
    for claim in claims:
        tenant.run("create", "-f-", body=claim)
    tenant.start_pod("template", storage_class="free")
    tenant.cluster.wait(lambda: len(tenant.costs()) == len(claims) + 1)

    # The size shows when the meter has seen the new class.
    tenant.run("patch", "pvc/classless", '--patch={"spec": {"storageClassName": "free"}}')
    grown = '--patch={"status": {"capacity": {"storage": "2Gi"}}}'
    tenant.cluster.kubectl("patch", "pvc/classless", "-n", tenant.namespace, "--subresource=status", grown)
    tenant.cluster.wait(lambda: tenant.costs()["classless"] != 1)

    assert tenant.costs() == {"classless": 2, "annotated": 5, "template-data": 5, "reserved": 5, "honest": 0}
    rare = tenant.claim("rare", BIND_COMPLETED, storageClassName="free", volumeName=offer("rare", "rare"))
    assert mentions(tenant.attempt("create", "-f-", body=rare).stderr.decode(), "exceeded quota", f"rare{OF_CLASS}")

    # This claim can never be bound, so it must not use up the volume's class.
    taken = offer("taken", "rare", claimRef={"namespace": tenant.namespace, "name": "other"})
    tenant.run("create", "-f-", body=tenant.claim("stray", volumeName=taken))


def orphan_claims(tenant: Tenant, second_owners: list[Object]) -> None:
    """Tries the ways to make the garbage collector remove a claim's owner. Each has a pod of its own."""
    tenant.run("delete", "pod/cascade", "--cascade=orphan", "--wait=false")
    eviction = a_core("Eviction", "evicted", tenant.namespace, deleteOptions={"propagationPolicy": "Orphan"})
    path = f"/api/v1/namespaces/{tenant.namespace}/pods/evicted/eviction"
    tenant.run("create", "--raw", path, "-f-", body=eviction | {"apiVersion": "policy/v1"})
    tenant.run("patch", "pod/finalizer", '--patch={"metadata": {"finalizers": ["orphan"]}}')
    # An ordinary `kubectl delete` names a propagation policy, which overrides the finalizer.
    tenant.run("delete", "--raw", f"/api/v1/namespaces/{tenant.namespace}/pods/finalizer")
    assert not tenant.set_owners("shared-data", *second_owners)
    tenant.run("delete", "pod/shared", "--cascade=foreground", "--wait=false")


def test_an_ephemeral_claim_stays_with_its_pod_until_that_has_stopped(tenant: Tenant) -> None:
    cluster = tenant.cluster
    pods = ("updated", "disguised", "cascade", "evicted", "finalizer", "shared")
    owners = {f"{name}-data": tenant.start_pod(name) for name in pods} | {"s-0-s-0": tenant.start_pod("s-0", "s-0")}
    other = {"apiVersion": "v1", "kind": "ServiceAccount", "name": "default"}
    other["uid"] = tenant.get("serviceaccount/default")["metadata"]["uid"]
    cluster.wait(lambda: len(tenant.costs()) == len(owners))
    before = tenant.ownership()

    # Kubernetes only compares the uid, so a disguise alone changes nothing.
    disguise = {"apiVersion": "example.com/v1", "kind": "A", "name": "a"}
    assert not tenant.set_owners("disguised-data", owners["disguised-data"] | disguise)
    errors = [
        tenant.set_owners("disguised-data"),
        tenant.set_owners("updated-data", owners["updated-data"] | {"controller": False}),
        tenant.set_owners("updated-data", other | {"controller": True}),
        tenant.set_owners("updated-data"),
    ]
    orphan_claims(tenant, [owners["shared-data"], other])
    tenant.create_adopter()
    cluster.wait(tenant.has_adopter_failed)
    # An unused claim shows that the controllers have had their turn.
    tenant.run("create", "-f-", body=tenant.claim("unused"))
    tenant.run("delete", "pvc", "--all", "--wait=false")
    cluster.kubectl("wait", "-n", tenant.namespace, "pvc/unused", "--for=delete", "--timeout=100s")

    after = tenant.ownership()
    assert [name for name in owners if after.get(name) != before[name]] == []
    assert tenant.costs() == dict.fromkeys(owners, 5)
    assert all(REFUSED in error for error in errors)

    tenant.run("delete", "statefulset/s", "--wait=false")
    # A kubelet does this once the containers have stopped.
    cluster.kubectl("delete", "pods", "--all", "-n", tenant.namespace, "--force", "--wait=false")
    cluster.wait(lambda: not cluster.get("pods,pvc", "-n", tenant.namespace)["items"])
    cluster.wait(lambda: not tenant.costs())


@pytest.mark.parametrize("is_hidden", [False, True])
def test_an_owner_that_poses_as_a_stateful_set_frees_no_ephemeral_claim(tenant: Tenant, is_hidden: bool) -> None:
    """The controller ignores a reference with a false uid, unless that is hidden behind a true one."""
    cluster = tenant.cluster
    pod = tenant.start_pod("s-0", "s-0")
    cluster.wait(lambda: bool(tenant.costs()))
    before = tenant.ownership()

    with cluster.controllers_paused():
        tenant.create_adopter()
        true = {"apiVersion": "apps/v1", "kind": "StatefulSet", "name": "s"}
        true["uid"] = tenant.get("statefulset/s")["metadata"]["uid"]
        forged = true | {"uid": pod["uid"], "controller": True}
        assert not tenant.set_owners("s-0-s-0", *([true, forged] if is_hidden else [forged]))
    # The controller updates the claim before the pod, which it can never make match its template.
    cluster.wait(tenant.has_adopter_failed)

    assert tenant.ownership() == before
    assert tenant.costs() == {"s-0-s-0": 5}
    tenant.run("delete", "statefulset/s", "--wait=false")


def test_other_changes_of_owners_are_admitted(tenant: Tenant) -> None:
    cluster = tenant.cluster
    owner = tenant.start_pod("web")
    tenant.start_pod("finished")
    tenant.start_pod("kept")
    tenant.run("create", "-f-", body=tenant.claim("web-logs"))

    assert not tenant.set_owners("web-logs", owner)
    assert not tenant.set_owners("web-logs")
    succeeded = '--patch={"status": {"phase": "Succeeded"}}'
    cluster.kubectl("patch", "pod/finished", "-n", tenant.namespace, "--subresource=status", succeeded)
    assert not tenant.set_owners("finished-data")

    tenant.run("delete", "pod/kept", "--cascade=orphan", "--wait=false")
    cluster.kubectl("delete", "pod/kept", "-n", tenant.namespace, "--force", "--cascade=orphan", "--timeout=100s")
    assert not tenant.get("pvc/kept-data")["metadata"].keys() & {"ownerReferences", "deletionTimestamp"}

    cluster.kubectl("label", "namespace", tenant.namespace, f"{DELETION_POLICY_LABEL}={EXEMPT}")
    cluster.wait(lambda: not tenant.set_owners("web-data"))


def test_stateful_sets_keep_their_claims_while_no_meter_runs(cluster: RealCluster, metering: Metering, request) -> None:
    tenant = Tenant(cluster, metering.team({}))
    here = ("-n", tenant.namespace)
    cluster.kubectl("create", "rolebinding", "edit", *here, "--clusterrole=edit", "--user=tenant")
    (meter,) = metering.start()
    metering.enforce(tenant.team.meter(), tenant.team.meter(VOLUME_CLAIMS, prices=PRICES))
    request.addfinalizer(lambda: cluster.kubectl("delete", "pods", "--all", *here, "--force", "--wait=false"))
    tenant.start_stateful_set("retained", whenDeleted="Delete")
    tenant.start_stateful_set("scaled", whenScaled="Delete")
    cluster.wait(lambda: tenant.owned() == {"data-retained-0"} and len(tenant.get("pods")["items"]) == 2)
    before = {name: uid for name, (uid, _) in tenant.ownership().items()}
    meter.kill9()

    # Without a kubelet, the pod stays until it is deleted by force.
    tenant.run("scale", "statefulset/scaled", "--replicas=0")
    cluster.wait(lambda: "data-scaled-0" in tenant.owned())
    dearer = {"metadata": {"ownerReferences": None}, "spec": {"storageClassName": "dear"}}
    refused = tenant.attempt("patch", "pvc/data-retained-0", "--type=merge", "--patch", encode(dearer).decode())
    assert b"failed calling webhook" in refused.stderr
    tenant.run("scale", "statefulset/scaled", "--replicas=1")
    tenant.run("patch", "statefulset/retained", RETAIN)
    cluster.wait(lambda: not tenant.owned())

    tenant.run("delete", "statefulset/retained")
    cluster.wait(lambda: "deletionTimestamp" in tenant.get("pod/retained-0")["metadata"])
    cluster.kubectl("delete", "pods", "--all", *here, "--force")
    claims = [claim["metadata"] for claim in tenant.get("pvc")["items"]]
    assert {claim["name"]: claim["uid"] for claim in claims if "deletionTimestamp" not in claim} == before


def unanswered_owner_checks(cluster: RealCluster) -> float:
    """Returns how often kube-apiserver has given up on the webhook that checks the owners of claims."""
    lines = cluster.kubectl("get", "--raw=/metrics").stdout.decode().splitlines()
    failures = (line for line in lines if line.startswith("apiserver_admission_webhook_fail_open_count"))
    return sum(float(line.split()[-1]) for line in failures if "owner-" in line)


def test_a_meter_that_hangs_does_not_hold_up_a_change_to_retain(cluster, metering: Metering, request) -> None:
    """If each claim waited for the meter, deleting the StatefulSet a few seconds later would delete them all."""
    tenant = Tenant(cluster, metering.team({}))
    here = ("-n", tenant.namespace)
    cluster.kubectl("create", "rolebinding", "edit", *here, "--clusterrole=edit", "--user=tenant")
    (meter,) = metering.start()
    metering.enforce(tenant.team.meter(), tenant.team.meter(VOLUME_CLAIMS, prices=PRICES))
    request.addfinalizer(lambda: cluster.kubectl("delete", "pods", "--all", *here, "--force", "--wait=false"))
    tenant.start_stateful_set("db", 3, whenDeleted="Delete")
    cluster.wait(lambda: len(tenant.owned()) == len(tenant.get("pods")["items"]) == 3)
    before = {name: uid for name, (uid, _) in tenant.ownership().items()}
    unanswered = unanswered_owner_checks(cluster)

    with paused(meter.pid):
        tenant.run("patch", "statefulset/db", RETAIN)
        cluster.wait(lambda: not tenant.owned())
        assert unanswered_owner_checks(cluster) == unanswered
        tenant.run("delete", "statefulset/db")
        cluster.wait(lambda: all("deletionTimestamp" in pod["metadata"] for pod in tenant.get("pods")["items"]))
        cluster.kubectl("delete", "pods", "--all", *here, "--force")

    claims = [claim["metadata"] for claim in tenant.get("pvc")["items"]]
    assert {claim["name"]: claim["uid"] for claim in claims if "deletionTimestamp" not in claim} == before


def test_a_meter_that_may_not_read_volumes_or_pods_goes_by_the_claim(cluster, metering: Metering, request) -> None:
    tenant = Tenant(cluster, metering.team({}))
    name = tenant.team.name
    groups = [GROUP, *(f"{group}.k8s.io" for group in ("admissionregistration", "apiextensions", "apiregistration"))]
    rules = [
        {"apiGroups": [""], "resources": ["namespaces", "secrets", VOLUME_CLAIMS], "verbs": ["*"]},
        {"apiGroups": groups, "resources": ["*"], "verbs": ["*"]},
    ]
    cluster.apply(a_core("ClusterRole", name, rules=rules) | {"apiVersion": "rbac.authorization.k8s.io/v1"})
    cluster.kubectl("create", "clusterrolebinding", name, f"--clusterrole={name}", f"--user={name}")
    request.addfinalizer(lambda: cluster.kubectl("delete", "clusterrole,clusterrolebinding", name))
    cluster.kubectl("create", "rolebinding", "edit", "-n", tenant.namespace, "--clusterrole=edit", "--user=tenant")
    metering.start("--reservation-timeout=2s", kubeconfig=cluster.kubeconfig(name, cluster.users.client(name)))
    metering.enforce(tenant.team.meter(VOLUME_CLAIMS, prices=PRICES))
    metering.wait_ready(VOLUME_CLAIMS)

    tenant.start_pod("web")
    request.addfinalizer(lambda: cluster.kubectl("delete", "pv", f"--selector=team={name}", "--wait=false"))

    cluster.wait(lambda: tenant.costs() == {"web-data": 5})
    assert not tenant.set_owners("web-data")
    assert mentions(metering.conditions(VOLUME_CLAIMS)[0]["message"], "persistentvolumes")
    tenant.run("delete", "pod/web", "--force")
