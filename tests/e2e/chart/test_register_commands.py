"""`quotaapi register` and `unregister` leave a hub alone while it has the chart. No pod runs here."""

from collections.abc import Iterator
from pathlib import Path
from subprocess import CompletedProcess

import pytest

from apis.group import GROUP
from hack.generate_chart import CHART
from tests.helpers.etcd.inspection import running_etcd
from tests.helpers.facts import mentions
from tests.helpers.kubernetes.cluster import RealCluster
from tests.helpers.server.python_process import python

pytestmark = [pytest.mark.e2e, pytest.mark.timeout(600)]

RELEASE = f"quotaapi {CHART} -n quotaapi --no-hooks --set etcd.members=1"
KINDS = (
    "namespaces,serviceaccounts,secrets,services,endpointslices,apiservices,"
    "clusterroles,clusterrolebindings,roles,rolebindings"
)


@pytest.fixture(scope="module")
def hub(kube_bin: Path, tmp_path_factory: pytest.TempPathFactory) -> Iterator[RealCluster]:
    directory = tmp_path_factory.mktemp("hub")
    with running_etcd(directory / "etcd") as etcd, RealCluster(kube_bin, directory / "cluster", etcd.endpoint) as hub:
        hub.kubectl("create", "namespace", "quotaapi")
        yield hub


def run(hub: RealCluster, line: str) -> CompletedProcess[str]:
    return python.run("-m", "quotaapi", *line.split(), f"--kubeconfig={hub.admin}")


def versions(hub: RealCluster) -> dict[str, str]:
    """Returns the resourceVersion of each object that has one of quotaapi's names, or is in its namespace."""
    found = {}
    for obj in hub.get(KINDS, "--all-namespaces")["items"]:
        metadata = obj["metadata"]
        name = f"{obj['kind']}/{metadata.get('namespace', '')}/{metadata['name']}"
        if "quotaapi" in name or GROUP in name:
            found[name] = metadata["resourceVersion"]
    return found


@pytest.mark.parametrize(
    ("install", "uninstall"),
    [
        (f"helm install {RELEASE}", "helm uninstall quotaapi -n quotaapi --no-hooks"),
        (f"helm template {RELEASE} | kubectl apply -f-", f"helm template {RELEASE} | kubectl delete --wait=false -f-"),
    ],
    ids=["helm", "kubectl"],
)
def test_both_commands_change_nothing_until_the_chart_is_removed(hub, tmp_path, install, uninstall) -> None:
    api_service = f"APIService//v1beta1.{GROUP}"
    data = tmp_path / "data"
    refused = [
        f"register --external-name=localhost --data-dir={data}",
        "register --external-name=localhost",
        "register --namespace=quotaapi-other",
        "register",
        "unregister",
    ]
    # While the controllers are paused, only the commands change objects, and uninstalling leaves the Secrets behind.
    with hub.controllers_paused():
        hub.shell(install)
        assert run(hub, "register --chart").returncode == 0
        before = versions(hub)

        results = [run(hub, line) for line in refused]
        assert [done.returncode for done in results] == [1] * len(refused)
        for done in results:
            assert mentions(done.stderr, "Helm chart", "quotaapi doctor", "Uninstalling")
        assert run(hub, "register --dry-run").returncode == 0
        assert versions(hub) == before
        assert not data.exists()

        hub.shell(uninstall)
        assert "Secret/quotaapi/quotaapi-serving" in versions(hub)
        assert run(hub, "register --external-name=localhost").returncode == 0
        assert api_service in versions(hub)
        assert run(hub, "unregister").returncode == 0
        assert api_service not in versions(hub)
