"""A real Prometheus runs in the cluster, and is set up by following the monitoring guide."""

from collections.abc import Iterator
from urllib.parse import urlencode

import pytest

from tests.helpers.clients.api import Object
from tests.helpers.documented import example
from tests.node.installation import OURS, change_values
from tests.node.node import BUSYBOX, TIMEOUT, Node, decode, until

pytestmark = [pytest.mark.node, pytest.mark.timeout(900)]

GUIDE = "docs/tasks/monitoring.md"
MONITORING = "--namespace=monitoring"


def prometheus_pod() -> Object:
    """Returns a pod that runs the Prometheus that node.sh has fetched, because the node can't pull an image."""
    volumes: dict[str, Object] = {
        "/conda": {"hostPath": {"path": "/var/lib/tools/conda"}},
        "/data": {"emptyDir": {}},
        "/etc/prometheus": {"configMap": {"name": "prometheus"}},
        "/etc/quotaapi": {"secret": {"secretName": "quotaapi-metrics"}},
    }
    names = {path: path[1:].replace("/", "-") for path in volumes}
    container = {
        "name": "prometheus",
        "image": BUSYBOX,
        "command": [
            "/conda/bin/prometheus",
            "--config.file=/etc/prometheus/prometheus.yaml",
            "--storage.tsdb.path=/data",
        ],
        "readinessProbe": {"httpGet": {"path": "/-/ready", "port": 9090}, "periodSeconds": 2},
        "volumeMounts": [{"name": names[path], "mountPath": path, "readOnly": path != "/data"} for path in volumes],
    }
    spec = {
        "serviceAccountName": "prometheus",
        "containers": [container],
        "volumes": [{"name": names[path], **source} for path, source in volumes.items()],
    }
    metadata = {"namespace": "monitoring", "name": "prometheus"}
    return {"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec}


@pytest.fixture
def monitored(node: Node) -> Iterator[Node]:
    node.kubectl("create", "namespace", "monitoring")
    node.kubectl("create", MONITORING, "serviceaccount", "prometheus")
    node.kubectl("create", OURS, "role", "prometheus", "--verb=list,watch", "--resource=pods")
    node.kubectl(
        "create", OURS, "rolebinding", "prometheus", "--role=prometheus", "--serviceaccount=monitoring:prometheus"
    )
    change_values(node, example(GUIDE, "without-operator"))
    node.shell(example(GUIDE, "copy-token"))
    node.kubectl("create", MONITORING, "configmap", "prometheus", "--from-file=hack/helm-chart/monitoring")
    node.apply(prometheus_pod())
    node.kubectl("wait", MONITORING, "pod/prometheus", "--for=condition=Ready", TIMEOUT)
    yield node
    # The Helm value stays set, so that the test of uninstalling covers its objects.
    node.kubectl("delete", OURS, "role,rolebinding", "prometheus")
    node.kubectl("delete", "namespace", "monitoring", TIMEOUT)


def ask(node: Node, path: str) -> Object:
    """Returns the data of a response from Prometheus' HTTP API."""
    proxy = "/api/v1/namespaces/monitoring/pods/prometheus:9090/proxy"
    data: Object = decode(node.kubectl("get", "--raw", f"{proxy}/api/v1/{path}"))["data"]
    return data


def test_prometheus_scrapes_every_pod_and_loads_the_alerts(monitored: Node) -> None:
    def targets_by_job() -> dict[str, str]:
        found = ask(monitored, "query?" + urlencode({"query": example(GUIDE, "targets")}))["result"]
        return {series["metric"]["job"]: series["value"][1] for series in found}

    until(targets_by_job, {"quotaapi": "2", "quotaapi-meter": "2", "quotaapi-etcd": "3"})

    # A port that is scraped by mistake is always down, which would fire alerts.
    assert [target["health"] for target in ask(monitored, "targets")["activeTargets"]] == ["up"] * 7
    assert "quotaapi-server" in [group["name"] for group in ask(monitored, "rules")["groups"]]
