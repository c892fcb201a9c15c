"""The chart's settings reach the right pods, and only those."""

import re

import pytest
import yaml

from tests.helpers.documented import example
from tests.helpers.server.chart import EVERYTHING, Object, Objects, by_name, helm, rendered

DIGEST = "sha256:" + "ab" * 32
WORKLOADS = ("Deployment", "StatefulSet", "Job", "CronJob")


def templates(objects: Objects) -> dict[str, Object]:
    """Returns all pod templates by the name of their workload."""
    specs = {name: obj["spec"] for (kind, name), obj in objects.items() if kind in WORKLOADS}
    return {name: spec.get("jobTemplate", {"spec": spec})["spec"]["template"] for name, spec in specs.items()}


def test_each_pod_gets_the_global_settings_and_those_of_its_component() -> None:
    def settings(name: str) -> Object:
        return {
            "podLabels": {"part": name, "app.kubernetes.io/name": "ignored"},
            "podAnnotations": {"part": name},
            "nodeSelector": {"part": name},
            "tolerations": [{"key": name}],
            "containerSecurityContext": {"readOnlyRootFilesystem": False},
            "resources": {"requests": {"example.com/part": name}},
        }

    values = EVERYTHING | settings("server")
    for part in ("etcd", "meter", "ui", "jobs"):
        values[part] = EVERYTHING.get(part, {}) | settings(part)
    values["global"] = {"nodeSelector": {"os": "linux"}, "tolerations": [{"key": "global"}]}
    values["image"] = {"pullPolicy": "Never"}
    parts = {"quotaapi": "server"} | {f"quotaapi-{part}": part for part in ("etcd", "meter", "ui")}

    for name, pod in templates(rendered(values)).items():
        part = parts.get(name, "jobs")
        (container,) = pod["spec"]["containers"]
        assert pod["metadata"] == {
            "labels": {"part": part, "app.kubernetes.io/name": re.sub("-[0-9a-f]{7}$", "", name)},
            "annotations": {"part": part},
        }
        assert pod["spec"]["nodeSelector"] == {"os": "linux", "part": part}
        assert pod["spec"]["tolerations"] == [{"key": part}]
        assert container["imagePullPolicy"] == "Never"
        assert container["resources"]["requests"]["example.com/part"] == part
        assert container["securityContext"]["readOnlyRootFilesystem"] is False
        assert container["securityContext"]["capabilities"] == {"drop": ["ALL"]}


def test_no_pod_keeps_a_cluster_autoscaler_from_removing_its_node() -> None:
    objects = rendered(EVERYTHING)

    on_the_nodes_disk = [
        (name, volume["name"])
        for name, pod in templates(objects).items()
        for volume in pod["spec"].get("volumes") or ()
        if "hostPath" in volume or ("emptyDir" in volume and volume["emptyDir"].get("medium") != "Memory")
    ]
    budgets = [obj["spec"] for (kind, _), obj in objects.items() if kind == "PodDisruptionBudget"]
    assert on_the_nodes_disk == []
    assert {budget["maxUnavailable"] for budget in budgets} == {1}
    assert "Pod" not in {kind for kind, _ in objects}


def test_on_openshift_no_pod_asks_for_a_user_or_a_group() -> None:
    done = helm(EVERYTHING, "--api-versions=security.openshift.io/v1")

    contexts = [pod["spec"]["securityContext"] for pod in templates(by_name(done.stdout)).values()]
    assert {key for context in contexts for key in context} == {"runAsNonRoot", "fsGroupChangePolicy", "seccompProfile"}


def test_a_new_image_changes_every_pod_except_etcds() -> None:
    before = templates(rendered(EVERYTHING))

    after = templates(rendered({**EVERYTHING, "image": {"tag": "9.9.9", "digest": DIGEST}}))

    assert [name for name in before if before[name] == after.get(name)] == ["quotaapi-etcd"]
    assert after["quotaapi"]["spec"]["containers"][0]["image"] == f"quotaapi:9.9.9@{DIGEST}"
    # The template of a Job is immutable.
    assert [name.rpartition("-")[0] for name in after.keys() - before.keys()] == ["quotaapi-register"]


def test_pods_in_the_host_network_can_be_replaced_and_reach_etcd() -> None:
    objects = rendered(yaml.safe_load(example("docs/reference/platforms.md", "host-network")))

    for name, port in (("quotaapi", 10261), ("quotaapi-meter", 10262)):
        spec = objects["Deployment", name]["spec"]
        pod = spec["template"]["spec"]
        assert (pod["hostNetwork"], pod["dnsPolicy"]) == (True, "ClusterFirstWithHostNet")
        assert pod["containers"][0]["ports"][0]["containerPort"] == port
        assert spec["strategy"]["rollingUpdate"]["maxSurge"] == 0
    ingress = objects["NetworkPolicy", "quotaapi-etcd"]["spec"]["ingress"]
    assert {"ports": [{"port": 2379, "protocol": "TCP"}]} in ingress


@pytest.mark.parametrize(
    ("version", "prefix"), [("3.5", "ETCD_EXPERIMENTAL"), ("3.6", "ETCD"), ("3.7", "ETCD"), ("3.10", "ETCD")]
)
def test_etcds_settings_have_the_names_that_its_version_knows(version: str, prefix: str) -> None:
    (container,) = templates(rendered({"etcd": {"version": version}}))["quotaapi-etcd"]["spec"]["containers"]

    names = [variable["name"] for variable in container["env"]]

    renamed = [name for name in names if "EXPERIMENTAL" in name or "_SAN_" in name]
    assert renamed == [f"{prefix}_PEER_SKIP_CLIENT_SAN_VERIFICATION"]


def test_prometheus_can_scrape_etcd() -> None:
    objects = rendered(EVERYTHING)

    service = objects["Service", "quotaapi-etcd-metrics"]
    monitor = objects["ServiceMonitor", "quotaapi-etcd"]["spec"]
    (port,) = service["spec"]["ports"]
    assert monitor["selector"]["matchLabels"] == service["metadata"]["labels"]
    assert monitor["endpoints"][0]["port"] == port["name"]
    ingress = objects["NetworkPolicy", "quotaapi-etcd"]["spec"]["ingress"]
    assert {"ports": [{"port": port["port"], "protocol": "TCP"}]} in ingress
