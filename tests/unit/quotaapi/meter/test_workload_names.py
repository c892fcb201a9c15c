"""The workload of an object, and the labels that a Meter may list."""

import pytest

from apis.garden.v1beta1.meter import METER
from quotaapi.meter.attribution import attribution_of
from tests.builders import a_meter


@pytest.mark.parametrize(
    ("kind", "name", "workload"),
    [
        ("ReplicaSet", "web-api-5d4f", "Deployment/web-api"),
        ("ReplicaSet", "web-api", "ReplicaSet/web-api"),
        ("Job", "backup-29384756", "CronJob/backup"),
        ("Job", "backup-2", "Job/backup-2"),
        ("StatefulSet", "db-5d4f", "StatefulSet/db-5d4f"),
    ],
)
def test_a_workload_is_told_from_the_name_of_the_controller(kind, name, workload) -> None:
    owners = [{"kind": "Other", "name": "x"}, {"kind": kind, "name": name, "controller": True}]
    metadata = {"ownerReferences": owners, "labels": {"pod-template-hash": "5d4f"}}

    assert attribution_of({"metadata": metadata}, ()).workload == workload


def test_any_value_of_a_label_fits_into_a_claim() -> None:
    labels = {"long": "x" * 99, "odd": "a\n\ud800", "empty": "", "number": 1, "unlisted": "x"}

    found = attribution_of({"metadata": {"labels": labels}}, ["odd", "long", "empty", "number"])

    assert found == ("", (("long", "x" * 63), ("odd", "a__")))


def test_a_meter_lists_only_keys_that_a_claim_accepts() -> None:
    errors = METER.rules(a_meter(labels=["team", "not a key"]), None)

    assert {error.field for error in errors} == {"spec.labels[1]"}
