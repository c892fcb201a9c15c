"""Converts format 5's spending history, which had one record for each account and day: `~days/DATE/ACCOUNT`.

Format 5 had no line items, so the bill shows the cost of these days as the item `Other`.
"""

from collections import defaultdict
from collections.abc import Iterable, Iterator
from datetime import date
from itertools import groupby

from admission.quota.history.spending_history import add_days
from admission.quota.model.books import Day, Owners, OwningQuota
from apis.meta.storage.record import Record
from apis.meta.types.units import NanoHours


def with_history_by_month(records: Iterable[Record]) -> Iterator[Record]:
    """Yields the records, with the days combined into months. The days must be in key order, as in an export."""
    for month, grouped in groupby(records, key=_month_of):
        if month:
            yield from _combined(grouped)
        else:
            yield from grouped


def _month_of(record: Record) -> str:
    return record.key[: len("~days/YYYY-MM")] if record.key.startswith("~days/") else ""


def _combined(of_month: Iterable[Record]) -> Iterator[Record]:
    by_account = defaultdict(list)
    for record in of_month:
        by_account[record.key.split("/", 2)[2]].append(record)
    for account, records in by_account.items():
        days = [_day(record) for record in records]
        for key, body in add_days(lambda _key: None, account, days).items():
            yield Record(key, 0, 0, body)


def _day(record: Record) -> Day:
    stored = record.object()
    return Day(
        date.fromisoformat(record.key.split("/")[1]),
        {metric: NanoHours(text) for metric, text in stored["spent"].items()},
        Owners(tuple(OwningQuota(*quota) for quota in stored["quotas"]), stored["labels"]),
    )
