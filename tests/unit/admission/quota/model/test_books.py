"""The books of a namespace: as a value, and as its ledger keeps them."""

from dataclasses import replace
from datetime import UTC, date, datetime, timedelta

import pytest
from hypothesis import given
from hypothesis import strategies as st

from admission.quota.history.month_records import days_in
from admission.quota.model.books import Books, Owners
from admission.quota.model.selection import MAX_QUOTAS
from admission.quota.model.spending import DAY, HOUR, MAX_IDLE_NAMES, millis_of
from apis.garden.storage_keys import ACCOUNT_INDEX, DAYS, IDLE_SPENDING, namespace_ledger_key
from apis.meta.storage.keys import UNCACHED
from apis.meta.types.quantity import NANOS
from apis.meta.types.units import Nanos
from apis.meta.values import Object
from tests.helpers.in_process.quota_simulator import QuotaSimulator
from tests.helpers.objects.builders import a_binding, a_claim, a_quota

NOON = millis_of(datetime(2028, 2, 27, 12, tzinfo=UTC))
NAMESPACE = "garden-dev"
LEDGER = namespace_ledger_key(NAMESPACE)


def all_days(books: Books) -> list[tuple[date, int]]:
    return [(day.date, day.spent["cpu"]) for day in books.days(date.min, date.max)]


def test_days_without_a_write_share_one_span() -> None:
    later = Books(NOON, {"cpu": NANOS}, Owners()).advanced(NOON + 4 * DAY)

    assert len(later.ended) == 2
    assert [hours // NANOS for _, hours in all_days(later)] == [12, 24, 24, 24, 12]


def test_a_day_whose_spending_rounds_to_nothing_is_left_out() -> None:
    books = Books(NOON, {"cpu": Nanos(1)}, Owners())

    assert all_days(books.advanced(NOON + HOUR - 1)) == []
    assert all_days(books.advanced(NOON + HOUR)) == [(date(2028, 2, 27), 1)]


@given(st.lists(st.integers(-DAY, 9 * DAY), max_size=8), st.integers(1, 10**25))
def test_writes_in_between_change_no_day_whatever_their_clocks(offsets: list[int], rate: int) -> None:
    start = Books(NOON, {"cpu": Nanos(rate)}, Owners())
    stepped = start
    for offset in offsets:
        stepped = Books.decode(stepped.advanced(NOON + offset).encode(), start.used, start.owners)

    end = NOON + 9 * DAY
    assert all_days(stepped.advanced(end)) == all_days(start.advanced(end))


@given(st.integers(-2, 8))
def test_only_the_days_until_a_date_are_forgotten(offset: int) -> None:
    books = Books(NOON, {"cpu": NANOS}, Owners()).advanced(NOON + 9 * DAY)
    last = date(2028, 2, 27) + timedelta(offset)

    remaining = all_days(books.without_days_until(last))

    assert remaining == [(day, amount) for day, amount in all_days(books) if day > last]


def claim(metrics: dict[str, str]) -> Object:
    return a_claim(metrics=metrics, binding=None)


def team_quota(name: str, team: str, scope: str = "shared") -> Object:
    quota = a_quota(name=name, scope=scope, selects={"team": team})
    quota["metadata"]["uid"] = f"uid-of-{name}"
    return quota


def move(simulator: QuotaSimulator, team: str) -> None:
    simulator.namespaces.put(NAMESPACE, {"team": team, "color": "green"})
    simulator.follow(NAMESPACE)


def count_recorded_days(simulator: QuotaSimulator) -> int:
    return sum(len(list(days_in(simulator.records[DAYS + key]))) for key in keys(simulator, DAYS))


def summary(simulator: QuotaSimulator) -> list[tuple[int, str, list[str]]]:
    """Returns the CPU hours, the team and the quotas of each day."""
    return [
        (
            day.spent["cpu"] // NANOS,
            "".join(day.owners.labels.values()),
            [quota.name.partition("/")[2] for quota in day.owners.quotas],
        )
        for day in simulator.days(NAMESPACE)
    ]


def keys(simulator: QuotaSimulator, prefix: str) -> list[str]:
    return sorted(key.removeprefix(prefix) for key in simulator.records if key.startswith(prefix))


@pytest.fixture
def simulator() -> QuotaSimulator:
    """Has used one CPU since midnight on 1 January, in a namespace of the team red that has no quota."""
    simulator = QuotaSimulator()
    move(simulator, "red")
    simulator.put(claim({"cpu": "1"}))
    return simulator


@pytest.mark.parametrize("is_recorded", [False, True])
def test_a_day_belongs_to_the_quotas_and_labels_at_its_end(simulator: QuotaSimulator, *, is_recorded: bool) -> None:
    simulator.put(team_quota("blue", "blue"))
    simulator.now += timedelta(days=1, hours=23)
    move(simulator, "blue")
    simulator.now += timedelta(hours=2)
    simulator.delete("Quota", "garden-trial", "blue")
    simulator.follow(NAMESPACE)
    if is_recorded:
        simulator.record_days()

    assert summary(simulator) == [(24, "red", []), (24, "blue", ["blue"]), (1, "blue", [])]


def test_a_namespace_that_is_gone_keeps_its_labels(simulator: QuotaSimulator) -> None:
    simulator.now += timedelta(hours=5)
    simulator.namespaces.remove(NAMESPACE)
    simulator.follow(NAMESPACE)

    assert summary(simulator) == [(5, "red", [])]


def test_an_empty_ledger_stays_until_its_last_day_is_recorded(simulator: QuotaSimulator) -> None:
    simulator.now += timedelta(hours=5)
    simulator.delete("QuotaClaim", NAMESPACE, "claim")
    simulator.record_days()
    assert LEDGER in simulator.records

    simulator.now += timedelta(days=1)
    simulator.record_days()
    assert list(simulator.records) == [f"{DAYS}2026-01/{NAMESPACE}"]
    assert summary(simulator) == [(5, "red", [])]


def test_a_replica_whose_clock_is_behind_adds_to_a_recorded_day(simulator: QuotaSimulator) -> None:
    start = simulator.now
    for hours in (5, 2):
        simulator.now = start
        simulator.put(claim({"cpu": "1"}))
        simulator.now += timedelta(hours=hours)
        simulator.delete("QuotaClaim", NAMESPACE, "claim")
        simulator.now += timedelta(days=1)
        simulator.record_days()

    assert summary(simulator) == [(7, "red", [])]


def test_days_that_a_wrong_clock_has_closed_are_recorded_when_they_are_over(simulator: QuotaSimulator) -> None:
    start = simulator.now
    simulator.now += timedelta(days=1000)
    simulator.put(claim({"cpu": "2"}))
    simulator.now = start + timedelta(days=2)
    simulator.record_days()

    assert count_recorded_days(simulator) == 2


def test_admission_writes_no_history_and_a_shared_quota_leaves_no_idle_record(simulator: QuotaSimulator) -> None:
    simulator.put(team_quota("red", "red"))
    simulator.follow(NAMESPACE)
    simulator.now += timedelta(days=3)
    simulator.delete("QuotaClaim", NAMESPACE, "claim")

    assert keys(simulator, UNCACHED) == keys(simulator, IDLE_SPENDING) == []


@pytest.mark.parametrize("scope", ["shared", "project"])
def test_the_maximum_number_of_quotas_can_be_exchanged_and_recorded_after_an_outage(
    simulator: QuotaSimulator, scope: str
) -> None:
    """The simulator checks that each transaction fits."""
    for team in ("red", "blue"):
        for number in range(MAX_QUOTAS):
            simulator.put(team_quota(f"{team}-{number}", team, scope))
    for team in ("red", "blue"):
        move(simulator, team)
        simulator.now += timedelta(days=100)
    simulator.record_days()

    assert count_recorded_days(simulator) == 200
    # Red has January to April, and blue has April to July.
    assert len(keys(simulator, ACCOUNT_INDEX)) == 8 * MAX_QUOTAS


def test_a_flood_of_names_erases_neither_priced_nor_limited_ones(simulator: QuotaSimulator) -> None:
    simulator.dependencies = replace(simulator.dependencies, is_priced="example.com/priced".__eq__)
    quota = team_quota("red", "red")
    quota["spec"]["metrics"] = {"example.com/limited": "1"}
    simulator.put(quota)
    simulator.follow(NAMESPACE)
    flood = [[f"example.com/m{batch}-{number}" for number in range(30)] for batch in range(10)]
    for names in (*flood, ["example.com/priced", "example.com/limited", "cost"], ["cpu"]):
        simulator.put(claim(dict.fromkeys(names, "1")))
        simulator.now += timedelta(minutes=1)
    simulator.now += timedelta(days=1)
    simulator.record_days()

    spent = simulator.days(NAMESPACE)[0].spent
    assert {"example.com/priced", "example.com/limited", "cost"} <= spent.keys()
    assert len(spent) < MAX_IDLE_NAMES + 10


def test_a_quota_with_bindings_has_books_of_its_own(simulator: QuotaSimulator) -> None:
    for obj in (a_quota(), a_binding(quotas=["quota"]), a_claim("bound", {"cpu": "2"})):
        simulator.put(obj)
    simulator.now += timedelta(hours=30)
    simulator.delete("QuotaClaim", NAMESPACE, "bound")
    simulator.now += timedelta(hours=18)
    simulator.record_days()

    bound = simulator.days(f"{NAMESPACE}/garden-trial.quota")
    assert [day.spent["cpu"] // NANOS for day in bound] == [48, 12]
    assert summary(simulator) == [(72, "red", []), (36, "red", [])]
    assert count_recorded_days(simulator) == 4
