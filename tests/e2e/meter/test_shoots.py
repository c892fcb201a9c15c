"""The meters of Shoots, for two real clusters of different projects on one cloud account."""

from collections.abc import Iterator, Mapping
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from pathlib import Path

import pytest
import yaml

from apis.meta.encoding.codec import encode
from quotaapi.cli.register.roles import cluster_roles
from quotaapi.meter.installation.configuration import SHOOT_NAME
from tests.helpers.etcd.inspection import running_etcd
from tests.helpers.kubernetes.cluster import Object, RealCluster
from tests.helpers.kubernetes.metering import Metering
from tests.helpers.kubernetes.people import wait_allowed
from tests.helpers.objects.builders import a_binding, a_core, a_metered_cluster, a_pod, a_quota, a_shoot
from tests.helpers.server.process import ROOT

pytestmark = [pytest.mark.e2e, pytest.mark.timeout(900)]

LIMITS = {"loadbalancer": "4", "pvc.fast": "10Gi", "nodes.cpu": "4"}


@pytest.fixture
def clusters(kube_bin: Path, tmp_path: Path) -> Iterator[list[RealCluster]]:
    """Two clusters in which no server is registered."""
    with ExitStack() as stack, ThreadPoolExecutor() as threads:

        def start(name: str) -> RealCluster:
            etcd = stack.enter_context(running_etcd(tmp_path / f"{name}-etcd"))
            return stack.enter_context(RealCluster(kube_bin, tmp_path / name, etcd.endpoint))

        yield list(threads.map(start, ("east", "west")))


def a_balancer(name: str, namespace: str = "default") -> Object:
    return a_core("Service", name, namespace, spec={"type": "LoadBalancer", "ports": [{"port": 80}]})


def a_volume_claim(name: str, size: str) -> Object:
    spec = {"storageClassName": "fast", "accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": size}}}
    return a_core("PersistentVolumeClaim", name, "default", spec=spec)


def complaint(cluster: RealCluster, obj: Object) -> str:
    """Creates an object, and returns the refusal or an empty string."""
    done = cluster.kubectl("create", "-f", "-", stdin=encode(obj), check=False)
    return done.stderr.decode() if done.returncode else ""


def shipped_meters(*files: str) -> list[Object]:
    texts = [(ROOT / "hack/meter-catalog" / name).read_text() for name in files]
    return [obj for text in texts for obj in yaml.safe_load_all(text) if obj["kind"] == "Meter"]


def meter_as_shoot(garden: RealCluster, metering: Metering, inside: RealCluster, project: str, account: str) -> None:
    """Creates a Shoot on the account, and starts its meter with rights in the project only."""
    garden.apply(
        a_binding(namespace=project, quotas=["quota"], quota_namespace=account),
        a_shoot(namespace=project),
        a_metered_cluster(project, shootRef={"namespace": project, "name": "shoot"}),
    )
    user = f"meter-{project}"
    garden.apply(*cluster_roles(project, {"kind": "User", "name": user}, shoot=(project, "shoot")))
    config = garden.kubeconfig(user, garden.users.client(user))
    wait_allowed(garden, config, "create", "quotaclaims", "-n", project)
    flags = (f"--quota-kubeconfig={config}", f"--cluster={project}", "--reservation-timeout=2s")
    metering.start(*flags, kubeconfig=inside.admin)


def test_two_shoots_share_the_limits_of_their_account_until_one_is_deleted(
    clusters, cluster, namespace, metering
) -> None:
    def wait_used(*amounts: str) -> None:
        def used() -> Mapping[str, str]:
            found: Mapping[str, str] = cluster.get("squota/quota", "-n", namespace)["status"]["used"]
            return found

        cluster.wait(lambda: used() == dict(zip(LIMITS, amounts, strict=True)))

    east, west = clusters
    projects = metering.team({"shoots": "2"}, namespaces=2).namespaces
    cluster.apply(a_quota(namespace=namespace, metrics=LIMITS))
    for inside, project in zip(clusters, projects, strict=True):
        meter_as_shoot(cluster, metering, inside, project, namespace)
    metering.enforce(*shipped_meters("kubernetes.yaml", "nodes.yaml"), clusters=2)
    assert east.get("secret", SHOOT_NAME, "-n", "kube-node-lease")

    # Each Shoot is charged one load balancer, which is this one.
    east.apply(a_balancer("vpn-shoot", "kube-system"))
    for inside in clusters:
        assert complaint(inside, a_balancer("web")) == ""
    for inside in clusters:
        fifth = complaint(inside, a_balancer("fifth"))
        assert "requested: loadbalancer=1, used: loadbalancer=4, limited: loadbalancer=4" in fifth

    assert complaint(east, a_volume_claim("data", "6Gi")) == ""
    assert "used: pvc.fast=6Gi," in complaint(west, a_volume_claim("data", "5Gi"))
    assert complaint(west, a_volume_claim("data", "4Gi")) == ""
    wait_used("4", "10Gi", "0")

    # Neither nodes nor kube-system are refused, but both count.
    assert complaint(east, a_core("Node", "large", status={"capacity": {"cpu": "8"}})) == ""
    assert complaint(west, a_core("Node", "small", status={"capacity": {"cpu": "2"}})) == ""
    assert complaint(east, a_balancer("hidden", "kube-system")) == ""
    wait_used("5", "10Gi", "10")

    cluster.kubectl("delete", "shoot/shoot", "-n", projects[0])
    wait_used("2", "4Gi", "2")
    cluster.wait(lambda: not cluster.get("quotaclaims", "-n", projects[0])["items"])
    cluster.wait(lambda: len(metering.conditions("services")) == 1)
    assert complaint(west, a_balancer("fifth")) == ""
    assert "denied the request" in complaint(east, a_volume_claim("orphan", "1Gi"))
    wait_used("3", "4Gi", "2")

    cluster.kubectl("delete", "crosssecretbinding/binding", "-n", projects[1], "--wait=false")
    west.apply(a_core("ServiceAccount", "default", "default"))
    assert "being deleted" in complaint(west, a_balancer("sixth"))
    assert complaint(west, a_pod("web", "default", {"cpu": "1"})) == ""
