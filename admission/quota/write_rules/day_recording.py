"""Moves the spending of completed days to the history (`admission.quota.history.spending_history`).

Until then, a day's spending is stored in a ledger.

The days' records, their index entries and the ledger are written in one transaction, so a day is always in
exactly one of the two places.

Normally, a day isn't in the history yet. But suppose that a ledger's last day is recorded and the ledger is
removed. A replica with a slow clock might still be on that day, and create the ledger again. The day then
reaches the history twice, and the two amounts are added so that neither is lost. The day stays attributed to
its original quotas and labels, because bills and Corrections might already have relied on them.
"""

from collections.abc import Mapping, Sequence
from dataclasses import replace
from datetime import date, timedelta
from typing import Final

from admission.quota.dependencies import RequiredKeys
from admission.quota.history.spending_history import account_of, add_days, books_of, day_keys, encode_usage_books
from admission.quota.ledgers.balances import Balances
from admission.quota.ledgers.base import HIDDEN
from admission.quota.model.books import Books, Day
from admission.quota.model.spending import DAY, day_of
from apis.garden.storage_keys import (
    IDLE_SPENDING,
    NAMESPACE_LEDGERS,
    account_index_prefix,
    items_key,
    usage_of_idle_spending,
)
from apis.meta.storage.record import NO_HEADER, Record
from apis.meta.storage.transaction import Snapshot

_MAX_KEYS: Final = 64
"""Days are added to a transaction until it contains this many history keys. One day adds at most 20."""

_MAX_DAYS: Final = 10
"""The maximum number of days in a transaction. Even the largest days then fit into one request to etcd."""


def has_ended_days(ledger: Record, now_millis: int) -> bool:
    """Returns whether a stored ledger contains any completed days. `now_millis` is the current time."""
    stored = ledger.header.books
    if stored is None or not ("ended" in stored or stored["at"] // DAY < now_millis // DAY):
        return False
    books = books_of(ledger)
    ended = books.advanced(now_millis).ended if books is not None else ()
    # A replica whose clock was ahead may have closed days that are still in the future.
    return bool(ended) and ended[0].first < day_of(now_millis)


class DayRecording:
    """A change that moves a ledger's completed days to the history.

    It moves the days that have ended by `now_millis`, oldest first, until the transaction is full. The ledger
    can be a namespace's ledger, a QuotaUsage, or the record that keeps the spending of a removed QuotaUsage.
    """

    goes_alone = True
    size_bytes = 0

    def __init__(self, key: str, now_millis: int) -> None:
        self.key = key
        self._account = account_of(key)
        self._now_millis = now_millis

    def required_keys(self, known: Mapping[str, Snapshot], /) -> RequiredKeys:
        if self.key not in known:
            return RequiredKeys(missing=frozenset((self.key,)))
        keys = {self.key}
        if self.key.startswith(IDLE_SPENDING):
            keys.add(usage_of_idle_spending(self.key))
        if (books := self._books(known[self.key].record)) is not None:
            for day in self._plan(books)[0]:
                keys.update(self._keys_of(day))
        return RequiredKeys(frozenset(keys))

    def apply(self, balances: Balances, *, enter: bool) -> None:
        record = balances.read(self.key)
        books = self._books(record)
        if not enter or record is None or books is None:
            return
        days, last = self._plan(books)
        if days:
            self._record(balances, days)
        if self.key.startswith(NAMESPACE_LEDGERS):
            balances.namespace_ledger(self._account).forget_days_until(last, self._now_millis)
        else:
            remaining = encode_usage_books(books.without_days_until(last))
            balances.put(self.key, record.body, replace(record.header, books=remaining))

    def _books(self, ledger: Record | None) -> Books | None:
        if ledger is None or not has_ended_days(ledger, self._now_millis):
            return None
        books = books_of(ledger)
        return books and books.advanced(self._now_millis)

    def _plan(self, books: Books) -> tuple[list[Day], date]:
        """Chooses the days that one transaction moves to the history. They are all in the same month.

        Returns those days and a date. The caller can then remove all days up to that date from the ledger.
        """
        yesterday = day_of(self._now_millis) - timedelta(1)
        days: list[Day] = []
        keys: set[str] = set()
        for day in books.days(date.min, yesterday):
            is_full = len(keys) >= _MAX_KEYS or len(days) >= _MAX_DAYS
            if is_full or (days and day.date.replace(day=1) > days[0].date):
                return days, days[-1].date
            days.append(day)
            keys.update(self._keys_of(day))
        return days, yesterday

    def _keys_of(self, day: Day) -> list[str]:
        """Returns the keys that recording a day can read or write."""
        keys = day_keys(self._account, day.date, day.date)
        return [*keys, *map(items_key, keys), *self._index_keys(day)]

    def _index_keys(self, day: Day) -> list[str]:
        return [account_index_prefix(day.date, quota.name) + self._account for quota in day.owners.quotas]

    def _record(self, balances: Balances, days: Sequence[Day]) -> None:
        for key, body in add_days(balances.read, self._account, days).items():
            balances.put(key, body, NO_HEADER)
        for key in sorted({key for day in days for key in self._index_keys(day)}):
            if balances.read(key) is None:
                balances.put(key, HIDDEN, NO_HEADER)
