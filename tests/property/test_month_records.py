"""The history returns exactly the days that were added to it, in bounded records."""

from collections import Counter
from collections.abc import Iterable, Sequence
from datetime import date
from unittest.mock import patch

from hypothesis import given
from hypothesis import strategies as st

from admission.quota.history import spending_history
from admission.quota.history.month_records import days_in, overflow_of
from admission.quota.model.books import Day, Owners, OwningQuota
from apis.garden.storage_keys import DAYS, items_key, month_key, overflow_key
from apis.meta.storage.record import Record
from apis.meta.types.units import NanoHours

FIRST = date(2026, 1, 1)
KEY = month_key(FIRST, "ml")

amounts = st.integers(1, 10**25).map(NanoHours)
days = st.builds(
    Day,
    st.dates(FIRST, date(2026, 1, 9)),
    st.dictionaries(st.sampled_from(["cost", "cpu", "example.com/x"]), amounts, min_size=1),
    st.sampled_from([Owners(), Owners((OwningQuota("p/q", "1"),), {"team": "x"})]),
    st.dictionaries(st.sampled_from("abc"), st.tuples(amounts, amounts | st.just(0))),
)
batches = st.lists(days, min_size=1, max_size=3, unique_by=lambda day: day.date)


def recorded(additions: Iterable[Sequence[Day]]) -> dict[str, Record]:
    store: dict[str, Record] = {}
    for batch in additions:
        for key, body in spending_history.add_days(store.get, "ml", batch).items():
            store[key] = Record(key, 1, 0, body)
    return store


def days_of(store: dict[str, Record]) -> list[Day]:
    keys = [KEY, *(overflow_key(when, "ml") for when in overflow_of(store[KEY]))]
    assert set(keys) == {key for key in store if key.startswith(DAYS)}
    return [day for key in keys for day in days_in(store[key], store.get(items_key(key)))]


def sums(some: Iterable[Day]) -> Counter[object]:
    found = Counter[object]()
    for day in some:
        found.update({(day.date, metric): amount for metric, amount in day.spent.items()})
        for key, (quantity, amount) in day.items.items():
            found.update({(day.date, key, "quantity"): quantity, (day.date, key, "amount"): amount})
    return found


@given(st.lists(batches, min_size=1, max_size=6), st.sampled_from([0, 200, 400, 10_000]))
def test_days_keep_their_amounts_and_first_owners_in_any_order(additions: list[list[Day]], size: int) -> None:
    with patch.object(spending_history, "MAX_MONTH_BYTES", size):
        found = days_of(recorded(additions))

    added = [day for batch in additions for day in batch]
    owners = {day.date: day.owners for day in reversed(added)}
    assert sums(found) == sums(added)
    assert {day.date: day.owners for day in found} == owners
    assert len(found) == len(owners)


def test_an_ordinary_month_has_each_name_once() -> None:
    one = NanoHours(1)
    owners = Owners((OwningQuota("p/research", "1"),))
    store = recorded(
        [Day(FIRST.replace(day=number), {"cpu": one}, owners, {"east": (one, one)})] for number in range(1, 32)
    )

    stored = b"".join(record.body for record in store.values())
    assert list(store) == [KEY, items_key(KEY)]
    assert [stored.count(name) for name in (b"cpu", b"p/research", b"east")] == [1, 1, 1]


def test_new_names_on_every_day_make_no_record_large_and_lose_nothing() -> None:
    one = NanoHours(1)
    month = []
    for number in range(1, 32):
        names = [f"{number}-{index}".ljust(128, "x") for index in range(160)]
        spent = dict.fromkeys(names if number % 2 else ["cost"], one)
        month.append(Day(FIRST.replace(day=number), spent, Owners(), dict.fromkeys(names, (one, one))))

    store = recorded([day] for day in month)

    assert max(len(record.body) for record in store.values()) <= spending_history.MAX_MONTH_BYTES
    assert days_of(store) == month
