"""The sums of a bill agree with each other, whatever was spent and however it is grouped."""

from collections import Counter, defaultdict
from collections.abc import Iterable
from dataclasses import replace
from datetime import UTC, date, datetime, timedelta
from fractions import Fraction
from unittest.mock import patch

from hypothesis import given
from hypothesis import strategies as st

from admission.quota.history.bookings import AccountEntry
from admission.quota.history.month_records import encode_days, runs_of
from admission.quota.model.books import Day, Owners, OwningQuota
from admission.quota.model.line_items import LineItem
from apis.garden.storage_keys import month_key
from apis.meta.storage.record import Record
from apis.meta.types.quantity import NANOS
from apis.meta.types.units import NanoHours
from apis.meta.values import Object
from quotaapi.console.exports.bill_export import exported
from quotaapi.console.model.bill_values import parse_bill
from quotaapi.quotaserver.reports.bill import items
from quotaapi.quotaserver.reports.bill.corrections import BookedCorrection
from quotaapi.quotaserver.reports.bill.month_spending import MonthSpending, aligned
from quotaapi.quotaserver.reports.bill.query import BillQuery
from quotaapi.quotaserver.reports.bill.rows import round_to_cents
from quotaapi.quotaserver.reports.bill.sums import BillSums
from quotaapi.quotaserver.reports.scope import ReportScope

DATES = [date(2026, 1, 30) + timedelta(number) for number in range(4)]
WHOLE = BillQuery(ReportScope(), datetime(2026, 3, 1, tzinfo=UTC), DATES[0], DATES[-1])
CENT = NANOS // 100

ROOT = OwningQuota("p/root", "1")
CHILD = OwningQuota("p/child", "2", "p/root")
GRANDCHILD = OwningQuota("p/grandchild", "3", "p/child")
OTHER = OwningQuota("p/other", "4")
BOUND = OwningQuota("p/other", "5")
"""A quota with bindings, which had the name of a quota with a selector."""

Dates = dict[date, tuple[dict[str, Day], dict[str, list[AccountEntry]]]]

metrics = st.sampled_from(["cost", "cpu"])
amounts = st.dictionaries(metrics, (st.integers(1, 10**20) | st.integers(1, 3 * CENT)).map(NanoHours), min_size=1)
signed = st.integers(-3 * CENT, 3 * CENT).filter(bool)
corrected = st.dictionaries(metrics, signed, min_size=1)
owners = st.builds(
    Owners,
    st.sampled_from([(), (ROOT,), (OTHER,), (ROOT, OTHER, CHILD), (ROOT, CHILD, GRANDCHILD)]),
    st.dictionaries(st.just("team"), st.sampled_from(["x", "y"])),
)
queries = st.builds(
    replace,
    st.just(WHOLE),
    group_by=st.sampled_from(["namespace", "label:team"]),
    by_day=st.booleans(),
    scope=st.builds(ReportScope, quota=st.sampled_from(["", "p/root", "p/child", "p/other"])),
    metrics=st.frozensets(metrics),
)


@st.composite
def histories(draw: st.DrawFn) -> Dates:
    history: Dates = {}
    for when in DATES:
        days = {}
        corrections = {}
        for namespace in sorted(draw(st.sets(st.sampled_from("abc")))):
            days[namespace] = Day(when, draw(amounts), draw(owners))
            corrections[namespace] = draw(st.lists(st.builds(AccountEntry, corrected, owners), max_size=2))
            if draw(st.booleans()):
                days[f"{namespace}/p.other"] = Day(when, draw(amounts), Owners((BOUND,)))
        history[when] = days, corrections
    return history


def bill_of(history: Dates, query: BillQuery) -> Object:
    sums = BillSums(query)
    for when, (days, corrections) in history.items():
        if query.first <= when <= query.last:
            sums.add(when, days)
            for namespace, entries in corrections.items():
                sums.add_corrections(
                    when,
                    [
                        BookedCorrection(
                            [{namespace: entry}], {"name": "credit", "namespace": namespace, "date": str(when)}
                        )
                        for entry in entries
                    ],
                )
    return {"rows": list(map(sums.row, sums.lines())), "total": sums.total(), "days": list(sums.days())}


def sum_of(items: Iterable[Object]) -> dict[str, Fraction]:
    total: dict[str, Fraction] = {}
    for item in items:
        for metric, text in item["spent"].items():
            total[metric] = total.get(metric, 0) + Fraction(text)
    return {metric: amount for metric, amount in total.items() if amount}


@given(histories(), queries)
def test_rows_days_and_rounded_costs_add_up_to_the_total(history: Dates, query: BillQuery) -> None:
    bill = bill_of(history, query)

    assert sum_of(bill["rows"]) == sum_of(bill["days"]) == sum_of([bill["total"]])
    rounded = sum(Fraction(row.get("roundedCost", 0)) for row in bill["rows"])
    assert rounded == Fraction(bill["total"].get("roundedCost", 0))


@given(histories(), st.sampled_from(["namespace", "quota", "label:team"]))
def test_the_total_has_each_namespace_and_correction_once(history: Dates, group_by: str) -> None:
    expected = Counter[str]()
    for days, corrections in history.values():
        for namespace, of_namespace in corrections.items():
            for spent in (days[namespace].spent, *(line.spent for line in of_namespace)):
                expected.update(spent)

    total = bill_of(history, replace(WHOLE, group_by=group_by))["total"]

    assert {name: Fraction(text) * NANOS for name, text in total["spent"].items()} == expected


@given(histories(), queries, st.sampled_from(["namespace", "quota", "label:team"]), st.none() | owners)
def test_adding_runs_gives_the_same_bill_as_adding_days(
    history: Dates, query: BillQuery, group_by: str, constant: Owners | None
) -> None:
    query = replace(query, group_by=group_by, by_day=False)
    by_days = BillSums(query)
    for when, (days, _) in history.items():
        if constant:  # Random owners rarely form long runs.
            days.update({name: replace(day, owners=constant) for name, day in days.items() if "/" not in name})
        by_days.add(when, days)

    by_runs = BillSums(query)
    for namespace in "abc":
        of_accounts = {
            account: found
            for account in (namespace, f"{namespace}/p.other")
            if (found := list(runs_of(days[account] for days, _ in history.values() if account in days)))
        }
        for runs in aligned(of_accounts):
            by_runs.add_runs(runs)

    # What a quota with bindings takes is capped by the namespace's amounts, which random days don't respect.
    rows: list[list[Object]] = [
        [sums.row(line) | {"exclusive": {}} for line in sums.lines()] for sums in (by_runs, by_days)
    ]
    assert (rows[0], by_runs.total(), list(by_runs.days())) == (rows[1], by_days.total(), list(by_days.days()))


line_items = st.dictionaries(
    st.sampled_from(
        [LineItem(cluster, metric).encode() for cluster in ("", "east", "west") for metric in ("cpu", "gpu")]
    ),
    st.tuples(st.just(NanoHours(1)), st.sampled_from([0, 1, CENT]).map(NanoHours)),
    max_size=3,
)


def bills_by_cluster(history: Dates, query: BillQuery, max_rows: int) -> list[Object]:
    """Returns the bill that is added up from the stored runs, and the bill that is added up day by day."""
    query = replace(query, group_by="cluster", metrics=frozenset({"cost"}))
    by_key = defaultdict[str, list[Day]](list)
    for when, (days, _) in history.items():
        for account, day in days.items():
            by_key[month_key(when, account)].append(day)
    records = [Record(key, 1, 0, body) for stored in by_key.items() for key, body in encode_days(*stored).items()]
    by_days = BillSums(query)
    by_runs = BillSums(query)

    with patch.object(items, "MAX_NAMED_ROWS", max_rows):
        for when, (days, _) in history.items():
            by_days.add(when, days)
        for first, last in (DATES[:2], DATES[2:]):
            of_month = [record for record in records if record.key.startswith(month_key(first))]
            for runs in MonthSpending(first, last, {}, of_month, records).runs(query.has_metric):
                by_runs.add_runs(runs)

    return [
        {
            "rows": list(map(sums.row, sums.lines())),
            "total": sums.total(),
            "days": list(sums.days()),
            "warnings": sums.warnings,
        }
        for sums in (by_runs, by_days)
    ]


@given(histories(), queries, st.sampled_from([1, 1000]), st.none() | owners, st.data())
def test_stored_runs_give_the_same_bill_by_cluster_as_days(
    history: Dates, query: BillQuery, max_rows: int, constant: Owners | None, data: st.DataObject
) -> None:
    for days, _ in history.values():
        for account, day in days.items():
            if "/" not in account:
                drawn = dict(sorted(data.draw(line_items).items()))
                days[account] = replace(day, items=drawn, owners=constant or day.owners)

    fast, slow = bills_by_cluster(history, query, max_rows)

    assert fast == slow


def test_a_day_that_cost_nothing_is_listed_even_if_its_cluster_gets_no_row() -> None:
    history: Dates = {}
    for when, cluster in zip(DATES, ("east", "west"), strict=False):
        free = {LineItem(cluster, "cpu").encode(): (NanoHours(1), NanoHours(0))}
        history[when] = {"a": Day(when, {"cpu": NanoHours(1)}, Owners(()), free)}, {}

    fast, slow = bills_by_cluster(history, WHOLE, max_rows=1)

    assert [row["name"] for row in fast["rows"]] == ["east"]
    assert [day["date"] for day in fast["days"]] == ["2026-01-30", "2026-01-31"]
    assert fast == slow


@given(histories(), queries, st.sampled_from(DATES[1:]))
def test_adjacent_ranges_add_up(history: Dates, query: BillQuery, cut: date) -> None:
    earlier = bill_of(history, replace(query, last=cut - timedelta(1)))
    later = bill_of(history, replace(query, first=cut))

    assert sum_of([earlier["total"], later["total"]]) == sum_of([bill_of(history, query)["total"]])


@given(histories(), st.sampled_from([ROOT, CHILD, GRANDCHILD, OTHER]))
def test_the_row_of_a_quota_is_the_total_of_its_bill(history: Dates, quota: OwningQuota) -> None:
    rows = bill_of(history, replace(WHOLE, group_by="quota"))["rows"]
    own = bill_of(history, replace(WHOLE, scope=ReportScope(quota=quota.name)))

    assert sum_of(row for row in rows if row["name"] == quota.name) == sum_of([own["total"]])


@given(histories())
def test_the_bill_of_a_quota_names_only_its_descendants(history: Dates) -> None:
    bill = bill_of(history, replace(WHOLE, group_by="quota", scope=ReportScope(quota=CHILD.name)))

    assert {row["name"] for row in bill["rows"]} <= {CHILD.name, GRANDCHILD.name}


@given(st.lists(st.integers(-5 * CENT, 5 * CENT)))
def test_rounding_moves_each_amount_by_less_than_a_cent(exact: list[int]) -> None:
    rounded = round_to_cents(exact)

    assert all(nanos % CENT == 0 for nanos in rounded)
    assert all(abs(after - before) < CENT for before, after in zip(exact, rounded, strict=True))
    assert abs(sum(rounded) - sum(exact)) <= CENT // 2


@given(histories())
def test_an_export_by_quota_adds_up_to_the_total(history: Dates) -> None:
    bill = bill_of(history, replace(WHOLE, group_by="quota"))
    heading = {"from": str(WHOLE.first), "to": str(WHOLE.last), "observedTime": f"{WHOLE.now:%FT%TZ}"}

    titles, *lines = exported(parse_bill(bill | heading | {"groupBy": "quota", "units": {"cost": "Money"}}))

    costs = (Fraction(line[titles.index("exclusive cost")]) for line in lines)
    assert sum(costs) == Fraction(bill["total"].get("roundedCost", 0))


@given(st.integers(0, 3 * CENT), st.lists(st.tuples(st.lists(signed, min_size=1, max_size=3), st.booleans())))
def test_corrections_of_any_period_add_up_and_move_no_row_by_a_cent(
    spent: int, corrections: list[tuple[list[int], bool]]
) -> None:
    sums = BillSums(replace(WHOLE, group_by="label:team"))
    sums.add(WHOLE.first, {"a": Day(WHOLE.first, {"cost": NanoHours(spent)}, Owners(()))})
    for number, (costs, is_earlier) in enumerate(corrections):
        shares = [{"a": AccountEntry({"cost": NanoHours(cost)}, Owners((), {"team": str(cost)}))} for cost in costs]
        details = {"name": str(number), "date": "2000-01" if is_earlier else str(WHOLE.first)}
        sums.add_corrections(WHOLE.first, [BookedCorrection(shares, details)])

    lines = sums.lines()

    assert all(abs(line.rounded_cost - int(line.cost)) < CENT for line in lines)
    assert sum(line.rounded_cost for line in lines) == Fraction(sums.total()["roundedCost"]) * NANOS
    assert sum(line.rounded_cost for line in lines if not line.is_earlier) == sums.rounded_period_cost()
