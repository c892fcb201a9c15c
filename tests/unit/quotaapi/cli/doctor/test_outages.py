"""`quotaapi doctor` names the cause of an outage first, and gives advice that loses no data."""

import shlex
from dataclasses import replace
from datetime import timedelta

import pytest

from apis.garden.v1beta1.metering.meter_status import EMERGENCY_ANNOTATION, NO_HEARTBEAT
from apis.meta.values import Object
from quotaapi.cli.doctor.admission_probes import Outcome, ProbeResult
from quotaapi.cli.doctor.findings import Severity
from quotaapi.cli.doctor.state import (
    CACHE_CHECK,
    CLUSTER_CHECK,
    CORRUPTION_CHECK,
    ETCD,
    ETCD_CHECK,
    METER,
    SERVERS,
    SPACE_CHECK,
    STARTUP_CHECK,
    STORE_CHECK,
)
from quotaapi.meter.installation.configuration import CLUSTER_ANNOTATION
from tests.helpers.facts import mentions
from tests.helpers.objects.builders import a_meter
from tests.helpers.objects.doctor_states import (
    BACKUP,
    CRASHED,
    METERED,
    SOUND,
    VOLUMES,
    advice_without_helm,
    claims,
    job,
    moved,
    nodes,
    pod,
    problems,
    run_doctor,
    scaled,
    status,
    unready_meter,
    webhook,
    with_pods,
)

NO_API: Object = {"api_error": "service unavailable", "meters": [], "quotas": []}
SWITCH_ON: Object = {
    "webhook_configuration": {"metadata": {"annotations": {EMERGENCY_ANNOTATION: "true", CLUSTER_ANNOTATION: "east"}}}
}


def starting(health: dict[str, bool]) -> Object:
    return with_pods(pod(SERVERS, 0, {})) | {"health": {**SOUND.health, CLUSTER_CHECK: True, **health}} | NO_API


def blocked_reviews(outcome: Outcome) -> Object:
    return {"access_review": ProbeResult(outcome, "no label"), "other_webhooks": [webhook("policies", group="*")]}


OUTAGES: dict[str, tuple[Object, list[str]]] = {
    "etcd stopped": (scaled(ETCD, 0) | NO_API, ["etcd is down", "--replicas=3"]),
    "no quorum": (with_pods(pod(ETCD, 0, {}), pod(ETCD, 1, CRASHED)) | NO_API, ["etcd is down", "last words"]),
    "etcd unreachable": ({"health": {ETCD_CHECK: False, STORE_CHECK: False}} | NO_API, ["reach etcd"]),
    "etcd full": ({"health": {SPACE_CHECK: False}}, ["full"]),
    "etcd corrupt": ({"health": {CORRUPTION_CHECK: False}}, ["CORRUPT", "Export", "docs/tasks/etcd.md"]),
    "start with a corrupt etcd": (starting({STARTUP_CHECK: False, CORRUPTION_CHECK: False}), ["CORRUPT"]),
    "lost data": (
        with_pods(pod(SERVERS, 0, {})) | {"health": {STORE_CHECK: False}} | NO_API,
        ["4711", "docs/tasks/backup.md"],
    ),
    "loading": (starting({CACHE_CHECK: False}), ["LoadingData"]),
    "morning": (starting({STARTUP_CHECK: False}), ["billed", "ten minutes"]),
    "morning without etcd": (starting({STARTUP_CHECK: False, ETCD_CHECK: False}), ["reach etcd"]),
    "start without kube-apiserver": (starting({STARTUP_CHECK: False, CLUSTER_CHECK: False}), ["PodNotReady"]),
    "no certificate": (with_pods(pod(SERVERS, 0, {})) | {"secrets": set()} | NO_API, ["cronjob/quotaapi-register"]),
    "reviews denied": (
        blocked_reviews(Outcome.DENIED) | unready_meter(NO_HEARTBEAT),
        ["no label", "docs/tasks/meter.md"],
    ),
    "reviews denied, and the meter runs elsewhere": (
        blocked_reviews(Outcome.DENIED) | unready_meter(NO_HEARTBEAT) | {"workloads": {}},
        ["no label"],
    ),
    "reviews fail": (
        blocked_reviews(Outcome.FAILED) | starting({CLUSTER_CHECK: False}),
        ["no label", "docs/tasks/meter.md"],
    ),
    "meter stopped": (scaled(METER, 0), ["meter is down", "scale deploy/quotaapi-meter"]),
    "meter without image": (with_pods(pod(METER, 0, {"waiting": {"reason": "ErrImagePull"}})), ["quotaapi:typo"]),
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
    assert "helm" not in advice_without_helm(change).lower()


NOT_INSTALLED: Object = NO_API | {"api_service": None, "webhook_configuration": None, "store_id": "", "health": {}}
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
        ({"probe_error": "timeout"}, ["dry run", "`clients`"]),
        (SWITCH_ON, ["kubectl annotate"]),
    ],
)
def test_a_failure_is_one_error_with_its_remedy(change: Object, facts: list[str]) -> None:
    (finding,) = problems(change)

    assert finding.severity is Severity.ERROR
    assert mentions(str(finding), *facts)
    assert "helm" not in advice_without_helm(change).lower()


def test_register_is_only_recommended_for_missing_servers_without_the_chart() -> None:
    workloads = {name: found for name, found in SOUND.workloads.items() if name != SERVERS}
    change = NO_API | {"workloads": workloads}

    (finding,) = problems(change)

    assert mentions(finding.remedy, "helm upgrade")
    assert not mentions(finding.remedy, "quotaapi register")
    assert mentions(advice_without_helm(change), "HTTP 401", "quotaapi register")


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


@pytest.mark.parametrize("annotations", [{}, {"quota.garden.sapcloud.io/replacing-data": "true"}])
def test_a_stuck_restore_names_the_member_without_a_node_and_any_way_back(annotations: Object) -> None:
    template = {"spec": {"containers": [{"env": [{"name": "PAUSED"}]}]}}
    paused = {"metadata": {"annotations": annotations}, "spec": {"replicas": 3, "template": template}}
    members = with_pods(pod(ETCD, 0, {}), pod(ETCD, 1, {}), moved(pod(ETCD, 2), "") | status("PodScheduled", "False"))

    (finding,) = problems(members | NO_API | {"workloads": {**SOUND.workloads, ETCD: paused}})

    assert mentions(str(finding), "quotaapi-etcd-2", "uncordon")
    assert ("--resume" in str(finding)) == (not annotations)


def test_a_job_that_gets_no_pod_is_noticed_but_not_one_that_is_catching_up() -> None:
    waiting: Object = {"jobs": [job(BACKUP, "Running")]}
    overdue = waiting | {"now": SOUND.now + timedelta(hours=8)}

    assert problems(waiting) == []
    assert [finding.reason for finding in problems(overdue)] == ["JobNotStarted"]
    assert problems(overdue | with_pods(pod(BACKUP, 0, {}, **{"job-name": "job-1"}))) == []


@pytest.mark.parametrize(
    ("reason", "severity"),
    [("DeadlineExceeded", "warning"), ("BackoffLimitExceeded", "warning"), ("PodFailurePolicy", "error")],
)
def test_a_failed_verification_is_only_an_error_if_it_found_wrong_totals(reason: str, severity: str) -> None:
    verify = "quotaapi-verify"

    (finding,) = problems({"jobs": [job(verify, "Failed", reason)], "workloads": {**SOUND.workloads, verify: {}}})

    assert finding.severity == severity


def test_an_installation_that_had_data_is_never_told_to_uninstall() -> None:
    (finding,) = problems(UNBOUND | NO_API)

    assert (finding.reason, finding.commands) == ("NoStorageClass", ())


@pytest.mark.parametrize("scheduling", [{}, status("PodScheduled", "False")], ids=["WaitForFirstConsumer", "Immediate"])
@pytest.mark.parametrize(("waiting", "store_id"), [(3, ""), (2, ""), (1, "4711")])
def test_a_volume_that_no_driver_provides_is_named(scheduling: Object, waiting: int, store_id: str) -> None:
    members = with_pods(*(moved(pod(ETCD, number, {}), "") | scheduling for number in range(waiting)))
    volumes = {**SOUND.volume_claims, **claims("Pending", *VOLUMES[:waiting])}
    storage = {"volume_claims": volumes, "storage_classes": {"fsat"}}

    (finding,) = problems(members | storage | ({} if store_id else NOT_INSTALLED))

    assert mentions(str(finding), "data-0", "fsat", "driver")
    assert "backup" not in str(finding)
    assert ("delete pvc" in str(finding)) == (waiting == 3)


@pytest.mark.parametrize("key", ["quota.garden.sapcloud.io/members", "meta.helm.sh/release-name"])
def test_an_annotation_on_etcd_cannot_add_a_command(key: str) -> None:
    etcd = SOUND.workloads[ETCD] | {"metadata": {"annotations": {key: "x; touch ran"}}}

    (finding,) = problems(NOT_INSTALLED | UNBOUND | {"workloads": {**SOUND.workloads, ETCD: etcd}})

    assert "touch" not in shlex.split(" ".join(finding.commands))


def test_the_cause_is_printed_first_and_only_what_was_checked_is_ok(capsys) -> None:
    run_doctor(replace(SOUND, **scaled(ETCD, 0) | NO_API | SWITCH_ON))

    lines = capsys.readouterr().out.splitlines()
    assert lines[0].split()[:2] == ["error", "etcd:"]
    passed = [line.removeprefix("ok").strip() for line in lines if line.startswith("ok")]
    assert passed == [
        "Installation",
        "Nodes",
        "Access reviews",
        "Backups",
        "Jobs",
        "Spreading",
        "Network access",
        "Reader groups",
        "Workloads",
    ]
