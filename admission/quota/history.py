"""The daily history: what each project has spent of each metric on a quota.

A project's ledger has the sum of its present day (`spending.py`). The first write on a later day stores the
days that have ended as one record of the history, in the same transaction: the ledger's own day, and one
span for all days without a write. Days on which nothing was spent are left out. So there is at most one record
for each day with a write, no write is periodic, and a record never changes. A controller that closed each day would write
every ledger at midnight, and miss days while it is down. Days for which a transaction has no room stay in the ledger.

The key of a record is the quota's name, the project, and the record's last day. Any days of one project
are therefore one range of keys, and a month of all projects is one short range for each. The key has no uid: the
history outlasts its quota, and a new quota of that name continues it.

The records are not in the watch cache. Nothing reads them in order to decide, and a transaction can rely on
its new key being absent, since a ledger's time never goes back.
"""

from collections.abc import Iterable, Iterator, Sequence
from datetime import date, timedelta
from typing import Final

from admission.quota.spending import Span, Spending, Spent, day_of
from apis.garden.storage_keys import history_prefix
from apis.meta.encoding import codec
from apis.meta.storage.record import Record
from apis.meta.storage.transaction import Put

KEPT_DAYS: Final = 400
"""How many days before today the history has, at least."""


def history_write(usage_key: str, spans: Sequence[Span]) -> Put:
    """Returns the write that adds ended days to the history of a QuotaUsage."""
    key = history_prefix(usage_key) + spans[-1].last.isoformat()
    return Put(key, codec.encode({"spans": [span.encode() for span in spans]}))


def stored_spans(record: Record) -> list[Span]:
    return [Span.decode(span) for span in record.object()["spans"]]


def open_spans(spending: Spending) -> list[Span]:
    """Returns the days that are still in the ledger, and not yet in the history. The last day ends at `spending.at`."""
    today = day_of(spending.at)
    return [*spending.ended, *([Span(today, today, spending.day)] if spending.day else ())]


def days_of(spans: Iterable[Span], first: date, last: date) -> Iterator[tuple[date, Spent]]:
    """Yields each day of the spans from `first` to `last` inclusive, with what was spent on it."""
    for span in spans:
        start = max(span.first, first)
        for number in range((min(span.last, last) - start).days + 1):
            yield start + timedelta(number), span.daily
