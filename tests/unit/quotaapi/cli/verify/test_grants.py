"""The verifier compares what a QuotaUsage contains of grants with the QuotaRequests."""

from dataclasses import replace

import pytest

from apis.garden.storage_keys import object_key
from apis.meta.storage.record import Grant, Record
from quotaapi.cli.verify.verifier import Verifier
from tests.helpers.in_process.quota_simulator import QuotaSimulator
from tests.helpers.objects import builders

USAGE = object_key("quotausages", "garden-dev", "garden-trial.share")


def found(records: dict[str, Record]) -> list[tuple[str, str, str]]:
    violations = Verifier().load(1, records.values())
    return [(violation.what, violation.expected, violation.found) for violation in violations]


@pytest.mark.parametrize(
    ("stored", "shown"),
    [
        ({"metrics": {"cpu": "4"}, "days": 30}, "garden-dev/more: cpu=4,+30d"),
        ({"metrics": {"cpu": "5"}, "days": 3}, "garden-dev/more: cpu=5,+3d"),
    ],
)
def test_a_grant_that_was_not_decided_is_reported(stored: Grant, shown: str) -> None:
    simulator = QuotaSimulator()
    share = builders.a_quota(name="share", scope="project", metrics={"cpu": "4"}, days=7)
    simulator.put(share)
    request = builders.a_request(name="more", quota="share")
    granted = {"metrics": {"cpu": "4"}, "additionalLifetimeDays": 3}
    simulator.put(request | {"status": {"phase": "Granted", "granted": granted}})
    records = dict(simulator.records)
    assert found(records) == []

    usage = records[USAGE]
    records[USAGE] = replace(usage, header=replace(usage.header, grants={"garden-dev/more": stored}))

    assert found(records) == [("grants", "garden-dev/more: cpu=4,+3d", shown)]
