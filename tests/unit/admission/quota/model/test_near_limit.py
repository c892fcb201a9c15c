"""The condition NearLimit follows the usage, revision by revision."""

from datetime import UTC, datetime, timedelta
from functools import partial

import pytest
from hypothesis import given
from hypothesis import strategies as st

from admission.quota.model.near_limit import describe, near, set_near_limit
from admission.quota.model.usage import limits_of
from apis.garden.storage_keys import object_key
from apis.meta.types.quantity import NANOS
from apis.meta.types.units import Nanos
from apis.meta.values import Object
from tests.helpers.in_process.quota_simulator import QuotaSimulator
from tests.helpers.objects import builders

SECRET = object_key("quotas", "garden-trial", "secret")
PER_NAMESPACE = object_key("quotas", "garden-trial", "project")
USAGE = object_key("quotausages", "garden-dev", "garden-trial.project")
NOON = datetime(2026, 1, 1, 12, tzinfo=UTC)


@pytest.fixture
def simulator() -> QuotaSimulator:
    simulator = QuotaSimulator()
    simulator.put(builders.a_profile())
    simulator.put(builders.a_quota(name="secret", metrics={"cpus": "20"}))
    simulator.put(builders.a_quota(name="project", scope="project", metrics={"cpu": "10"}))
    simulator.put(builders.a_binding(quotas=["secret", "project"]))
    return simulator


def shoot(machines: int) -> Object:
    return builders.a_shoot(workers=[builders.a_worker(maximum=machines, minimum=0)])


def condition(simulator: QuotaSimulator, key: str) -> tuple[str, str, str] | None:
    found = simulator.get(key)["status"].get("conditions")
    if found is None:
        return None
    (only,) = found
    assert only["type"] == "NearLimit"
    return only["status"], only["reason"], only["message"]


def test_the_condition_comes_and_goes_with_the_usage(simulator: QuotaSimulator) -> None:
    simulator.put(shoot(3))
    assert condition(simulator, USAGE) is None

    simulator.put(shoot(4))
    assert condition(simulator, USAGE) == ("True", "NearLimit", "cpu 8 of 10 (80%)")
    assert condition(simulator, SECRET) is None

    simulator.put(shoot(5))
    assert condition(simulator, USAGE) == ("True", "Exhausted", "cpu 10 of 10 (100%)")

    simulator.put(shoot(3))
    below = ("False", "BelowThreshold", "usage is below 80% of every limit")
    assert condition(simulator, USAGE) == below


def test_a_new_limit_or_threshold_changes_the_condition(simulator: QuotaSimulator) -> None:
    simulator.put(shoot(3))

    for key, of_usage, limit in ((SECRET, SECRET, "7"), (PER_NAMESPACE, USAGE, "7")):
        quota = simulator.get(key)
        quota["spec"]["metrics"] = {"cpu": limit}
        simulator.put(quota)
        assert condition(simulator, of_usage) == ("True", "NearLimit", "cpu 6 of 7 (85%)")

        quota = simulator.get(key)
        quota["spec"]["warnAtPercent"] = 90
        simulator.put(quota)
        found = condition(simulator, of_usage)
        assert found is not None
        assert found[0] == "False"


def test_a_status_written_by_a_client_keeps_the_condition(simulator: QuotaSimulator) -> None:
    quota = simulator.get(SECRET)
    quota["spec"]["metrics"] = {"cpu": "6"}
    simulator.put(quota)
    simulator.put(shoot(3))
    quota = simulator.get(SECRET)
    (before,) = quota["status"]["conditions"]
    own = {**before, "type": "Paid", "status": "True", "reason": "Invoice"}
    quota["status"]["conditions"] = [{**before, "status": "False"}, own]

    simulator.put(quota)

    assert simulator.get(SECRET)["status"]["conditions"] == [before, own]


def test_the_times_are_those_of_the_last_change_of_status_and_of_status_or_reason() -> None:
    limits = limits_of({"cpu": "10"})
    status: Object = {}
    seen = []
    for hours, used in enumerate((7, 8, 9, 10, 3, 2, 8)):
        metrics = near(limits, {"cpu": used * NANOS}, 80)
        set_near_limit(status, dict(status), metrics, 80, partial(NOON.__add__, timedelta(hours=hours)))
        (found,) = status.get("conditions") or [{}]
        times = (found.get(name, "")[11:13] for name in ("lastTransitionTime", "lastUpdateTime"))
        seen.append((found.get("status", ""), *times))

    assert seen == [
        ("", "", ""),
        ("True", "13", "13"),
        ("True", "13", "13"),
        ("True", "13", "15"),
        ("False", "16", "16"),
        ("False", "16", "16"),
        ("True", "18", "18"),
    ]


@given(st.integers(0, 10**12), st.integers(0, 10**12), st.integers(1, 100))
def test_near_is_exact_at_the_threshold(used: int, limit: int, percent: int) -> None:
    limits = limits_of({"cpu": f"{limit}n"})

    found = near(limits, {"cpu": Nanos(used)}, percent)

    assert bool(found) == (used > 0 and used * 100 >= percent * limit)
    assert (f"{used * 100 // limit}%" in describe(found)) if found and limit else True


def test_a_limit_of_zero_of_which_nothing_is_used_is_not_near() -> None:
    limits = limits_of({"gpu": "0"})

    assert near(limits, {}, 1) == []
    assert describe(near(limits, {"gpu": NANOS}, 100)) == "gpu 1 of 0"


def test_long_descriptions_are_cut() -> None:
    limits = limits_of({f"storage.c{number}": "1Gi" for number in range(30)})
    used = {limit.metric: limit.nanos for limit in limits}

    assert describe(near(limits, used, 80)).endswith(", and 20 more")
