"""The Helm chart renders what hack/deploy has for Kustomize, and its values do what they say."""

import os
import re
import shutil
import subprocess
import sys
from collections.abc import Mapping
from pathlib import Path
from typing import Any

import pytest
import yaml

from hack.chart_values import README, updated

DEPLOY = README.parent
Object = dict[str, Any]
Objects = Mapping[tuple[str, str], Object]
TRIAL = {"etcd": {"trial": True}}
OWN_ETCD = {"etcd": {"servers": ["https://a:2379", "https://b:2380"], "tlsSecret": "client"}}


def run(program: str, *arguments: str, stdin: str = "") -> "subprocess.CompletedProcess[str]":
    binary = shutil.which(program, path=f"{Path(sys.executable).parent}:{os.environ['PATH']}")
    if binary is None:
        assert not os.environ.get("CI"), f"{program} is not there"
        pytest.skip(f"{program} is not there")
    return subprocess.run(
        [binary, *arguments], input=stdin, capture_output=True, text=True, timeout=60, check=False
    )


def helm(values: Object, *, namespace: str = "quotaapi") -> "subprocess.CompletedProcess[str]":
    chart = str(DEPLOY / "chart")
    return run(
        *("helm", "template", "quotaapi", chart, "--namespace", namespace, "--values", "-"),
        stdin=yaml.safe_dump(values),
    )


def by_name(text: str) -> Objects:
    objects = [found for found in yaml.safe_load_all(text) if found]
    return {(obj["kind"], obj["metadata"]["name"]): obj for obj in objects}


def rendered(values: Object, *, namespace: str = "quotaapi") -> Objects:
    """Renders the chart, with the trial etcd unless the values name another."""
    done = helm({**TRIAL, **values}, namespace=namespace)
    assert done.returncode == 0, done.stderr
    return by_name(done.stdout)


def kustomized(folder: Path) -> Objects:
    done = run("kubectl", "kustomize", str(folder))
    assert done.returncode == 0, done.stderr
    return by_name(done.stdout)


def test_the_default_values_with_the_trial_etcd_render_the_objects_of_kustomize() -> None:
    assert rendered({}) == kustomized(DEPLOY)


def test_monitoring_renders_the_objects_of_kustomize_and_the_alerts() -> None:
    base, monitored = rendered({}), rendered({"monitoring": {"enabled": True}})
    added = {name: obj for name, obj in monitored.items() if name not in base}

    rules = added.pop(("PrometheusRule", "quotaapi"))

    assert rules["spec"] == yaml.safe_load((DEPLOY / "monitoring" / "alerts.yaml").read_text())
    assert added == kustomized(DEPLOY / "monitoring")


def test_a_backup_claim_renders_the_objects_of_kustomize() -> None:
    added = kustomized(DEPLOY / "backup")

    assert rendered({"backup": {"claim": "quotaapi-backup"}}) == {**rendered({}), **added}


def test_the_meter_renders_the_objects_of_kustomize() -> None:
    added = kustomized(DEPLOY / "meter")

    assert rendered({"meter": {"enabled": True}}) == {**rendered({}), **added}


def test_the_chart_replaces_no_object_of_the_registration() -> None:
    registered = by_name((DEPLOY / "registration.yaml").read_text())

    everything = rendered({"meter": {"enabled": True}, "monitoring": {"enabled": True}})

    assert everything.keys() & registered.keys() == set()


def test_only_the_given_clients_reach_the_meter() -> None:
    clients = [{"ipBlock": {"cidr": "10.1.0.0/28"}}]

    objects = rendered({"meter": {"enabled": True, "clients": clients}})

    (rule,) = objects["NetworkPolicy", "quotaapi-meter"]["spec"]["ingress"]
    assert rule["from"] == clients


def test_the_trial_etcd_admits_every_pod_that_connects_to_it() -> None:
    objects = rendered({"backup": {"claim": "snapshots"}})
    pods = [objects["Deployment", "quotaapi"]["spec"]["template"]]
    pods += [
        obj["spec"]["jobTemplate"]["spec"]["template"]
        for (kind, _), obj in objects.items()
        if kind == "CronJob" and "--etcd-servers" in str(obj)
    ]

    (rule,) = objects["NetworkPolicy", "quotaapi-etcd"]["spec"]["ingress"]

    assert set(rule["from"][0]["podSelector"]["matchExpressions"][0]["values"]) == {
        pod["metadata"]["labels"]["app.kubernetes.io/name"] for pod in pods
    }


def test_all_objects_are_in_the_namespace_of_the_release() -> None:
    everything = {"monitoring": {"enabled": True}, "register": True, "backup": {"claim": "c"}}
    everything["meter"] = {"enabled": True}

    moved = yaml.safe_dump(list(rendered(everything, namespace="other").values()))

    assert "namespace: quotaapi" not in moved
    assert "quotaapi.quotaapi.svc" not in moved
    assert "--namespace=other" in moved


def test_servers_and_audit_use_the_given_etcd() -> None:
    objects = rendered({**OWN_ETCD, "extraArgs": ["--v=3"]})
    server = objects["Deployment", "quotaapi"]["spec"]["template"]["spec"]
    audit = objects["CronJob", "quotaapi-audit"]["spec"]["jobTemplate"]["spec"]["template"]["spec"]
    connection = [
        "--etcd-servers=https://a:2379,https://b:2380",
        "--etcd-cafile=/etcd-tls/ca.crt",
        "--etcd-certfile=/etcd-tls/tls.crt",
        "--etcd-keyfile=/etcd-tls/tls.key",
    ]

    assert ("StatefulSet", "quotaapi-etcd") not in objects
    assert server["containers"][0]["args"][-5:] == [*connection, "--v=3"]
    assert audit["containers"][0]["args"][-4:] == connection
    for pod in (server, audit):
        assert "client" in [v["secret"]["secretName"] for v in pod["volumes"] if "secret" in v]
        assert "/etcd-tls" in [m["mountPath"] for m in pod["containers"][0]["volumeMounts"]]
    egress = objects["NetworkPolicy", "quotaapi"]["spec"]["egress"]
    assert [port["port"] for port in egress[0]["ports"]] == [2379, 2380]


@pytest.mark.parametrize(
    ("values", "told"),
    [
        ({"replica": 3}, "replica.* not allowed"),
        ({"etcd": {"servers": ["etcd:2379"]}}, "etcd.servers.0.* not match pattern"),
        ({"etcd": {"servers": ["https://u:secret@a:2379"]}}, "etcd.servers.0.* not match pattern"),
        ({}, "set etcd.servers, or etcd.trial=true"),
        ({"etcd": {"servers": ["https://a:2379"], "trial": True}}, "not both"),
        ({**TRIAL, "extraArgs": ["--etcd-prefix=/other"]}, "extraArgs.0"),
        ({"pod": {"volumes": []}}, "pod.*volumes.* not allowed"),
    ],
)
def test_unknown_and_unsuitable_values_are_refused(values: Object, told: str) -> None:
    done = helm(values)

    assert done.returncode == 1
    assert re.search(told, done.stderr)  # the words differ between Helm 3 and 4


def test_the_documentation_has_every_value() -> None:
    text = README.read_text()
    values = yaml.safe_load((DEPLOY / "chart" / "values.yaml").read_text())
    groups = ("image", "etcd", "backup", "meter", "monitoring")
    paths = [name for name in values if name not in groups]
    paths += [f"{group}.{name}" for group in groups for name in values[group]]

    assert text == updated(text), "run `.venv/bin/python -m hack.chart_values`"
    assert [path for path in paths if f"\n| `{path}` |" not in text] == []
