"""Spending as a value, and how ledgers keep it."""

from dataclasses import replace
from datetime import UTC, date, datetime, timedelta

import pytest
from hypothesis import given
from hypothesis import strategies as st

from admission.quota.model.spending import DAY, HOUR, MAX_IDLE_NAMES, Spending, millis_of, spending_of
from apis.garden.v1beta1.quotas.period import Period
from apis.garden.v1beta1.quotas.refusal_causes import ExhaustedBudget
from apis.meta.storage.record import Header
from apis.meta.types.quantity import NANOS, nano_hours_of
from apis.meta.types.units import NanoHours, Nanos, spent_during, to_nano_millis
from quotaapi.cli.verify.verifier import Verifier
from tests.helpers.in_process.leader_replica import QUOTA, USAGE
from tests.helpers.in_process.quota_simulator import QuotaSimulator
from tests.helpers.in_process.spending import budgeted, cpus, resync, spending_in
from tests.helpers.objects.builders import a_binding, a_claim, a_quota
from tests.helpers.status_errors import raises_status, shortages

CPU_HOUR = spent_during(NANOS, HOUR)
NOON = millis_of(datetime(2028, 2, 27, 12, tzinfo=UTC))


def running(rate: int = NANOS) -> Spending:
    return Spending("uid", NOON, NOON, {"cpu": Nanos(rate)})


def spent_hours(spending: Spending) -> dict[str, int]:
    return {period.value: spending.spent(period, "cpu") // CPU_HOUR for period in Period}


@pytest.mark.parametrize("period", Period)
def test_no_period_counts_what_an_existing_ledger_spent_before_it_began(period: Period) -> None:
    """Don't add a new period to this ledger. The ledgers that users have already stored don't have it either."""
    since = datetime(2001, 1, 1, tzinfo=UTC)
    now = datetime(2027, 8, 12, 12, tzinfo=UTC)

    def total_at(moment: datetime) -> int:
        return (moment - since) // timedelta(hours=1) * CPU_HOUR

    starts = {"Day": (8, 12), "Week": (8, 9), "Month": (8, 1), "Quarter": (7, 1), "Year": (1, 1)}
    before = {name: str(total_at(datetime(2027, month, day, tzinfo=UTC))) for name, (month, day) in starts.items()}
    stored = {"uid": "uid", "since": millis_of(since), "at": millis_of(now)}
    stored |= {"total": {"cpu": str(total_at(now))}, "before": {"cpu": before}}
    spending = spending_of(Header(charge={"cpu": "1"}, spending=stored))
    start, _ = period.bounds(now) or (since, None)

    assert spending is not None
    assert spending.spent(period, "cpu") <= total_at(now) - total_at(start)


def test_each_period_renews_without_a_write_also_in_a_week_that_spans_new_year() -> None:
    friday = millis_of(datetime(2027, 12, 24, tzinfo=UTC))
    saturday_noon = millis_of(datetime(2028, 1, 1, 12, tzinfo=UTC))

    later = Spending("uid", friday, friday, {"cpu": NANOS}).advanced(saturday_noon)

    assert spent_hours(later) == {
        "Day": 12,
        "Week": 5 * 24 + 12,
        "Month": 12,
        "Quarter": 12,
        "Year": 12,
        "Once": 8 * 24 + 12,
    }


@given(st.sampled_from(Period), st.integers(0, 400 * DAY))
def test_a_period_renews_in_the_millisecond_that_is_predicted(period: Period, offset: int) -> None:
    spending = running().advanced(NOON + offset)
    if (renewal := spending.renews_at(period)) is None:
        assert period is Period.ONCE
        return

    just_before = spending.spent(period, "cpu") + spent_during(NANOS, renewal - 1 - spending.at)
    assert spending.advanced(renewal - 1).spent(period, "cpu") == just_before
    assert spending.advanced(renewal).spent(period, "cpu") == 0


@given(st.integers(0, 2 * DAY))
def test_a_clock_that_is_behind_takes_back_no_spending(lag_millis: int) -> None:
    spending = running().advanced(NOON + HOUR)

    assert spending.advanced(spending.at - lag_millis) == spending


def test_a_correction_counts_in_the_periods_that_contain_its_day_until_they_renew() -> None:
    tuesday = Spending("uid", NOON, NOON).advanced(NOON + 2 * DAY)  # 29 February

    monday = date(2028, 2, 28)
    wanted = {period: {"cpu": CPU_HOUR} for period in Period}
    corrected = tuesday.with_correction(tuesday.possible_correction(monday, monday, wanted))

    assert [*spent_hours(corrected).values()] == [0, 1, 1, 1, 1, 1]
    assert [*spent_hours(corrected.advanced(NOON + 3 * DAY)).values()] == [0, 1, 0, 1, 1, 1]


@given(st.lists(st.integers(-DAY, 70 * DAY), max_size=8), st.integers(1, 10**25))
def test_writes_in_between_change_nothing_whatever_their_clocks(offsets: list[int], rate: int) -> None:
    stepped = running(rate)
    end = NOON + 70 * DAY
    for offset in offsets:
        header = Header({"cpu": f"{rate}n"}, spending=stepped.advanced(NOON + offset).encode())
        stepped = spending_of(header) or running()

    assert stepped.advanced(end) == running(rate).advanced(end)


@given(st.integers(1, 10**12), st.integers(1, 10**11))
def test_an_amount_is_reached_in_the_millisecond_that_is_predicted(rate: int, budget: NanoHours) -> None:
    spending = running(rate)
    amount = to_nano_millis(budget)
    if (at := spending.reaches_at(Period.MONTH, "cpu", budget)) is None:
        assert spending.advanced(NOON + 60 * HOUR - 1).spent(Period.MONTH, "cpu") < amount
    else:
        assert spending.advanced(at - 1).spent(Period.MONTH, "cpu") < amount
        assert spending.advanced(at).spent(Period.MONTH, "cpu") >= amount


def daily_cpu_hours(simulator: QuotaSimulator) -> list[int]:
    return [day.spent["cpu"] // NANOS for day in simulator.days("garden-dev/garden-trial.quota")]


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

    with raises_status(403) as refused:
        simulator.put(cpus(4))
    (budget,) = shortages(refused.value)
    assert isinstance(budget, ExhaustedBudget)
    assert (budget.spent, budget.budget, budget.renews_at) == (nano_hours_of("1496"), nano_hours_of("9"), None)
    assert not budget.next_steps.requestable
    simulator.put(cpus(1))


def test_a_binding_cannot_move_its_charges_to_a_spent_budget(simulator: QuotaSimulator) -> None:
    simulator.put(budgeted())
    simulator.now += timedelta(hours=5)
    simulator.put(a_binding())

    with raises_status(403, causes=[("garden-trial/quota[cpu]", "BudgetSpent"), ("", "Note")]):
        simulator.put(a_binding(quotas=["quota"]))


def test_a_total_is_the_sum_of_its_namespaces_although_clocks_differ(simulator: QuotaSimulator) -> None:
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


def test_a_flood_of_names_is_bounded_and_erases_neither_older_nor_limited_ones(simulator: QuotaSimulator) -> None:
    simulator.put(a_quota(metrics={"example.com/limited": "1"}))
    flood = [[f"example.com/m{batch}-{n}" for n in range(30)] for batch in range(20)]
    for names in (["example.com/old"], *flood, ["example.com/limited"], ["memory"], ["cpu"]):
        simulator.put(a_claim(metrics=dict.fromkeys(names, "1")))
        simulator.now += timedelta(minutes=1)

    for key in (QUOTA, USAGE):
        names = (simulator.records[key].header.spending or {})["total"]
        assert {"example.com/old", "example.com/limited", "memory"} <= set(names)
        assert len(names) < MAX_IDLE_NAMES + 10


def test_long_names_that_are_no_longer_used_take_no_more_space_than_short_ones(simulator: QuotaSimulator) -> None:
    verifier = Verifier()
    domain = ".".join(["a" * 60] * 4)
    verifier.load(1, simulator.records.values())
    for batch in range(8):
        before = dict(simulator.records)
        names = [] if batch % 2 else [f"{domain}/{batch}{n:060}" for n in range(32)]
        simulator.put(a_claim(metrics=dict.fromkeys(["cpu", *names], "1")))
        simulator.now += timedelta(minutes=1)
        changes = [(k, r) for k, r in simulator.records.items() if r != before.get(k)]
        assert verifier.apply(simulator.revision, changes) == []

    for key in (QUOTA, USAGE):
        kept = (simulator.records[key].header.spending or {})["total"]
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
