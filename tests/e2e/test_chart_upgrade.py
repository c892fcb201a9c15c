"""Upgrades of the chart with the real Helm. No pod runs, since the cluster has no kubelet."""

import os
import shlex
import shutil
import subprocess
from collections.abc import Iterator
from tempfile import TemporaryDirectory

import pytest

from hack.generate_chart import CHART, TEMPLATE
from tests.helpers.documented import example
from tests.helpers.kubernetes.cluster import RealCluster

pytestmark = [pytest.mark.e2e, pytest.mark.timeout(600)]

RELEASE = "quotaapi hack/helm-chart -n quotaapi --no-hooks"
"""Without a kubelet, the Jobs of the chart's hooks would never finish."""
UPGRADE = f"helm upgrade {RELEASE} --reset-then-reuse-values"
INSTALLED = ["--etcd-servers=https://a:2379,https://b:2379", "--etcd-prefix=/mine"]


def run(cluster: RealCluster, command: str) -> str:
    """Runs a Helm command, and returns its error, or an empty string if it succeeds.

    The chart lacks the roles and the Service, because uninstalling would take them from the server that all
    tests share.
    """
    with TemporaryDirectory() as folder:
        shutil.copytree(CHART, f"{folder}/hack/helm-chart", ignore=shutil.ignore_patterns(TEMPLATE.name))
        done = subprocess.run(
            shlex.split(command),
            cwd=folder,
            env={**os.environ, "KUBECONFIG": str(cluster.admin)},
            capture_output=True,
            text=True,
            timeout=120,
            check=False,
        )
    return done.stderr if done.returncode else ""


def deployed(cluster: RealCluster) -> tuple[str, list[str]]:
    """Returns the servers' image, and their arguments for etcd."""
    pod = cluster.get("deployment", "quotaapi", "-n", "quotaapi")["spec"]["template"]["spec"]
    (container,) = pod["containers"]
    return container["image"], [argument for argument in container["args"] if argument.startswith("--etcd-")]


@pytest.fixture
def installed(cluster: RealCluster) -> Iterator[None]:
    values = "etcd.servers={https://a:2379,https://b:2379},etcd.prefix=/mine,backup.claim=snapshots"
    # The test of certificate renewal leaves objects of the same names.
    assert run(cluster, f"helm install {RELEASE} --take-ownership --set {values}") == ""
    yield
    assert run(cluster, "helm uninstall quotaapi -n quotaapi --no-hooks") == ""


@pytest.mark.usefixtures("installed")
def test_the_documented_upgrade_keeps_the_store(cluster) -> None:
    documented = example("docs/tasks/upgrade.md", "helm-upgrade")

    assert run(cluster, documented.replace("--wait", "--no-hooks")) == ""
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
        assert run(cluster, install) == ""

        assert run(cluster, UPGRADE) == ""
        assert "etcd.members is 1 and cannot" in run(cluster, f"{UPGRADE} --set etcd.members=3")
        egress = cluster.get("networkpolicy", "quotaapi", "-n", "quotaapi")["spec"]["egress"]
        assert 16443 in [port["port"] for rule in egress for port in rule["ports"]]
    finally:
        run(cluster, "helm uninstall quotaapi -n quotaapi --no-hooks")
        cluster.kubectl("delete", "endpointslice", "kubernetes", "-n", "default")
