"""Reads the daily spending for a bill, one date at a time.

Spending is recorded by *account*, which is either a namespace or a namespace's use of one quota. Recent days
are stored in the account's *ledger*, the record that sums up its usage. After a day has ended, a controller
moves it to the *history* in one transaction. Ledgers are in the watch cache, but the history is only in etcd.

**Each day is counted once, even if it moves while the bill is being read.** This reader takes the ledgers
first, and reads the history second. A day that moves in between is found in both places, and the copy in the
history is used. Reading in the opposite order could miss that day.

**The amount read is proportional to the size of the bill.** The history is ordered by date and then by
account, so:

* A bill for the whole company reads one range of keys for each date.
* A bill for a namespace reads that namespace's keys, for many dates in one request.
* A bill for a quota first finds the quota's accounts, and then reads their keys in the same way. The current
  accounts are found in the watch cache, and past ones in an index that is stored for each month.

This module only narrows down the data to read. It can return days that don't belong in the bill, such as the
days before a quota selected a namespace. `reports/accounts.py` decides what is included.

**Only one date is in memory at a time**, however long the range is. Dates that are in the future or are no
longer retained aren't read at all.
"""

import asyncio
from collections import defaultdict
from collections.abc import AsyncGenerator, Iterable, Iterator, Mapping, Sequence
from datetime import date, timedelta
from itertools import groupby
from typing import Final

from admission.quota.books import Books, Day
from admission.quota.charge_targets import usage_name
from admission.quota.history import account_of, books_of, read_day
from admission.quota.spending import millis_of
from apis.garden.storage_keys import (
    account_index_prefix,
    day_key,
    days_prefix,
    idle_spending_prefix,
    namespace_ledgers_prefix,
    resource_prefix,
)
from apis.garden.v1beta1.quotausage import QUOTA_USAGE
from apis.meta.storage.record import Record
from quotaapi.apiserver.offload import in_parts
from quotaapi.quotaserver.ledger_indexes import IDLE_BY_USAGE, LEDGERS_BY_QUOTA
from quotaapi.quotaserver.reports.accounts import is_about_quotas
from quotaapi.quotaserver.reports.bill.query import BillQuery
from quotaapi.quotaserver.reports.scope import hides_ledgers
from quotaapi.quotaserver.reports.sources import ReportSources
from storage.paging import read_pages

_KEYS_PER_READ: Final = 500
"""The number of records to read at once. Decoding them blocks other tasks for about ten milliseconds."""

DaysOfDate = tuple[date, dict[str, Day]]
"""A date, and the spending of each account that has spent anything on that date."""


class DaysReader:
    """Reads the spending for one bill from the ledgers and the history. Its methods raise Unavailable and
    StorageError.
    """

    def __init__(self, sources: ReportSources, query: BillQuery) -> None:
        self._sources = sources
        self._reader = sources.reader
        self._backend = sources.backend
        self._query = query
        self._scope = query.scope

    def ledgers(self) -> list[Record]:
        """Returns the cached ledgers that the bill may need. Call this before `days`."""
        if hides_ledgers(self._sources, self._scope):
            return []
        quota = self._scope.quota
        if self._scope.namespace or not quota:
            prefixes = (
                namespace_ledgers_prefix(self._scope.namespace),
                resource_prefix(QUOTA_USAGE.plural, self._scope.namespace),
                idle_spending_prefix(self._scope.namespace),
            )
            return _with_books(
                record for prefix in prefixes for record in self._sources.cached(prefix)
            )
        usages = self._reader.by_index(QUOTA_USAGE.plural, "quota", quota)
        idle = self._reader.by_hidden_index(IDLE_BY_USAGE, _usage_of(quota))
        bound = _with_books((*usages, *idle))
        return [
            *self._reader.by_hidden_index(LEDGERS_BY_QUOTA, quota),
            *bound,
            *self._namespace_ledgers(account_of(record.key) for record in bound),
        ]

    async def books(self, ledgers: Sequence[Record]) -> dict[str, Books]:
        """Returns the spending that each ledger has recorded, keyed by account.

        The amounts are brought up to date, so that they include everything spent until `query.now`.
        """
        now_millis = millis_of(self._query.now)
        found = {}
        async for some in in_parts(ledgers):
            for ledger in some:
                if (books := books_of(ledger)) is not None:
                    found[account_of(ledger.key)] = books.advanced(now_millis)
        return found

    async def days(
        self, books: Mapping[str, Books], first: date, last: date
    ) -> AsyncGenerator[DaysOfDate, None]:
        """Yields the spending for each date from `first` to `last` inclusive. `books` is the result of `self.books`."""
        open_days = _OpenDays(first, last)
        open_days.add(books)
        dates = [first + timedelta(number) for number in range((last - first).days + 1)]
        for _, grouped in groupby(dates, key=lambda when: when.month):
            of_month = list(grouped)
            accounts = await self._accounts(books, of_month[0])
            if accounts is None:
                recorded = self._ranges(of_month)
            else:
                # The days of a quota with bindings have no labels, so the namespace's days are needed too.
                of_namespaces = self._namespace_ledgers(accounts - books.keys())
                open_days.add(await self.books(of_namespaces), since=of_month[0])
                accounts |= {account.partition("/")[0] for account in accounts}
                recorded = self._keys(of_month, sorted(accounts))
            async for when, days in recorded:
                yield when, open_days.take(when) | days
                await asyncio.sleep(0)

    async def _accounts(self, books: Mapping[str, Books], month: date) -> set[str] | None:
        """Returns the accounts, such as namespaces, whose spending has to be read for a month.

        Returns None if they aren't known in advance, as in a bill for the whole company. The caller then has
        to scan a range of keys.
        """
        namespace = self._scope.namespace
        quota = self._scope.quota
        if namespace and quota:
            return {namespace, f"{namespace}/{_usage_of(quota)}"}
        if not quota:
            return (
                {namespace}
                if namespace and not is_about_quotas(self._scope, self._query.group_by)
                else None
            )
        accounts = set(books)
        prefix = account_index_prefix(month, quota)
        async for page in read_pages(self._backend, prefix, revision=0, max_keys=_KEYS_PER_READ):
            accounts.update(record.key.removeprefix(prefix) for record in page)
        return accounts

    async def _ranges(self, dates: Sequence[date]) -> AsyncGenerator[DaysOfDate, None]:
        """Yields the recorded spending for each date by scanning key ranges.

        It reads all accounts, unless the bill is restricted to one namespace.
        """
        namespace = self._scope.namespace
        for when in dates:
            prefix = days_prefix(when)
            days = {}
            within = prefix
            if namespace:
                days = (await self._read([when], [namespace]))[when]
                within = f"{prefix}{namespace}/"
            async for page in read_pages(
                self._backend, within, revision=0, max_keys=_KEYS_PER_READ
            ):
                for record in page:
                    days[record.key.removeprefix(prefix)] = read_day(record)
            yield when, days

    async def _keys(
        self, dates: Sequence[date], accounts: Sequence[str]
    ) -> AsyncGenerator[DaysOfDate, None]:
        """Yields the recorded days of the given accounts. With few accounts, several dates are read in one request."""
        step = max(1, _KEYS_PER_READ // max(1, len(accounts)))
        for start in range(0, len(dates), step):
            for of_date in (await self._read(dates[start : start + step], accounts)).items():
                yield of_date

    async def _read(
        self, dates: Sequence[date], accounts: Sequence[str]
    ) -> dict[date, dict[str, Day]]:
        found: dict[date, dict[str, Day]] = {when: {} for when in dates}
        wanted = [(day_key(when, name), when, name) for when in dates for name in accounts]
        for start in range(0, len(wanted), _KEYS_PER_READ):
            some = wanted[start : start + _KEYS_PER_READ]
            _, snapshots = await self._backend.read([key for key, _, _ in some])
            for key, when, account in some:
                if (record := snapshots[key].record) is not None:
                    found[when][account] = read_day(record)
        return found

    def _namespace_ledgers(self, accounts: Iterable[str]) -> list[Record]:
        """Returns the ledgers (the usage records) of the namespaces that some of the `accounts` are part of.

        An account such as `ml/platform.gpus` covers one quota's part of the spending in the namespace `ml`.
        For that account, the result contains the ledger of `ml`. Accounts that cover a whole namespace are
        skipped. If the bill is for one namespace, the result is empty, because its ledger has
        already been read.
        """
        if self._scope.namespace:
            return []  # `ledgers` has already returned it.
        namespaces = {account.partition("/")[0] for account in accounts if "/" in account}
        return [
            ledger
            for name in namespaces
            for ledger in self._sources.cached(namespace_ledgers_prefix(name))
        ]


class _OpenDays:
    """The spending of the recent days that are still stored in ledgers, and haven't been moved to
    the history yet.

    A ledger can cover any number of days. To save memory, each day is only computed once the previous one has
    been taken.
    """

    def __init__(self, first: date, last: date) -> None:
        self._first = first
        self._last = last
        self._next: defaultdict[date, dict[str, tuple[Day, Iterator[Day]]]] = defaultdict(dict)

    def add(self, books: Mapping[str, Books], since: date | None = None) -> None:
        for account, of_account in books.items():
            self._queue(account, of_account.days(since or self._first, self._last))

    def take(self, when: date) -> dict[str, Day]:
        """Removes and returns each account's spending on a date. Dates must be taken in order."""
        days = {}
        for account, (day, following) in self._next.pop(when, {}).items():
            days[account] = day
            self._queue(account, following)
        return days

    def _queue(self, account: str, days: Iterator[Day]) -> None:
        if (day := next(days, None)) is not None:
            self._next[day.date][account] = (day, days)


def _with_books(records: Iterable[Record]) -> list[Record]:
    return [record for record in records if record.header.books is not None]


def _usage_of(quota: str) -> str:
    namespace, _, name = quota.partition("/")
    return usage_name(namespace, name)
