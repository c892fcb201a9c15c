"""The workload of an object, and the labels that a Meter may list."""

import re

import pytest

from apis.garden.v1beta1.metering.meter import METER
from apis.garden.v1beta1.metering.quotaclaim_fields import MAX_LABELS
from apis.kubernetes.workloads import workload_of
from quotaapi.meter.workloads.attribution import FRAMEWORKS, Attribution, attribution_of, owning_pod_key
from tests.helpers.objects.builders import a_meter
from tests.helpers.server.process import ROOT


@pytest.mark.parametrize(
    ("kind", "name", "workload"),
    [
        ("ReplicaSet", "web-api-5d4f", "Deployment/web-api"),
        ("ReplicaSet", "web-api-77c8", "Rollout/web-api"),
        ("ReplicaSet", "web-api", "ReplicaSet/web-api"),
        ("Job", "backup-29384756", "CronJob/backup"),
        ("Job", "backup-99999999", "CronJob/backup"),
        ("Job", "backup-20270104", "Job/backup-20270104"),
        ("Job", "backup-2", "Job/backup-2"),
        ("StatefulSet", "db-5d4f", "StatefulSet/db-5d4f"),
    ],
)
def test_a_workload_is_told_from_the_name_of_the_controller(kind, name, workload) -> None:
    owners = [{"kind": "Other", "name": "x"}, {"kind": kind, "name": name, "controller": True}]
    metadata = {
        "ownerReferences": owners,
        "labels": {"pod-template-hash": "5d4f", "rollouts-pod-template-hash": "77c8"},
    }

    assert attribution_of({"metadata": metadata}, ()).workload == workload


def test_any_value_of_a_label_fits_into_a_claim() -> None:
    labels = {"long": "x" * 99, "odd": "a\n\ud800", "empty": "", "number": 1, "unlisted": "x"}

    found = attribution_of({"metadata": {"labels": labels}}, ["odd", "long", "empty", "number"])

    assert found == ("", (("long", "x" * 63), ("odd", "a__")))


def test_a_meter_lists_only_keys_that_a_claim_accepts() -> None:
    errors = METER.rules(a_meter(labels=["team", "not a key"]), None)

    assert {error.field for error in errors} == {"spec.labels[1]"}


def test_the_documented_labels_name_a_workload_in_reports_but_not_for_admission() -> None:
    documented = re.findall(r"\| `(\S+)` \| `(\w+)/VALUE` \|", (ROOT / "docs/reference/billing.md").read_text())

    assert documented == list(FRAMEWORKS.items())
    for label, kind in documented:
        pod = {"metadata": {"labels": {label: "etl"}}}
        assert (attribution_of(pod, ()).workload, workload_of(pod)) == (f"{kind}/etl", None)


@pytest.mark.parametrize(
    ("label", "workload"),
    [
        ("prefect.io/flow-name", "Flow/etl"),
        ("dagster/job", "DagsterJob/etl"),
        ("skypilot-cluster-name", "SkyCluster/etl"),
        ("nextflow.io/processName", "NextflowProcess/etl"),
    ],
)
def test_the_runs_of_a_pipeline_share_a_row_whether_or_not_they_have_jobs(label: str, workload: str) -> None:
    jobs = [[{"kind": "Job", "name": f"run-{number}", "controller": True}] for number in range(40)]
    pods = [{"metadata": {"labels": {label: "etl"}, "ownerReferences": owners}} for owners in (*jobs, [])]

    assert {attribution_of(pod, ()).workload for pod in pods} == {workload}


@pytest.mark.parametrize(("labels", "workload"), [({}, "Task/build"), ({"tekton.dev/pipeline": "ci"}, "Pipeline/ci")])
def test_a_task_run_belongs_to_its_pipeline_or_else_to_its_task(labels: dict[str, str], workload: str) -> None:
    owner = {"kind": "TaskRun", "name": "build-x7k2p", "controller": True}
    pod = {"metadata": {"labels": {"tekton.dev/task": "build", **labels}, "ownerReferences": [owner]}}

    assert attribution_of(pod, ()).workload == workload


def test_a_pod_is_the_owner_unless_something_else_is_the_controller() -> None:
    owners = [{"kind": "Pod", "name": "driver"}, {"kind": "Job", "name": "train", "controller": True}]

    assert owning_pod_key({"metadata": {"namespace": "dev", "ownerReferences": owners[:1]}}) == ("dev", "driver")
    assert owning_pod_key({"metadata": {"namespace": "dev", "ownerReferences": owners}}) is None


def test_the_labels_of_an_object_and_its_pod_fit_into_a_claim_together() -> None:
    own = Attribution("", tuple((f"key-{number}", "own") for number in range(MAX_LABELS)))
    of_pod = (("key-0", "pod"), ("team", "pod"))

    found = own.owned_by("debug", Attribution("", of_pod))

    assert (found.workload, len(found.labels)) == ("Pod/debug", MAX_LABELS)
    assert set(found.labels) >= set(of_pod)
