"""Whatever a department admin stores, the write of a claim fits into one request to etcd."""

from collections.abc import Callable
from datetime import timedelta
from itertools import count

import pytest

from admission.meter_pricing.limited_metrics import MAX_ADDED_CHARACTERS, MAX_ADDED_NAMES
from admission.quota.model.selection import MAX_CHILD_QUOTAS
from admission.quota.model.spending import MAX_IDLE_NAMES
from apis.meta.encoding import codec
from apis.meta.errors import StatusError
from apis.meta.storage.bases import without_base
from apis.meta.values import Object
from tests.helpers.in_process.department import Department
from tests.helpers.in_process.quota_simulator import QuotaSimulator
from tests.helpers.objects.builders import a_claim, a_quota, a_request, long_names

ETCD_REQUEST_BYTES = 1536 * 1024
AMOUNT = "123456789012345678123456789n"


def child(name: str, scope: str = "shared") -> Object:
    quota = a_quota(name=name, scope=scope, selects={}, parent="platform/root")
    quota["metadata"]["uid"] = name
    return quota


def annotate(quota: Object, size: int) -> None:
    quota["metadata"]["annotations"] = {"padding": "x" * 100 * size}


def add_limits(quota: Object, size: int) -> None:
    quota["spec"]["metrics"] |= dict.fromkeys(long_names("limit", size, 200), "1")


def add_budgets(quota: Object, size: int) -> None:
    metrics = dict.fromkeys(long_names("b", size, 40), "1")
    quota["spec"]["budget"] = {"metrics": metrics, "period": "Month"}


async def largest(scope: str, pad: Callable[[Object, int], None]) -> int:
    """Returns the largest size for `pad` with which a child quota is admitted."""
    admitted = 0
    refused = 256
    while refused - admitted > 1:
        size = (admitted + refused) // 2
        quota = child("team", scope)
        pad(quota, size)
        try:
            await Department().write(quota)
            admitted = size
        except StatusError:
            refused = size
    assert admitted > 0
    assert refused < 256, "no child quota was too large"
    return admitted


def fill_grants(simulator: QuotaSimulator, quota: str) -> None:
    for number in count():
        request = a_request(name=f"{quota}-{number}-".ljust(250, "x"), quota=quota)
        status = {"phase": "Granted", "granted": {"metrics": {"cpu": AMOUNT}}}
        try:
            simulator.put(request | {"status": status})
        except StatusError:
            assert 0 < number < 50
            return


@pytest.mark.slow
@pytest.mark.parametrize(("scope", "pad"), [("shared", annotate), ("shared", add_limits), ("project", add_budgets)])
async def test_the_largest_children_leave_space_for_a_claim(scope: str, pad: Callable[[Object, int], None]) -> None:
    def claim(name: str, metrics: list[str]) -> Object:
        obj = a_claim(name, dict.fromkeys(metrics, AMOUNT), binding=None, objectRef={"cluster": "a"})
        return obj | {"status": {"running": dict.fromkeys(metrics, "1n")}}

    simulator = QuotaSimulator()
    root = a_quota(name="root", namespace="platform", scope="shared", selects={})
    root["metadata"]["uid"] = "root"
    simulator.put(root)
    simulator.namespaces.put("garden-dev", {})
    size = await largest(scope, pad)
    for number in range(MAX_CHILD_QUOTAS):
        quota = child(f"team-{number}", scope)
        pad(quota, size)
        simulator.put(quota)
        fill_grants(simulator, f"team-{number}")
    # Metrics that are no longer in use stay in the sums of budgets.
    for batch in range(MAX_IDLE_NAMES // 16):
        simulator.put(claim("first", long_names(f"idle{batch}", 16, 128)))
        simulator.now += timedelta(minutes=1)
    in_use = long_names("used", MAX_ADDED_NAMES, MAX_ADDED_CHARACTERS // MAX_ADDED_NAMES)
    simulator.put(claim("first", in_use))
    simulator.now += timedelta(days=500)  # Each period then has a sum of its own.

    simulator.put(claim("last", ["pods"]))

    written = [r for r in simulator.records.values() if r.mod_revision == simulator.revision]
    total = sum(
        len(r.key) + len(without_base(r.body, r.header)) + len(codec.encode(r.header.to_fields())) for r in written
    )
    assert len(written) > MAX_CHILD_QUOTAS
    assert total < ETCD_REQUEST_BYTES / 12


async def test_an_update_of_annotations_is_checked_and_a_large_quota_may_shrink() -> None:
    def padded(size: int) -> Object:
        quota = child("team")
        annotate(quota, size)
        return quota

    with pytest.raises(StatusError) as refusal:
        await Department(padded(1)).write(padded(2500))
    await Department(padded(2500)).write(padded(2400))

    assert refusal.value.code == 413


@pytest.mark.parametrize("scope", ["shared", "project"])
async def test_a_child_has_room_for_ordinary_limits_but_not_for_a_padded_status(scope: str) -> None:
    quota = child("team", scope)
    quota["spec"]["metrics"] = dict.fromkeys(long_names("limit", 40, 20), "100")
    quota["spec"]["budget"] = {"metrics": dict.fromkeys(long_names("limit", 5, 20), "1000")}
    await Department().write(quota)
    add_limits(quota, 5)

    with pytest.raises(StatusError, match=r"spec\.metrics") as refusal:
        await Department().write(quota)

    assert refusal.value.code == 413
