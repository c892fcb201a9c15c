"""The verification accepts what the engine writes, and finds each kind of damage to budgets, books and the history."""

from collections.abc import Callable, Iterator
from copy import deepcopy
from dataclasses import replace
from datetime import UTC, date, datetime, timedelta
from functools import cache
from typing import Any

import pytest

from admission.quota.write_rules.idle_spending import IdleDisposal
from apis.garden.storage_keys import (
    account_index_prefix,
    corrected_key,
    idle_spending_key,
    month_key,
    namespace_ledger_key,
    object_key,
    retired_spending_key,
)
from apis.meta.encoding.codec import encode
from apis.meta.storage.record import Header, Record
from apis.meta.values import Object
from quotaapi.cli.verify.verifier import Verifier
from tests.helpers.in_process.quota_simulator import QuotaSimulator
from tests.helpers.objects.builders import a_binding, a_claim, a_quota, an_object

Records = dict[str, Record]
Damage = Callable[[Records, Records], object]
"""Gets the records before and after a revision, and changes the latter."""

NAMESPACE = "garden-dev"
FIRST_DAY = date(2026, 1, 30)
LEDGER = namespace_ledger_key(NAMESPACE)
TOTAL = object_key("quotas", "garden-trial", "shared")
OTHER_TOTAL = object_key("quotas", "garden-trial", "bound")
USAGE = object_key("quotausages", NAMESPACE, "garden-trial.each")
BOUND_USAGE = object_key("quotausages", NAMESPACE, "garden-trial.bound")
IDLE = idle_spending_key(USAGE)
RETIRED = retired_spending_key(USAGE)
DAY = month_key(FIRST_DAY, NAMESPACE)
MEMBER = account_index_prefix(FIRST_DAY, "garden-trial/shared") + NAMESPACE
CORRECTED = corrected_key(FIRST_DAY, NAMESPACE)
CORRECTION = object_key("corrections", "", "first")
UNDO = object_key("corrections", "", "undo")


def a_correction(name: str, day: date, cpu_hours: str) -> Object:
    spec = {"namespace": NAMESPACE, "date": str(day), "metrics": {"cpu": cpu_hours}, "reason": "x"}
    return an_object("Correction", name=name, spec=spec)


def a_stored_quota(name: str, scope: str = "secret", selects: dict[str, str] | None = None) -> Object:
    quota = a_quota(name=name, scope=scope, selects=selects)
    quota["metadata"]["uid"] = f"{name}-{scope}"
    return quota


def corrections(simulator: QuotaSimulator) -> Iterator[str]:
    simulator.put(a_correction("first", FIRST_DAY, "-5"))
    yield "correct"
    simulator.now += timedelta(hours=1)
    simulator.put(a_correction("second", simulator.now.date(), "-3"))
    yield "correct today"
    for_month = a_correction("month", FIRST_DAY, "-20")
    for_month["spec"] |= {"date": "2026-01", "quotas": [{"namespace": "garden-trial", "name": "shared"}]}
    simulator.put(for_month)
    yield "correct a month"
    simulator.put(an_object("Correction", name="undo", spec={"undoes": "month", "reason": "x"}))
    yield "undo"


def story(simulator: QuotaSimulator) -> Iterator[str]:
    """Writes to the simulator, and yields a name after each step. Each step counts as one revision."""
    simulator.now = datetime(2026, 1, 30, 12, tzinfo=UTC)
    simulator.namespaces.put(NAMESPACE, {"team": "vision"})
    simulator.put(a_stored_quota(name="shared", scope="shared", selects={"team": "vision"}))
    simulator.put(a_stored_quota(name="each", scope="project", selects={"team": "vision"}))
    simulator.put(a_stored_quota(name="bound"))
    simulator.put(a_binding(quotas=["bound"]))
    simulator.put(a_claim(metrics={"cpu": "1"}))
    yield "start"
    simulator.now += timedelta(hours=61)
    simulator.put(a_claim(metrics={"cpu": "2"}))
    yield "write"
    simulator.record_days()
    yield "record"
    yield from corrections(simulator)
    simulator.delete("QuotaClaim", NAMESPACE, "claim")
    yield "stop"
    simulator.now += timedelta(days=1)
    simulator.namespaces.put(NAMESPACE, {"team": "speech"})
    simulator.follow(NAMESPACE)
    yield "move"
    simulator.commit(IdleDisposal([(simulator.records[IDLE], object_key("quotas", "garden-trial", "each"))]))
    yield "retire"
    simulator.record_days()
    assert LEDGER not in simulator.records
    yield "remove"
    # A replica whose clock is behind creates the ledger again, on a day that has been recorded.
    simulator.now -= timedelta(days=1)
    simulator.namespaces.put(NAMESPACE, {"team": "vision"})
    simulator.put(a_claim(metrics={"cpu": "1"}))
    yield "return"
    simulator.now += timedelta(days=30)
    simulator.record_days()
    yield "record again"
    simulator.now += timedelta(hours=1)
    simulator.delete("QuotaClaim", NAMESPACE, "claim")
    yield "stop again"
    simulator.delete("CrossSecretBinding", NAMESPACE, "binding")
    simulator.delete("Quota", "garden-trial", "bound")
    simulator.put(a_stored_quota(name="bound", scope="shared", selects={}))
    simulator.follow(NAMESPACE)
    simulator.put(a_claim(metrics={"cpu": "1"}, binding=None))
    yield "take over"
    simulator.put(a_correction("third", simulator.now.date(), "-1"))
    yield "credit more than the new quota has counted"


@cache
def steps() -> dict[str, tuple[Records, Records]]:
    """Returns the records before and after each step of the story."""
    simulator = QuotaSimulator()
    found = {}
    before: Records = {}
    for name in story(simulator):
        found[name] = before, dict(simulator.records)
        before = dict(simulator.records)
    return found


def violations(step: str, damage: Damage, days_later: int = 0) -> set[str]:
    before, after = steps()[step]
    after = dict(after)
    damage(before, after)
    return violations_between(before, after, days_later)


def violations_between(before: Records, after: Records, days_later: int = 0) -> set[str]:
    """Verifies one step. Like the command, it gives the verifier only the history that it asks for."""
    now = datetime(2026, 1, 30, tzinfo=UTC) + timedelta(days_later)
    verifier = Verifier(now_seconds=int(now.timestamp()))
    assert verifier.load(1, (record for key, record in before.items() if key < "~")) == []
    changes = [(key, after.get(key)) for key in before | after if after.get(key) != before.get(key)]
    history = {key: before[key] for key in verifier.wanted_history(changes) & before.keys()}
    return {violation.what for violation in verifier.apply(2, changes, history)}


def header(key: str, field: str, *path: str | int, value: object) -> Damage:
    """Replaces a value below a field of a record's header."""

    def damage(_before: Records, after: Records) -> None:
        stored: Any = with_value(getattr(after[key].header, field), path, value)
        after[key] = replace(after[key], header=replace(after[key].header, **{field: stored}))

    return damage


def body(key: str, *path: str | int, value: object) -> Damage:
    def damage(_before: Records, after: Records) -> None:
        after[key] = replace(after[key], body=encode(with_value(after[key].object(), path, value)))

    return damage


def with_value(stored: object, path: tuple[str | int, ...], value: object) -> object:
    """Returns a copy with another value at `path`. If `value` is a function, it gets the old value."""
    if not path:
        return value(stored) if callable(value) else value
    copy = deepcopy(stored)
    assert isinstance(copy, dict | list)
    old = copy.get(path[0]) if isinstance(copy, dict) else copy[int(path[0])]
    copy[path[0]] = with_value(old, path[1:], value)  # type: ignore[index]
    return copy


def one_more() -> Callable[[str | None], str]:
    return lambda text: str(int(text or 0) + 1)


def removed(*keys: str) -> Damage:
    return lambda _before, after: [after.pop(key) for key in keys]


def unchanged(*keys: str) -> Damage:
    return lambda before, after: after.update({key: before[key] for key in keys})


def test_what_the_engine_writes_is_accepted() -> None:
    for step in list(steps())[1:]:
        assert violations(step, removed()) == set(), step


def test_a_divided_and_rounded_refund_and_a_charge_for_a_gap_are_accepted() -> None:
    simulator = QuotaSimulator()
    simulator.namespaces.put(NAMESPACE, {})
    simulator.put(a_claim(metrics={"cpu": "0.333"}, binding=None))
    simulator.now += timedelta(days=1)
    simulator.put(a_stored_quota("shared", "shared", {}))
    simulator.follow(NAMESPACE)
    simulator.now += timedelta(hours=2)
    terms = {"namespace": NAMESPACE, "date": "2026-01", "metrics": {"cpu": "-8.66"}}
    specs: dict[str, Object] = {
        "first": terms,
        "undo": {"undoes": "first"},
        "gap": terms | {"namespace": "idle", "metrics": {"cpu": "5"}},
        "undo-gap": {"undoes": "gap"},
    }

    for name, spec in specs.items():
        before = dict(simulator.records)
        simulator.put(an_object("Correction", name=name, spec=spec | {"reason": "x"}))
        assert violations_between(before, dict(simulator.records)) == set(), name
    assert "shares" in (simulator.records[CORRECTION].header.booking or {})


SHARE = object_key("quotausages", NAMESPACE, "garden-trial.share")
SHARE_DAYS = month_key(FIRST_DAY, f"{NAMESPACE}/garden-trial.share")


@cache
def two_accounts() -> list[Records]:
    """A share runs a CPU under each of two totals. Returns the records at the start, and after each of four steps."""
    simulator = QuotaSimulator()
    simulator.now = datetime(2026, 1, 30, 12, tzinfo=UTC)
    simulator.namespaces.put(NAMESPACE, {})
    simulator.put(a_stored_quota("share", "project"))
    for name in ("aws", "gcp"):
        simulator.put(a_stored_quota(name))
        simulator.put(a_binding(name=name, quotas=[name, "share"], secret=name))
        simulator.put(a_claim(name, {"cpu": "1"}, binding=name))
    found = [dict(simulator.records)]
    simulator.now += timedelta(hours=14)
    simulator.put(a_claim("aws", {"cpu": "2"}, binding="aws"))
    found.append(dict(simulator.records))
    simulator.record_days()
    found.append(dict(simulator.records))
    for name, account in (("first", "aws"), ("second", "gcp")):
        refund = a_correction(name, FIRST_DAY, "-12")
        refund["spec"]["quotas"] = a_binding(quotas=[account, "share"])["quotas"]
        simulator.put(refund)
        found.append(dict(simulator.records))
    return found


def to_gcp(before: Records, after: Records) -> None:
    """Books the first refund on the account of the second."""
    booking = after[object_key("corrections", "", "second")].header.booking
    before[CORRECTION] = after[CORRECTION] = replace(after[CORRECTION], header=Header(booking=booking))


@pytest.mark.parametrize(
    ("step", "damage", "what"),
    [
        *((step, removed(), "") for step in range(1, 5)),
        (1, header(SHARE, "books", "partners", "garden-trial/aws", "cpu", value="1"), "aws today"),
        (1, header(SHARE, "books", "ended", 0, "owners", "partners", value={"": {}}), "no partner on 2026-01-30"),
        (2, body(SHARE_DAYS, "runs", 0, "partners", "garden-trial/gcp", "cpu", value="1"), "gcp on 2026-01-30"),
        (2, body(SHARE_DAYS, "runs", 0, "partners", value={}), ""),
        (4, to_gcp, "cpu under garden-trial/gcp and garden-trial/share"),
    ],
)
def test_partners_and_parts_are_checked_unless_they_are_left_out(step: int, damage: Damage, what: str) -> None:
    before, after = (dict(records) for records in two_accounts()[step - 1 : step + 1])
    damage(before, after)

    found = violations_between(before, after)

    assert any(what in violation for violation in found) if what else found == set()


RUNNING_SUMS = [
    ("write", header(USAGE, "spending", "before", "cpu", "Month", value=one_more()), "cpu spent in the month"),
    ("write", header(TOTAL, "spending", "total", "cpu", value=one_more()), "cpu spent in total"),
    ("write", header(TOTAL, "spending", "before", "cpu", "Week", value=one_more()), "cpu spent in the week"),
    ("write", header(USAGE, "spending", value=None), "spending"),
    ("write", header(USAGE, "spending", "uid", value="another"), "spending"),
    ("write", header(TOTAL, "spending", "at", value=0), "time of spending"),
    ("stop", removed(IDLE), "spending"),
    ("retire", removed(RETIRED), "spending"),
    ("retire", unchanged(IDLE), "spending"),
    ("retire", header(RETIRED, "spending", "total", "cpu", value=one_more()), "cpu spent in total"),
    ("remove", removed(RETIRED), "spending"),
    ("return", unchanged(RETIRED), "spending"),
    ("return", header(USAGE, "spending", "total", value={}), "cpu spent in total"),
]
BOOKS = [
    ("write", header(LEDGER, "books", "today", "cpu", value=one_more()), "cpu spent today"),
    ("write", header(BOUND_USAGE, "books", "today", "cpu", value=one_more()), "cpu spent today"),
    ("write", header(LEDGER, "books", "at", value=0), "ledger timestamp"),
    ("write", header(LEDGER, "books", value=None), "books"),
    ("write", header(LEDGER, "books", "ended", value=[]), "cpu spent on 2026-01-30"),
    ("write", header(LEDGER, "books", "ended", 1, "daily", "cpu", value=one_more()), "cpu spent on 2026-02-01"),
    ("move", header(LEDGER, "books", "ended", 0, "owners", "labels", "team", value="speech"), "owners of 2026-02-02"),
    ("move", header(LEDGER, "books", "ended", 0, "owners", "quotas", value=[]), "owners of 2026-02-02"),
    ("move", removed(LEDGER), "cpu spent on 2026-02-02"),
    ("stop", removed(idle_spending_key(BOUND_USAGE)), "cpu spent on 2026-02-02"),
]
HISTORY = [
    ("record", removed(DAY), "cpu spent on 2026-01-30"),
    ("record", unchanged(LEDGER), "cpu spent on 2026-01-30"),
    ("record", body(DAY, "runs", 0, "spent", "cpu", 0, value=one_more()), "cpu spent on 2026-01-30"),
    ("record", body(DAY, "runs", 0, "labels", value={}), "owners of 2026-01-30"),
    ("record", removed(MEMBER), "entry in the index"),
    ("stop", body(DAY, "runs", 0, "spent", "cpu", 0, value=one_more()), "cpu spent on 2026-01-30"),
    ("stop", body(DAY, "runs", 0, "quotas", value=[]), "owners of 2026-01-30"),
    ("stop", body(DAY, "runs", value=[]), "cpu spent on 2026-01-30"),
    ("stop", body(DAY, "runs", value=lambda runs: 2 * runs), "days"),
    ("stop", body(DAY, "overflow", value=[5]), "overflow"),
    ("stop", removed(DAY), "history"),
    ("stop", removed(MEMBER), "history"),
    (
        "record again",
        body(month_key(date(2026, 2, 2), NAMESPACE), "runs", 0, "spent", "cpu", 1, value="22000000000"),
        "cpu spent on 2026-02-02",
    ),
]
CORRECTIONS = [
    ("correct", unchanged(TOTAL), "cpu corrected in total"),
    ("correct", unchanged(USAGE), "cpu corrected in total"),
    ("correct", header(TOTAL, "spending", "corrected", "cpu", "Month", value=one_more()), "cpu corrected in the month"),
    ("correct", header(OTHER_TOTAL, "spending", "corrected", value={"cpu": {"Once": "-1"}}), "cpu corrected in total"),
    ("correct today", header(USAGE, "spending", "corrected", "cpu", "Month", value=one_more()),
     "cpu corrected in the month"),
    ("stop", header(TOTAL, "spending", "corrected", value={}), "cpu corrected in total"),
    ("correct", removed(CORRECTED), "cpu corrected"),
    ("correct", removed(CORRECTION), "cpu corrected"),
    ("correct", body(CORRECTION, "spec", "metrics", "cpu", value="-6"), "cpu booked"),
    ("correct", header(CORRECTION, "booking", "accounts", NAMESPACE, "spent", "cpu", value="-12000000001"),
     "cpu after corrections"),
    ("correct", header(CORRECTION, "booking", "accounts", NAMESPACE, "labels", value={}), "owners"),
    ("correct", header(CORRECTION, "booking", "budgets", value={}), "cpu recorded in total"),
    ("correct", body(CORRECTION, "status", "bookingDate", value="2026-01-30"), "booking date"),
    ("correct a month", header(USAGE, "spending", "corrected", "cpu", "Once", value=one_more()),
     "cpu corrected in total"),
    ("undo", unchanged(TOTAL), "cpu corrected in total"),
    ("undo", body(UNDO, "spec", "undoes", value="first"), "undo"),
    ("undo", body(CORRECTED, "undone", value={}), "undone Corrections"),
    ("correct", body(CORRECTION, "spec", "date", value="2026-01-29"), "corrected day"),
    ("stop", body(CORRECTION, "spec", "metrics", "cpu", value="-6"), "spec"),
    ("stop", removed(CORRECTION), "history"),
    ("stop", removed(CORRECTED), "history"),
]  # fmt: skip


@pytest.mark.parametrize(("step", "damage", "what"), RUNNING_SUMS + BOOKS + HISTORY + CORRECTIONS)
def test_damage_is_found_in_the_revision_that_does_it(step: str, damage: Damage, what: str) -> None:
    assert what in violations(step, damage)


@pytest.mark.parametrize(("key", "last_day"), [(DAY, 401), (CORRECTED, 401), (CORRECTION, 403), (MEMBER, 401)])
def test_the_history_may_be_pruned_only_after_400_days(key: str, last_day: int) -> None:
    assert violations("correct today", removed(key), last_day) == {"history"}
    assert violations("correct today", removed(key), last_day + 1) == set()


def test_retired_spending_may_be_pruned_after_400_days() -> None:
    assert violations("remove", removed(RETIRED), days_later=405) == set()


@pytest.mark.parametrize(
    ("damage", "expected"),
    [
        (removed(), set()),
        (body(DAY, "overflow", value=[5]), {"overflow"}),
        (removed(MEMBER), {"entry in the index"}),
        (removed(CORRECTION), {"cpu corrected"}),
        (removed(CORRECTED), {"cpu corrected", "undone Corrections"}),
        (body(DAY, "runs", 0, "spent", "cpu", 0, value="1"), {"cpu after corrections"}),
    ],
)
def test_the_whole_history_is_checked_on_request(damage: Damage, expected: set[str]) -> None:
    records = dict(steps()["stop"][1])
    damage({}, records)
    verifier = Verifier()
    assert verifier.load(1, (record for key, record in records.items() if key < "~")) == []

    check = verifier.history_check(1)
    check.add(records[key] for key in sorted(records) if key >= "~")
    check.finish()

    assert {violation.what for violation in check.findings.violations} == expected
