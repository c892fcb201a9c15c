"""Spending as a value, and how ledgers keep it."""

from dataclasses import replace
from datetime import UTC, date, datetime, timedelta

import pytest
from hypothesis import given
from hypothesis import strategies as st

from admission.charged_kinds import CHARGED_KINDS
from admission.quota.history import days_of, open_spans, stored_spans
from admission.quota.recount import Recount
from admission.quota.selection import MAX_QUOTAS
from admission.quota.spending import (
    DAY,
    HOUR,
    MAX_IDLE_NAMES,
    Span,
    Spending,
    millis_of,
    spending_of,
)
from admission.quota.view_cache import ViewCache
from admission.quota.write_rules.repair_change import LedgerCorrection
from apis.garden.storage_keys import HISTORY, history_prefix, idle_spending_key
from apis.garden.v1beta1.budget import Period
from apis.meta.errors import StatusError
from apis.meta.storage.record import Header
from apis.meta.types.quantity import NANOS
from apis.meta.values import Object
from quotaapi.cli.verify.verifier import Verifier
from tests.builders import a_binding, a_claim, a_quota
from tests.fakes.leader_replica import QUOTA, USAGE
from tests.fakes.quota_simulator import QuotaSimulator

CPU_HOUR = NANOS * HOUR
NOON = millis_of(datetime(2028, 2, 27, 12, tzinfo=UTC))


def running(rate: int = NANOS) -> Spending:
    return Spending("uid", NOON, NOON, {"cpu": rate})


def test_days_without_a_write_are_one_span_and_the_month_starts_again() -> None:
    later = running().advanced(NOON + 4 * DAY)

    assert later.ended == (
        Span(date(2028, 2, 27), date(2028, 2, 27), {"cpu": 12 * CPU_HOUR}),
        Span(date(2028, 2, 28), date(2028, 3, 1), {"cpu": 24 * CPU_HOUR}),
    )
    assert [s["cpu"] // CPU_HOUR for s in (later.day, later.month, later.total)] == [12, 36, 96]


@given(st.lists(st.integers(-DAY, 70 * DAY), max_size=8), st.integers(1, 10**25))
def test_writes_in_between_change_nothing_whatever_their_clocks(
    offsets: list[int], rate: int
) -> None:
    stepped, end = running(rate), NOON + 70 * DAY
    for offset in offsets:
        header = Header({"cpu": f"{rate}n"}, spending=stepped.advanced(NOON + offset).encode())
        stepped = spending_of(header) or running()
    stepped, direct = stepped.advanced(end), running(rate).advanced(end)

    assert replace(stepped, ended=()) == replace(direct, ended=())
    assert [*days_of(stepped.ended, date.min, date.max)] == [
        *days_of(direct.ended, date.min, date.max)
    ]


@given(st.integers(1, 10**12), st.integers(1, 10**17))
def test_an_amount_is_reached_in_the_millisecond_that_is_predicted(rate: int, amount: int) -> None:
    spending = running(rate)
    if (at := spending.reaches_at(Period.MONTH, "cpu", amount)) is None:
        assert spending.advanced(NOON + 60 * HOUR - 1).month["cpu"] < amount
    else:
        assert (
            spending.advanced(at - 1).month.get("cpu", 0)
            < amount
            <= spending.advanced(at).month["cpu"]
        )


def budgeted(
    hours: str = "10", period: str = "Once", *, name: str = "quota", scope: str = "secret"
) -> Object:
    quota = a_quota(name=name, scope=scope)
    quota["spec"]["budget"] = {"metrics": {"cpu": hours}, "period": period}
    return quota


def cpus(amount: int, name: str = "claim", namespace: str = "garden-dev") -> Object:
    return a_claim(name, {"cpu": str(amount)}, namespace=namespace)


def spending_in(simulator: QuotaSimulator, key: str) -> Spending:
    record = simulator.records.get(key) or simulator.records[idle_spending_key(key)]
    spending = spending_of(record.header)
    assert spending is not None
    return spending.advanced(millis_of(simulator.now))


def daily_cpu_hours(simulator: QuotaSimulator, usage: str = USAGE) -> list[int]:
    stored = [
        r for key, r in sorted(simulator.records.items()) if key.startswith(history_prefix(usage))
    ]
    spans = [
        *(span for r in stored for span in stored_spans(r)),
        *open_spans(spending_in(simulator, usage)),
    ]
    return [spent["cpu"] // CPU_HOUR for _, spent in days_of(spans, date.min, date.max)]


def resync(simulator: QuotaSimulator) -> list[bool]:
    """Repairs until nothing is found. Returns for each finding whether it was drift."""
    drift: list[bool] = []
    for _ in range(5):
        recount = Recount(CHARGED_KINDS, ViewCache())
        recount.add(simulator.records.values())
        for finding in filter(None, list(recount.findings())):
            drift.append(finding.drift)
            simulator.commit(LedgerCorrection(finding))
    return drift


@pytest.fixture
def simulator() -> QuotaSimulator:
    """Has used 2 CPUs since midnight of the 1st of January, on a quota without a budget."""
    simulator = QuotaSimulator()
    for obj in (a_quota(), a_binding(quotas=["quota"]), cpus(2)):
        simulator.put(obj)
    return simulator


def test_a_new_budget_counts_what_was_spent_before_in_its_period(simulator: QuotaSimulator) -> None:
    simulator.now += timedelta(days=31, hours=4)
    simulator.put(budgeted("9", "Month"))
    simulator.put(cpus(3))
    simulator.put(budgeted("9", "Once"))

    with pytest.raises(
        StatusError, match=r"\(1496 of 9 hours\), and it never renews .*; only its sponsor"
    ):
        simulator.put(cpus(4))
    simulator.put(cpus(1))


def test_a_binding_cannot_move_its_charges_to_a_spent_budget(simulator: QuotaSimulator) -> None:
    simulator.put(budgeted())
    simulator.now += timedelta(hours=5)
    simulator.put(a_binding())

    with pytest.raises(StatusError, match="the budget of cpu is spent") as refused:
        simulator.put(a_binding(quotas=["quota"]))
    assert [cause["field"] for cause in (refused.value.details or {})["causes"]] == [
        "garden-trial/quota[cpu]"
    ]


def test_a_total_is_the_sum_of_its_projects_although_clocks_differ(
    simulator: QuotaSimulator,
) -> None:
    simulator.put(a_binding(namespace="other", quotas=["quota"]))
    for hours, claim in ((5, cpus(1, namespace="other")), (-3, cpus(7)), (4, cpus(2))):
        simulator.now += timedelta(hours=hours)
        simulator.put(claim)

    keys = (QUOTA, USAGE, USAGE.replace("garden-dev", "other"))
    assert [spending_in(simulator, key).total["cpu"] // CPU_HOUR for key in keys] == [18, 17, 1]


@pytest.mark.parametrize("scope", ["secret", "project"])
def test_a_recreated_quota_has_a_new_budget_and_the_old_history(scope: str) -> None:
    simulator = QuotaSimulator()
    for uid in ("first", "second"):
        quota = budgeted(scope=scope)
        quota["metadata"]["uid"] = uid
        for obj in (quota, a_binding(quotas=["quota"]), cpus(1)):
            simulator.put(obj)
        simulator.now += timedelta(hours=30)
        simulator.delete("QuotaClaim", "garden-dev", "claim")
        simulator.delete("CrossSecretBinding", "garden-dev", "binding")
        simulator.delete("Quota", "garden-trial", "quota")

    assert spending_in(simulator, USAGE).total["cpu"] == 30 * CPU_HOUR
    assert daily_cpu_hours(simulator) == [24, 24, 12]


def test_a_flood_of_names_is_bounded_and_erases_neither_older_nor_limited_ones(
    simulator: QuotaSimulator,
) -> None:
    simulator.put(a_quota(metrics={"example.com/limited": "1"}))
    flood = [[f"example.com/m{batch}-{n}" for n in range(30)] for batch in range(20)]
    for names in (["example.com/old"], *flood, ["example.com/limited"], ["memory"], ["cpu"]):
        simulator.put(a_claim(metrics=dict.fromkeys(names, "1")))
        simulator.now += timedelta(minutes=1)

    for key in (QUOTA, USAGE):
        names = (simulator.records[key].header.spending or {})["sums"]
        assert {"example.com/old", "example.com/limited", "memory"} <= set(names)
        assert len(names) < MAX_IDLE_NAMES + 10


def test_long_names_that_are_no_longer_used_take_no_more_room_than_short_ones(
    simulator: QuotaSimulator,
) -> None:
    verifier, domain = Verifier(), ".".join(["a" * 60] * 4)
    verifier.load(1, simulator.records.values())
    for batch in range(8):
        before = dict(simulator.records)
        names = [] if batch % 2 else [f"{domain}/{batch}{n:060}" for n in range(32)]
        simulator.put(a_claim(metrics=dict.fromkeys(["cpu", *names], "1")))
        simulator.now += timedelta(minutes=1)
        changes = [(k, r) for k, r in simulator.records.items() if r != before.get(k)]
        assert verifier.apply(simulator.revision, changes) == []

    for key in (QUOTA, USAGE):
        kept = (simulator.records[key].header.spending or {})["sums"]
        assert sum(map(len, kept)) <= MAX_IDLE_NAMES * 128


def test_a_repair_keeps_what_was_spent(simulator: QuotaSimulator) -> None:
    simulator.now += timedelta(hours=30)
    simulator.put(cpus(3))
    for key in (QUOTA, USAGE):
        record = simulator.records[key]
        simulator.records[key] = replace(record, header=replace(record.header, charge={"cpu": "9"}))

    assert resync(simulator) == [True, True]
    simulator.now += timedelta(hours=1)
    assert daily_cpu_hours(simulator) == [48, 15]
    assert spending_in(simulator, QUOTA).total["cpu"] == 63 * CPU_HOUR


def test_all_quotas_of_a_namespace_can_be_exchanged_after_midnight_and_no_day_is_lost() -> None:
    """Each move needs more operations than a transaction has, unless some history waits."""
    simulator, teams = QuotaSimulator(), ("red", "blue")
    for team in teams:
        for number in range(MAX_QUOTAS):
            quota = a_quota(name=f"{team}-{number}", scope="shared", selects={"team": team})
            quota["metadata"]["uid"] = f"{team}-{number}"
            simulator.put(quota)
    simulator.namespaces.put("garden-dev", {"team": "red"})
    simulator.put(a_claim(metrics={"cpu": "1"}, binding=None))
    simulator.now += timedelta(hours=12)
    for day in range(1, 5):
        simulator.namespaces.put("garden-dev", {"team": teams[day % 2]})
        simulator.follow("garden-dev")
        simulator.now += timedelta(days=1)

    assert any("ended" in (record.header.spending or {}) for record in simulator.records.values())
    for number in range(MAX_QUOTAS):
        assert daily_cpu_hours(simulator, USAGE.replace(".quota", f".blue-{number}")) == [12] * 4


def test_only_the_first_write_of_a_day_stores_history(simulator: QuotaSimulator) -> None:
    for amount in range(3, 9):
        simulator.now += timedelta(hours=10)
        simulator.put(cpus(amount))

    assert [key[-10:] for key in simulator.records if key.startswith(HISTORY)] == [
        "2026-01-01",
        "2026-01-02",
    ]


def test_a_charge_that_is_dropped_around_every_full_second_is_not_free() -> None:
    simulator = QuotaSimulator()
    for obj in (a_quota(), a_binding(quotas=["quota"])):
        simulator.put(obj)
    for _ in range(10):
        simulator.now += timedelta(milliseconds=50)
        simulator.put(cpus(1))
        simulator.now += timedelta(milliseconds=900)
        simulator.delete("QuotaClaim", "garden-dev", "claim")
        simulator.now += timedelta(milliseconds=50)

    for key in (QUOTA, USAGE):
        assert spending_in(simulator, key).total["cpu"] == CPU_HOUR * 9 // 3600
