"""`quotaapi doctor` finds each problem, and nothing in a sound installation. `tests/node` runs it in a real cluster."""

from dataclasses import replace
from typing import Any
from unittest.mock import patch

import pytest

from apis.garden.v1beta1.common import NO_LIMITS, QUOTA_ONLY_WARNS
from apis.garden.v1beta1.meter_status import EARLIER_WRITES, EMERGENCY_ANNOTATION
from apis.meta.values import Object
from quotaapi.__main__ import main
from quotaapi.cli.doctor import command
from quotaapi.cli.doctor.checks import CHECKS, Severity, check_dependencies, check_quotas
from quotaapi.cli.doctor.state import ClusterState
from quotaapi.kube.api_client import KubeClient
from quotaapi.kube.errors import KubeUnavailable
from quotaapi.kube.keys import Key
from tests.builders import a_meter, a_quota

LABEL = {"quota.garden.sapcloud.io/metered": "true"}
METERED: Object = {"namespaceSelector": {"matchLabels": LABEL}}


def status(kind: str, value: str, reason: str = "Reason") -> Object:
    return {"status": {"conditions": [{"type": kind, "status": value, "reason": reason}]}}


def unready_meter(*reasons: str) -> Object:
    """Returns a Meter that has one cluster for each reason."""
    clusters = [status("Ready", "False", reason)["status"] for reason in reasons]
    return PRICED | {"status": status("Ready", "False")["status"] | {"clusters": clusters}}


def excluding(*namespaces: str) -> Object:
    """Returns a ready Meter whose only cluster excludes these namespaces."""
    clusters = [{"name": "east", "excludedNamespaces": ["kube-system", "quotaapi", *namespaces]}]
    return PRICED | {"status": status("Ready", "True")["status"] | {"clusters": clusters}}


def webhook(namespace: str, policy: str = "Fail", group: str = "", **fields: object) -> Object:
    return {
        "name": "webhook",
        "clientConfig": {"service": {"namespace": namespace, "name": "service"}},
        "failurePolicy": policy,
        "rules": [{"apiGroups": [group], "resources": ["*"], "operations": ["CREATE"]}],
        **fields,
    }


def workload(namespace: str, **pod: object) -> Object:
    return {
        "metadata": {"namespace": namespace, "name": "agent"},
        "spec": {"template": {"spec": pod}},
    }


def using_etcd(url: str) -> Object:
    return workload("quotaapi", containers=[{"args": ["serve", f"--etcd-servers={url}"]}])


PRICED = a_meter("pods", action="Deny", prices=[{"metric": "pods", "perHour": "1"}], **METERED)
SERVICE = {"spec": {"service": {"namespace": "quotaapi"}}}
PROBE = webhook(
    "quotaapi", rules=[{"apiGroups": [""], "resources": ["secrets"], "operations": ["UPDATE"]}]
)
"""The meter tests its connection with this webhook, which applies to its own namespace."""
SOUND = ClusterState(
    namespaces={"quotaapi": {}, "kube-system": {}, "vision": LABEL},
    api_service=SERVICE | status("Available", "True"),
    meters=[PRICED | status("Ready", "True")],
    quotas=[a_quota() | status("Enforced", "False", QUOTA_ONLY_WARNS)],
    server_deployment=using_etcd("https://quotaapi-etcd-0.quotaapi.svc:2379"),
    webhook_configuration={"webhooks": [webhook("quotaapi", **METERED), PROBE]},
    ready_meters=2,
    network_policy={"spec": {"ingress": [{"from": [{"ipBlock": {"cidr": "10.0.0.0/28"}}]}]}},
    policy_binding={"spec": {"matchResources": METERED}},
)
BUDGETED = a_quota() | {"spec": {"budget": {"metrics": {"cost": "1"}}}}
WAITING: Object = {"deactivated": [Key("vision", "job-train")], "has_kueue_webhook": True}
CIRCULAR = ["CircularDependency"]
CRITICAL = workload("vision", priorityClassName="system-node-critical")


@pytest.mark.parametrize(
    ("change", "reasons"),
    [
        ({}, []),
        ({"deactivated": []}, []),
        ({"quotas": [BUDGETED]}, []),
        ({"deactivated": [], "quotas": [BUDGETED]}, ["KueueIgnoresBudgets"]),
        ({"kueue_error": "conversion webhook failed"}, ["WorkloadsUnreadable"]),
        (WAITING | {"quotas": [BUDGETED]}, []),
        (WAITING | {"has_kueue_webhook": False}, ["WorkloadsLeftInactive"]),
        (WAITING | {"ready_meters": 0}, ["MeterDown", "WorkloadsLeftInactive"]),
        ({"api_service": None, "meters": []}, ["NotRegistered"]),
        ({"api_service": SERVICE | status("Available", "False")}, ["Unavailable"]),
        ({"api_error": "etcd is down", "meters": []}, ["Unavailable"]),
        ({"namespaces": {"vision": LABEL}}, ["NamespaceDeleted", "WebhookLeftBehind"]),
        ({"webhook_configuration": None, "ready_meters": 0}, ["NoWebhook"]),
        (
            {
                "webhook_configuration": {
                    "metadata": {"annotations": {EMERGENCY_ANNOTATION: "true"}}
                }
            },
            ["EmergencySwitch"],
        ),
        ({"register_binding": {}}, ["BindingLeftBehind"]),
        ({"ready_meters": 0}, ["MeterDown"]),
        ({"meters": []}, ["NoMeters"]),
        ({"meters": [PRICED | status("Ready", "False")]}, ["MeterNotReady"]),
        ({"meters": [unready_meter(EARLIER_WRITES)]}, ["MeterTakingEffect"]),
        ({"meters": [unready_meter(EARLIER_WRITES, "WebhookNotInForce")]}, ["MeterNotReady"]),
        ({"namespaces": {"quotaapi": LABEL}, "server_deployment": None}, ["NoNamespaces"]),
        ({"meters": [excluding("vision")]}, ["NoNamespaces", "SelectedButExcluded"]),
        ({"meters": [excluding()], "namespaces": {**SOUND.namespaces, "kube-system": LABEL}}, []),
        ({"meters": [excluding("etcd")], "namespaces": {**SOUND.namespaces, "etcd": {}}}, []),
        ({"network_policy": None}, ["OpenToAll"]),
        ({"network_policy": {"spec": {"ingress": [{"ports": []}]}}}, ["OpenToAll"]),
        (
            {"server_deployment": using_etcd("https://etcd-0.etcd.vision.svc.cluster.local:2379")},
            CIRCULAR,
        ),
        (
            {"server_deployment": using_etcd("https://10.0.0.1:2379,https://etcd.vision:2379")},
            CIRCULAR,
        ),
        ({"other_webhooks": [webhook("vision")]}, CIRCULAR),
        ({"other_webhooks": [webhook("vision", group="*", **METERED)]}, CIRCULAR),
        ({"other_webhooks": [webhook("vision", **METERED)]}, []),
        ({"other_webhooks": [webhook("vision", "Ignore"), webhook("vision", group="apps")]}, []),
        ({"daemon_sets": [CRITICAL]}, ["CriticalDaemonSet"]),
        ({"daemon_sets": [CRITICAL], "other_webhooks": [webhook("vision")]}, CIRCULAR),
        (
            {
                "daemon_sets": [
                    workload("vision"),
                    workload("kube-system", priorityClassName="system-node-critical"),
                ]
            },
            [],
        ),
        ({"policy_binding": None}, ["NoDeletionPolicy"]),
        (
            {
                "policy_binding": {
                    "spec": {"matchResources": {"namespaceSelector": {"matchLabels": {"a": "b"}}}}
                }
            },
            ["NotCoveredByPolicy"],
        ),
        ({"quotas": [a_quota() | status("Enforced", "False")]}, ["NotEnforced"]),
        ({"quotas": [a_quota() | status("Enforced", "Unknown")]}, ["NotEnforced"]),
        ({"quotas": [a_quota() | status("Enforced", "False", NO_LIMITS)]}, []),
    ],
)
def test_each_problem_is_found(change: dict[str, Any], reasons: list[str]) -> None:
    state = replace(SOUND, **change)

    assert [finding.reason for check in CHECKS.values() for finding in check(state)] == reasons


@pytest.mark.parametrize("value", ["false", "False", "0", "off", ""])
def test_only_true_turns_on_the_emergency_switch(value: str) -> None:
    metadata = {"annotations": {EMERGENCY_ANNOTATION: value}}
    configuration = {**(SOUND.webhook_configuration or {}), "metadata": metadata}
    state = replace(SOUND, webhook_configuration=configuration)

    assert [finding for check in CHECKS.values() for finding in check(state)] == []


@pytest.mark.parametrize(
    ("found", "code"),
    [
        (SOUND, 0),
        (replace(SOUND, daemon_sets=[CRITICAL]), 0),
        (replace(SOUND, ready_meters=0), 1),
        (replace(SOUND, ready_meters=0, daemon_sets=[CRITICAL]), 1),
        (KubeUnavailable("connection refused"), 2),
    ],
    ids=["sound", "warning", "error", "error and warning", "unreadable"],
)
def test_the_exit_code_tells_errors_from_warnings(found: object, code: int) -> None:
    with (
        patch.object(KubeClient, "connect"),
        patch.object(command, "read_state", side_effect=[found]),
    ):
        assert main(["doctor"]) == code


def test_a_tenants_daemon_set_cannot_cause_an_error() -> None:
    (finding,) = check_dependencies(replace(SOUND, daemon_sets=[CRITICAL]))

    assert finding.severity is Severity.WARNING


def test_unenforced_quotas_are_grouped_by_reason_and_come_with_the_servers_advice() -> None:
    quotas = []
    for name, reason in (("a", "NoMeter"), ("b", "NotSelected"), ("c", "NoMeter")):
        enforced = status("Enforced", "False", reason)
        enforced["status"]["conditions"][0]["message"] = f"advice for {name}"
        quotas.append({"metadata": {"namespace": "x", "name": name}, **enforced})

    first, second = check_quotas(replace(SOUND, quotas=quotas))

    assert "x/a" in first.problem
    assert "x/c" in first.problem
    assert "advice for a" in first.remedy
    assert "advice for b" in second.remedy
