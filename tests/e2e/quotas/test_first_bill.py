"""Runs the installation guide from its first quota to its first bill, and the recipes in the guide to budgets."""

from collections.abc import Iterator
from pathlib import Path

import pytest
import yaml

from tests.helpers.documented import example
from tests.helpers.etcd.inspection import running_etcd
from tests.helpers.kubernetes.cluster import RealCluster, try_create
from tests.helpers.kubernetes.environment import served
from tests.helpers.kubernetes.metering import Metering
from tests.helpers.objects.builders import a_meter, a_pod, a_quota

pytestmark = [pytest.mark.e2e, pytest.mark.timeout(900)]

INSTALL = "docs/tasks/install.md"
BUDGETS = "docs/tasks/budgets.md"
METERED = "quota.garden.sapcloud.io/metered"
GPU = "nvidia.com/gpu"


@pytest.fixture(scope="module")
def cluster(kube_bin: Path, tmp_path_factory: pytest.TempPathFactory) -> Iterator[RealCluster]:
    """A separate cluster, because the guides use fixed names."""
    directory = tmp_path_factory.mktemp("guides")
    with (
        running_etcd(directory / "etcd") as etcd,
        RealCluster(kube_bin, directory / "cluster", etcd.endpoint) as cluster,
        served(cluster, directory, etcd.endpoint),
        Metering(cluster, directory) as metering,
    ):
        metering.start()
        surcharge = yaml.safe_load(example(BUDGETS, "customers"))
        metering.enforce(a_meter("pods", namespaceSelector={"matchLabels": {METERED: "true"}}, **surcharge))
        yield cluster


def start_pods(cluster: RealCluster, namespace: str) -> None:
    """Reports a namespace's pods as running, in place of a kubelet."""
    patch = '--patch={"status":{"phase":"Running","startTime":"2026-01-01T00:00:00Z"}}'
    names = (pod["metadata"]["name"] for pod in cluster.get("pods", "-n", namespace)["items"])
    cluster.kubectl("patch", "pod", *names, "-n", namespace, "--subresource=status", patch)


def costs_per_hour(cluster: RealCluster, namespace: str, cost: str) -> bool:
    (report,) = cluster.get("usagereports", "-n", namespace)["items"]
    return bool(report["total"].get("running", {}).get("cost") == cost)


def test_the_installation_guide_ends_with_a_bill(cluster: RealCluster) -> None:
    for step in ("label", "quota", "deployment"):
        cluster.shell(example(INSTALL, step))
    start_pods(cluster, "shop")

    cluster.shell(example(INSTALL, "price"))

    cluster.wait(lambda: costs_per_hour(cluster, "shop", "12"))
    cluster.wait(lambda: "COST" in cluster.shell(example(INSTALL, "report")))
    cluster.shell(example(INSTALL, "price").replace('"60"', '"61"'))
    assert [price["perHour"] for price in cluster.get("meter", "pods")["spec"]["prices"]] == ["60"]


def test_an_external_customer_uses_an_allocation_and_pays_the_surcharge(cluster: RealCluster) -> None:
    pod = a_pod("training", "lab")
    pod["spec"]["containers"][0]["resources"] = {"limits": {GPU: "2"}}
    cluster.kubectl("create", "namespace", "lab")
    cluster.kubectl("label", "namespace", "lab", f"{METERED}=true", "customer=external")
    cluster.apply(
        a_quota(namespace="default", scope="shared", metrics={f"requests.{GPU}": "0"}, selects={"customer": "external"})
    )
    cluster.wait(lambda: b"exceeded quota" in try_create(cluster, pod, "--dry-run=server").stderr)

    cluster.shell(example(BUDGETS, "allocation"))

    assert "expirationTime" in cluster.get("quotarequest", "term", "-n", "lab")["status"]["granted"]
    cluster.apply(pod)
    start_pods(cluster, "lab")
    cluster.wait(lambda: costs_per_hour(cluster, "lab", "3"))
    cluster.wait(lambda: "Other" in cluster.shell("kubectl quota report -n lab --by item"))
