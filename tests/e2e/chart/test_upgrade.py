"""Upgrades of the chart with the real Helm. No pod runs, since the cluster has no kubelet."""

import shlex
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.helpers.documented import example
from tests.helpers.kubernetes.cluster import RealCluster
from tests.helpers.kubernetes.helm import RELEASE, UPGRADE, VALUES_FILE, add_values, run_helm

pytestmark = [pytest.mark.e2e, pytest.mark.timeout(600)]
INSTALLED = ["--etcd-servers=https://a:2379,https://b:2379", "--etcd-prefix=/mine"]


def deployed(cluster: RealCluster) -> tuple[str, list[str]]:
    """Returns the servers' image, and their arguments for etcd."""
    pod = cluster.get("deployment", "quotaapi", "-n", "quotaapi")["spec"]["template"]["spec"]
    (container,) = pod["containers"]
    return container["image"], [argument for argument in container["args"] if argument.startswith("--etcd-")]


@pytest.fixture
def installed(cluster: RealCluster) -> Iterator[None]:
    values = "etcd.servers={https://a:2379,https://b:2379},etcd.prefix=/mine,backup.claim=snapshots"
    # The test of certificate renewal leaves objects of the same names.
    assert run_helm(cluster, f"helm install {RELEASE} --take-ownership --set {values}") == ""
    yield
    assert run_helm(cluster, "helm uninstall quotaapi -n quotaapi --no-hooks") == ""


@pytest.mark.usefixtures("installed")
def test_the_documented_upgrade_keeps_the_store(cluster: RealCluster, tmp_path: Path) -> None:
    file = tmp_path / VALUES_FILE
    recover = example("docs/tasks/chart.md", "get-values").replace(VALUES_FILE, str(file))
    assert run_helm(cluster, shlex.join(["sh", "-c", recover])) == ""
    add_values(file, example("docs/tasks/upgrade.md", "new-tag"))
    documented = example("docs/tasks/upgrade.md", "helm-upgrade").replace(VALUES_FILE, str(file))

    assert run_helm(cluster, documented.replace("--wait", "--no-hooks")) == ""
    assert deployed(cluster) == ("quotaapi:0.2.0", INSTALLED)


def test_the_charts_etcd_keeps_its_size(cluster: RealCluster) -> None:
    install = f"helm install {RELEASE} --take-ownership --set etcd.members=1"
    # This kube-apiserver publishes no endpoint itself.
    cluster.apply(
        {
            "apiVersion": "discovery.k8s.io/v1",
            "kind": "EndpointSlice",
            "metadata": {"name": "kubernetes", "namespace": "default"},
            "addressType": "IPv4",
            "ports": [{"port": 16443}],
        }
    )
    try:
        assert run_helm(cluster, install) == ""

        assert run_helm(cluster, f"{UPGRADE} --set etcd.members=1") == ""
        assert "etcd.members is 1 and cannot" in run_helm(cluster, f"{UPGRADE} --set etcd.members=3")
        egress = cluster.get("networkpolicy", "quotaapi", "-n", "quotaapi")["spec"]["egress"]
        assert 16443 in [port["port"] for rule in egress for port in rule["ports"]]
    finally:
        run_helm(cluster, "helm uninstall quotaapi -n quotaapi --no-hooks")
        cluster.kubectl("delete", "endpointslice", "kubernetes", "-n", "default")
