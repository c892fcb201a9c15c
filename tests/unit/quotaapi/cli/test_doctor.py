"""`quotaapi doctor` finds each problem, and nothing in a sound installation. `tests/node` runs it in a real cluster."""

from dataclasses import replace
from datetime import UTC, datetime, timedelta
from typing import Any
from unittest.mock import patch

import pytest

from apis.garden.v1beta1.common.fields import NO_LIMITS, QUOTA_ONLY_WARNS
from apis.garden.v1beta1.metering.meter_status import EARLIER_WRITES, EMERGENCY_ANNOTATION, NO_HEARTBEAT
from apis.meta.values import Object
from quotaapi.__main__ import main
from quotaapi.cli.doctor import command
from quotaapi.cli.doctor.command import CHECKS, MEMBER_CHECKS
from quotaapi.cli.doctor.findings import Finding, Severity
from quotaapi.cli.doctor.setting_checks import check_dependencies, check_quotas
from quotaapi.cli.doctor.state import (
    DELETION_POLICY,
    ETCD,
    ETCD_CHECK,
    METER,
    SERVERS,
    SPACE_CHECK,
    STORE_CHECK,
    ClusterState,
)
from quotaapi.console.client.hub import HubInfo
from quotaapi.kube.api_client import KubeClient
from quotaapi.kube.errors import KubeUnavailable
from quotaapi.kube.keys import Key
from quotaapi.meter.cluster import hub
from quotaapi.meter.installation.configuration import CLUSTER_ANNOTATION
from tests.helpers.facts import mentions
from tests.helpers.objects.builders import a_meter, a_metered_cluster, a_quota, an_entry

LABEL = {"quota.garden.sapcloud.io/metered": "true"}
METERED: Object = {"namespaceSelector": {"matchLabels": LABEL}}


def status(kind: str, value: str, reason: str = "Reason") -> Object:
    return {"status": {"conditions": [{"type": kind, "status": value, "reason": reason}]}}


def unready_meter(*reasons: str) -> Object:
    """Returns the changes that leave the Meter unready in one cluster for each reason."""
    clusters = [a_metered_cluster("east", an_entry(reason)) for reason in reasons]
    return {"meters": [PRICED | status("Ready", "False")], "clusters": clusters}


def excluding(*namespaces: str) -> Object:
    """Returns a ready MeteredCluster that excludes these namespaces."""
    return a_metered_cluster("east", an_entry(excludedNamespaces=["kube-system", "quotaapi", *namespaces]))


def with_free_devices(**cluster: object) -> Object:
    entry = an_entry(uncontrolled=[{"metric": "requests.example.com/fpga", "objects": 3}])
    return {"clusters": [a_metered_cluster("east", entry, **cluster)]}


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
        "spec": {"replicas": 1, "template": {"spec": pod}},
    }


def using_etcd(url: str) -> Object:
    servers = workload("quotaapi", containers=[{"args": ["serve", f"--etcd-servers={url}"]}])
    return WORKLOADS | {SERVERS: servers}


def pod(component: str, number: int = 0, state: Object | None = None, **labels: str) -> Object:
    """Returns a pod, which is ready unless you pass the state of its container."""
    volumes = [{"persistentVolumeClaim": {"claimName": f"data-{number}"}}] if component == ETCD else []
    labels["app.kubernetes.io/name"] = component
    containers = {"containerStatuses": [{"image": "quotaapi:typo", "state": state}], "podIPs": [{"ip": "10.244.0.7"}]}
    return {
        "metadata": {"name": f"{component}-{number}", "labels": labels},
        "spec": {"nodeName": f"node-{number}", "volumes": [*volumes, {"secret": {"secretName": ETCD}}]},
        "status": status("Ready", str(state is None))["status"] | containers,
    }


def moved(original: Object, node_name: str) -> Object:
    return original | {"spec": original["spec"] | {"nodeName": node_name}}


def nodes(last: str = "True", **last_spec: object) -> Object:
    """Returns three nodes. The arguments are the readiness and the spec of node-2."""
    ready = {name: {"metadata": {"name": name}, **status("Ready", "True")} for name in ("node-0", "node-1", "node-2")}
    ready["node-2"] |= {"spec": last_spec, **status("Ready", last)}
    return {"nodes": ready}


def deletion_policy(action: str = "Deny", resources: Object = METERED) -> Object:
    spec = {"policyName": DELETION_POLICY, "validationActions": [action], "matchResources": resources}
    return {"policies": {DELETION_POLICY}, "policy_bindings": {DELETION_POLICY: {"spec": spec}}}


def clients(**peer: object) -> Object:
    return {"network_policy": {"spec": {"ingress": [{"from": [peer]}]}}}


def last_backup(schedule: str, *, days_ago: int) -> Object:
    cron_job = WORKLOADS[BACKUP] | {"spec": {"jobTemplate": BACKUP_JOB, "schedule": schedule}}
    return {"workloads": WORKLOADS | {BACKUP: cron_job}, "now": SOUND.now + timedelta(days=days_ago)}


def job(component: str, outcome: str, reason: str = "BackoffLimitExceeded", day: int = 1) -> Object:
    metadata = {"name": f"job-{day}", "creationTimestamp": f"2026-01-0{day}T00:00:00Z"}
    return {
        "metadata": metadata,
        "spec": {"template": pod(component)},
        **status(outcome, "True", reason),
    }


def claims(phase: str, *names: str) -> Object:
    return {name: {"spec": {"storageClassName": "fsat"}, "status": {"phase": phase}} for name in names}


def scaled(name: str, replicas: int) -> Object:
    gone = SOUND.pods_of(name)[replicas:]
    return {
        "workloads": WORKLOADS | {name: WORKLOADS[name] | {"spec": {"replicas": replicas}}},
        "pods": [found for found in SOUND.pods if found not in gone],
    }


def with_pods(*changed: Object) -> Object:
    return {"pods": list({found["metadata"]["name"]: found for found in (*SOUND.pods, *changed)}.values())}


def problems(change: Object) -> list[Finding]:
    state = replace(SOUND, **change)
    checks = MEMBER_CHECKS if state.hub else CHECKS
    findings = [finding for check in checks.values() for finding in check(state)]
    return [finding for finding in findings if finding.severity is not Severity.SKIPPED]


def run_doctor(found: object) -> int:
    with (
        patch.object(KubeClient, "connect"),
        patch.object(command, "read_state", side_effect=[found]),
    ):
        return main(["doctor"])


BACKUP = "quotaapi-backup"
VERIFY = "quotaapi-verify"
VOLUMES = ("data-0", "data-1", "data-2")
BACKUP_JOB = workload("quotaapi", volumes=[{"persistentVolumeClaim": {"claimName": "snapshots"}}])
WORKLOADS: Object = {
    SERVERS: workload("quotaapi"),
    METER: workload("quotaapi"),
    ETCD: {
        "metadata": {"annotations": {"quota.garden.sapcloud.io/members": "3"}},
        "spec": {"replicas": 3},
    },
    BACKUP: {
        "spec": {"jobTemplate": BACKUP_JOB, "schedule": "17 */6 * * *"},
        "status": {"lastSuccessfulTime": "2026-01-01T00:00:00Z"},
    },
}
PRICED = a_meter("pods", action="Deny", prices=[{"metric": "pods", "perHour": "1"}], **METERED)
SERVICE = {"spec": {"service": {"namespace": "quotaapi"}}}
PROBE = webhook("quotaapi", rules=[{"apiGroups": [""], "resources": ["secrets"], "operations": ["UPDATE"]}])
"""The meter tests its connection with this webhook, which applies to its own namespace."""
SOUND = ClusterState(
    namespaces={"quotaapi": {}, "kube-system": {}, "vision": LABEL},
    api_service=SERVICE | status("Available", "True"),
    meters=[PRICED | status("Ready", "True")],
    quotas=[a_quota() | status("Enforced", "False", QUOTA_ONLY_WARNS)],
    pods=[pod(SERVERS), pod(METER), *(pod(ETCD, number) for number in range(3))],
    volume_claims=claims("Bound", "snapshots", *VOLUMES),
    storage_classes={"fast"},
    secrets={ETCD},
    store_id="4711",
    health={ETCD_CHECK: True, STORE_CHECK: True, SPACE_CHECK: True},
    workloads=using_etcd("https://quotaapi-etcd-0.quotaapi.svc:2379"),
    webhook_configuration={"webhooks": [webhook("quotaapi", **METERED), PROBE]},
    cluster_uid="hub-uid",
    clusters=[a_metered_cluster("east", an_entry())],
    now=datetime(2026, 1, 1, tzinfo=UTC),
    **clients(ipBlock={"cidr": "10.0.0.0/28"}),
    **deletion_policy(),
    **nodes(),
)
BUDGETED = a_quota() | {"spec": {"budget": {"metrics": {"cost": "1"}}}}
WAITING: Object = {"deactivated": [Key("vision", "job-train")], "has_kueue_webhook": True}
NO_API: Object = {"api_error": "service unavailable", "meters": [], "quotas": []}
SWITCH_ON: Object = {
    "webhook_configuration": {"metadata": {"annotations": {EMERGENCY_ANNOTATION: "true", CLUSTER_ANNOTATION: "east"}}}
}
CRASHED: Object = {"terminated": {"exitCode": 1, "reason": "Error", "message": "last words"}}
FAILED_ONCE = with_pods(pod(BACKUP, 0, CRASHED, **{"job-name": "job-1"}))
CROWDED = with_pods(moved(pod(ETCD, 2), "node-1"))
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
        (WAITING | scaled(METER, 0), ["ScaledDown", "WorkloadsLeftInactive"]),
        ({"api_service": None, "meters": []}, ["NotRegistered"]),
        ({"api_service": SERVICE | status("Available", "False")}, ["Unavailable"]),
        ({"api_error": "etcd is down", "meters": []}, ["Unavailable"]),
        ({"namespaces": {"vision": LABEL}}, ["NamespaceDeleted"]),
        ({"webhook_configuration": None}, ["NoWebhook"]),
        (
            {"webhook_configuration": {"metadata": {"annotations": {EMERGENCY_ANNOTATION: "true"}}}},
            ["EmergencySwitch"],
        ),
        (scaled(METER, 0), ["ScaledDown"]),
        (with_pods(pod(METER, 1, CRASHED)), ["PodCrashing"]),
        (FAILED_ONCE | {"jobs": [job(BACKUP, "Running")]}, ["JobRetrying"]),
        (FAILED_ONCE | {"jobs": [job(BACKUP, "Complete")]}, []),
        ({"store_id": ""}, ["StoreNotRecorded"]),
        ({"workloads": WORKLOADS | {BACKUP: WORKLOADS[BACKUP] | {"status": {}}}}, ["NoBackupYet"]),
        ({"jobs": [job(BACKUP, "Failed"), job(BACKUP, "Complete", day=2)]}, []),
        ({"jobs": [job(BACKUP, "Complete"), job(BACKUP, "Failed", day=2)]}, ["JobFailed"]),
        ({"jobs": [job(BACKUP, "Failed"), job(VERIFY, "Complete", day=2)]}, ["JobFailed"]),
        (
            {"jobs": [job(VERIFY, "Failed", "PodFailurePolicy"), job(VERIFY, "Complete", day=2)]},
            ["VerificationFailed"],
        ),
        ({"meters": []}, ["NoMeters"]),
        ({"meters": [PRICED | status("Ready", "False")]}, ["MeterNotReady"]),
        (unready_meter(EARLIER_WRITES), ["MeterTakingEffect"]),
        (unready_meter(EARLIER_WRITES, "WebhookNotInForce"), ["MeterNotReady"]),
        ({"namespaces": {"quotaapi": LABEL}, "workloads": WORKLOADS}, ["NoNamespaces"]),
        (with_free_devices(), ["UncontrolledDevices"]),
        (with_free_devices(shootRef={"namespace": "dev", "name": "east"}), []),
        ({"clusters": [excluding("vision")]}, ["NoNamespaces", "SelectedButExcluded"]),
        ({"clusters": [excluding()], "namespaces": {**SOUND.namespaces, "kube-system": LABEL}}, []),
        ({"clusters": [excluding("etcd")], "namespaces": {**SOUND.namespaces, "etcd": {}}}, []),
        ({"network_policy": None}, ["OpenToAll"]),
        ({"network_policy": {"spec": {"ingress": [{"ports": []}]}}}, ["OpenToAll"]),
        (
            {"workloads": using_etcd("https://etcd-0.etcd.vision.svc.cluster.local:2379")},
            CIRCULAR,
        ),
        (
            {"workloads": using_etcd("https://10.0.0.1:2379,https://etcd.vision:2379")},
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
        (clients(ipBlock={"cidr": "0.0.0.0/0"}), ["OpenToAll"]),
        (clients(ipBlock={"cidr": "::/0"}), ["OpenToAll"]),
        (clients(ipBlock={"cidr": "10.0.0.0/8"}), ["OpenToAll"]),
        (clients(ipBlock={"cidr": "0.0.0.0/0", "except": ["10.244.0.0/16"]}), []),
        (clients(namespaceSelector={}, podSelector={"matchLabels": {"app": "prometheus"}}), ["OpenToAll"]),
        (clients(**METERED), ["OpenToAll"]),
        (clients(namespaceSelector={"matchLabels": {"kubernetes.io/metadata.name": "monitoring"}}), []),
        (last_backup("17 */6 * * *", days_ago=3), ["BackupTooOld"]),
        (last_backup("0 0 * * 0", days_ago=7), []),
        (last_backup("@yearly", days_ago=5 * 365), ["BackupTooOld"]),
        ({"kueue_versions": ["kueue.x-k8s.io/v1beta1"]}, ["UnsupportedKueue"]),
        ({"kueue_versions": ["kueue.x-k8s.io/v1beta2"], "deactivated": []}, []),
        (CROWDED, ["SharedNode"]),
        (CROWDED | nodes(unschedulable=True), []),
        (CROWDED | nodes(taints=[{"key": "control-plane", "effect": "NoSchedule"}]), []),
        (CROWDED | nodes("Unknown"), ["OtherNodesLost"]),
        (with_pods(moved(pod(METER, 1), "node-0")), ["SharedNode"]),
        (nodes("False"), ["NodeNotReady"]),
        (deletion_policy("Audit"), ["PolicyWithoutEffect"]),
        ({"policies": set()}, ["PolicyWithoutEffect"]),
        ({"policy_bindings": {}}, ["NoDeletionPolicy"]),
        (
            deletion_policy(resources={"namespaceSelector": {"matchLabels": {"a": "b"}}}),
            ["NotCoveredByPolicy"],
        ),
        ({"quotas": [a_quota() | status("Enforced", "False")]}, ["NotEnforced"]),
        ({"quotas": [a_quota() | status("Enforced", "Unknown")]}, ["NotEnforced"]),
        ({"quotas": [a_quota() | status("Enforced", "False", NO_LIMITS)]}, []),
    ],
)
def test_each_problem_is_found(change: dict[str, Any], reasons: list[str]) -> None:
    assert [finding.reason for finding in problems(change)] == reasons


OUTAGES: dict[str, tuple[Object, list[str]]] = {
    "etcd stopped": (scaled(ETCD, 0) | NO_API, ["etcd is down", "--replicas=3"]),
    "no quorum": (
        with_pods(pod(ETCD, 0, {}), pod(ETCD, 1, CRASHED)) | NO_API,
        ["etcd is down", "last words"],
    ),
    "etcd unreachable": (
        {"health": {ETCD_CHECK: False, STORE_CHECK: False}} | NO_API,
        ["reach etcd"],
    ),
    "etcd full": ({"health": {SPACE_CHECK: False}}, ["full"]),
    "lost data": (
        with_pods(pod(SERVERS, 0, {})) | {"health": {STORE_CHECK: False}} | NO_API,
        ["4711", "docs/tasks/backup.md"],
    ),
    "no certificate": (
        with_pods(pod(SERVERS, 0, {})) | {"secrets": set()} | NO_API,
        ["cronjob/quotaapi-register"],
    ),
    "meter stopped": (scaled(METER, 0), ["meter is down", "scale deploy/quotaapi-meter"]),
    "meter without image": (
        with_pods(pod(METER, 0, {"waiting": {"reason": "ErrImagePull"}})),
        ["quotaapi:typo"],
    ),
    "meter silent": (unready_meter(NO_HEARTBEAT), ["heartbeat", "rollout restart"]),
}


@pytest.mark.parametrize("outage", OUTAGES)
def test_an_outage_has_one_cause_and_the_switch_stays_on_until_it_is_over(outage: str) -> None:
    change, facts = OUTAGES[outage]

    cause, switch = problems(change | SWITCH_ON)

    assert cause.severity is Severity.ERROR
    assert mentions(str(cause), *facts)
    assert not any("delete" in line for line in cause.commands)
    assert (switch.reason, switch.commands) == ("EmergencySwitch", ())


NOT_INSTALLED: Object = NO_API | {
    "api_service": None,
    "webhook_configuration": None,
    "store_id": "",
    "health": {},
}
UNBOUND = with_pods(*(pod(ETCD, number, {}) for number in range(3))) | {
    "volume_claims": claims("Pending", *VOLUMES) | claims("Bound", "snapshots")
}
TYPO = a_meter("pods", action="Deny", prices=[{"metric": "nvidia.com/gpu", "perHour": "1"}], **METERED)
REJECTED: Object = {
    "jobs": [job("quotaapi-check-meters", "Failed", "PodFailurePolicy")],
    "pods": [pod("quotaapi-check-meters", 0, CRASHED, **{"job-name": "job-1"})],
    "workloads": {},
}


@pytest.mark.parametrize(
    ("change", "facts"),
    [
        (scaled(ETCD, 2), ["lost a member", "--replicas=3"]),
        (with_pods(pod(ETCD, 1, CRASHED)), ["lost a member", "delete pvc data-1"]),
        (NOT_INSTALLED | UNBOUND, ["fsat", "fast", "helm uninstall", "etcd.storageClass"]),
        (NOT_INSTALLED | REJECTED, ["last words", "meter.prices"]),
        (NOT_INSTALLED | {"workloads": {}}, ["Install"]),
        ({"meters": [TYPO | status("Ready", "True")]}, ["requests.nvidia.com/gpu"]),
        ({"volume_claims": claims("Bound", *VOLUMES)}, ["snapshots", "backup.claim"]),
        ({"jobs": [job(BACKUP, "Failed")]}, ["job-1", "--from=cronjob/quotaapi-backup"]),
        ({"probe_error": "timeout"}, ["dry run", "meter.clients"]),
        (SWITCH_ON, ["kubectl annotate"]),
    ],
)
def test_a_failure_is_one_error_with_its_remedy(change: Object, facts: list[str]) -> None:
    (finding,) = problems(change)

    assert finding.severity is Severity.ERROR
    assert mentions(str(finding), *facts)


@pytest.mark.parametrize(
    "member",
    [with_pods(pod(ETCD, 2, {})), {"pods": SOUND.pods[:-1], "terminating_pods": [pod(ETCD, 2, {})]}],
    ids=["unready", "evicted"],
)
def test_a_dead_node_is_named_first_and_its_volume_is_kept(member: Object) -> None:
    node, etcd = problems(nodes("Unknown") | member)

    assert node.severity is Severity.ERROR
    assert mentions(str(node), "quotaapi-etcd-2", "taint node node-2 node.kubernetes.io/out-of-service")
    assert "delete" not in str(etcd)


@pytest.mark.parametrize("member", [pod(ETCD, 2, {}), moved(pod(ETCD, 2), "") | status("PodScheduled", "False")])
def test_a_member_that_waits_during_a_drain_keeps_its_volume(member: Object) -> None:
    (finding,) = problems(with_pods(member))

    assert "delete" not in str(finding)


def test_an_installation_that_had_data_is_never_told_to_uninstall() -> None:
    (finding,) = problems(UNBOUND | NO_API)

    assert (finding.reason, finding.commands) == ("NoStorageClass", ())


def test_the_cause_is_printed_first_and_only_what_was_checked_is_ok(capsys) -> None:
    run_doctor(replace(SOUND, **scaled(ETCD, 0) | NO_API | SWITCH_ON))

    lines = capsys.readouterr().out.splitlines()
    assert lines[0].split()[:2] == ["error", "etcd:"]
    passed = [line.removeprefix("ok").strip() for line in lines if line.startswith("ok")]
    assert passed == ["Installation", "Nodes", "Backups", "Jobs", "Spreading", "Access to the meter"]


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
        (replace(SOUND, probe_error="timeout"), 1),
        (replace(SOUND, probe_error="timeout", daemon_sets=[CRITICAL]), 1),
        (KubeUnavailable("connection refused"), 2),
    ],
    ids=["sound", "warning", "error", "error and warning", "unreadable"],
)
def test_the_exit_code_tells_errors_from_warnings(found: object, code: int) -> None:
    assert run_doctor(found) == code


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


MEMBER: Object = {
    "hub": HubInfo("https://hub.example.com", "east", "quotaapi"),
    "hub_faults": {},
    "api_service": None,
    "meters": [],
    "quotas": [],
    "workloads": {METER: WORKLOADS[METER]},
    "pods": [pod(METER)],
}
WITHOUT_METER: Object = {
    "workloads": {name: found for name, found in WORKLOADS.items() if name != METER},
    "webhook_configuration": None,
    "policy_bindings": {},
    "namespaces": {"quotaapi": {}},
}
WEST = a_metered_cluster("west", an_entry())
MISMATCH = {"type": "NamespacesMatch", "status": "False", "reason": "Mismatch", "message": "shop is missing"}
NAMED: Object = {
    "webhook_configuration": {
        **(SOUND.webhook_configuration or {}),
        "metadata": {"annotations": {CLUSTER_ANNOTATION: "west"}},
    }
}


@pytest.mark.parametrize(
    ("change", "reasons"),
    [
        (MEMBER, []),
        (MEMBER | {"hub_faults": {hub.UNREACHABLE: ""}}, [hub.UNREACHABLE]),
        (
            MEMBER | {"hub_faults": {hub.CREDENTIAL_REFUSED: ""}, "pods": [pod(METER, 0, {})], "probe_error": "down"},
            [hub.CREDENTIAL_REFUSED],
        ),
        (MEMBER | {"hub_faults": {hub.NOT_READY: ""}, "probe_error": "timeout"}, ["WebhookUnreachable"]),
        (MEMBER | {"hub_faults": None, "pods": [pod(METER, 0, CRASHED)]}, ["PodCrashing"]),
        (MEMBER | {"hub_faults": None, "workloads": {}}, ["MeterMissing"]),
        (MEMBER | {"policy_bindings": {}, "deactivated": []}, ["NoDeletionPolicy", "KueueIgnoresBudgets"]),
        (WITHOUT_METER | {"clusters": [WEST], "claims_by_cluster": {"west": 3}}, []),
        (WITHOUT_METER | {"clusters": []}, ["NoClusters"]),
        ({"clusters": [a_metered_cluster("west", an_entry(NO_HEARTBEAT))]}, ["ClusterSilent"]),
        ({"clusters": [a_metered_cluster("west")]}, ["NoMeterReports"]),
        ({"clusters": [WEST | {"status": WEST["status"] | {"conditions": [MISMATCH]}}]}, ["Mismatch"]),
        ({"claims_by_cluster": {"gone": 3}}, ["ClaimsWithoutCluster"]),
        (NAMED | {"claims_by_cluster": {"west": 3}}, [hub.NOT_JOINED]),
        (NAMED | {"clusters": [WEST | {"status": {"clusterUID": "other"}}]}, [hub.NOT_JOINED]),
    ],
)
def test_each_problem_of_a_fleet_is_found_on_its_side(change: Object, reasons: list[str]) -> None:
    assert [finding.reason for finding in problems(change)] == reasons
