"""Checks the daily spending that bills are computed from.

A ledger keeps the spending of recent days. The code calls this data the ledger's *books*. Once a day has
ended, its spending moves from the ledger to the history. The rules are:

* Each time a ledger is written, its spending must grow by exactly rate * time. The rate is the one that was
  stored before, and the time is measured from the ledger's previous timestamp.
* A ledger stores its *owners*, which are quotas and billing labels. When a write ends a day, the day must be
  assigned to the previous owners, not to the newly written ones.
* A revision that removes a day from the ledger must add the same amounts to the history, rounded down to the
  history's unit. It must also list the ledger's account (see `account_of`) in the index of each quota that
  owns the day.
* Nothing else may change a recorded day until it is old enough to be pruned.

These rules ensure that the history is correct when it is written, so a periodic verification never has to
read it again.
"""

from collections import Counter, defaultdict
from collections.abc import Callable, Collection, Iterator, Mapping
from dataclasses import replace
from datetime import date

from admission.quota.history import KEPT_DAYS
from apis.garden.storage_keys import ACCOUNT_INDEX, DAYS, account_index_prefix, day_key, object_key
from apis.meta.storage.record import Record
from quotaapi.cli.verify.checks import Findings
from quotaapi.cli.verify.step import Step, account_of, keys_of, split_dated_key
from quotaapi.cli.verify.stored_books import Day, StoredBooks, read_books, read_day
from quotaapi.cli.verify.stored_objects import StoredQuota
from quotaapi.cli.verify.stored_spending import date_of, end_of

TO_STAY = f"to be kept for {KEPT_DAYS} days"


def wanted_history(step: Step) -> Iterator[str]:
    """Yields the keys of the history records that `check_books` needs for a revision.

    If the revision writes a day to the history, this yields the day's key and the keys of its index entries.
    An index entry is skipped if the revision changes it too.
    """
    for key, record in step.changes.items():
        if key.startswith(DAYS) and record is not None:
            yield key
            yield from (entry for entry in index_keys(record) if entry not in step.changes)


def index_keys(recorded_day: Record) -> list[str]:
    """Returns the keys of the index entries that must exist for a recorded day, one for each of the day's quotas."""
    day, account = split_dated_key(recorded_day.key)
    return [
        account_index_prefix(day, quota.name) + account
        for quota in read_day(recorded_day).owners.quotas
    ]


def books_in(account: str, read: Callable[[str], Record | None]) -> list[StoredBooks]:
    """Returns an account's books, which contain its daily spending.

    The books can be stored under several keys, so the result is a list with one item for each copy that was
    found. In a consistent store, there is at most one copy.
    """
    return [books for key in keys_of(account) if (books := read_books(read(key)))]


def check_books(step: Step, quotas: Mapping[str, StoredQuota], findings: Findings) -> None:
    """Checks the daily spending that a revision changes, both in ledgers and in the history.

    `quotas` contains the quotas as they are after the revision.
    """
    recorded: dict[str, dict[date, Record]] = defaultdict(dict)
    for key, record in step.changes.items():
        if key.startswith(DAYS):
            day, account = split_dated_key(key)
            if record is not None:
                recorded[account][day] = record
                _check_index_entries(step, record, findings)
            elif day >= step.oldest_day:
                findings.add(key, "history", TO_STAY, "that it was deleted")
        elif (
            key.startswith(ACCOUNT_INDEX)
            and record is None
            and key >= account_index_prefix(step.oldest_day)
        ):
            findings.add(key, "history", TO_STAY, "that it was deleted")
    for account in sorted({*filter(None, map(account_of, step.changes)), *recorded}):
        _check_account(step, account, recorded[account], quotas, findings)


def _check_index_entries(step: Step, recorded_day: Record, findings: Findings) -> None:
    for key in index_keys(recorded_day):
        if step.after(key) is None:
            findings.add(recorded_day.key, "entry in the index", key, "none")


def _check_account(
    step: Step,
    account: str,
    recorded: Mapping[date, Record],
    quotas: Mapping[str, StoredQuota],
    findings: Findings,
) -> None:
    key = keys_of(account)[0]
    olds = books_in(account, step.before)
    news = books_in(account, step.after)
    if len(news) > 1:
        findings.add(key, "books", "in one record", f"in {len(news)} records")
    if "/" not in account and step.after(key) and not news:
        findings.add(key, "books", "in every ledger of a namespace", "none")
    if not (olds or news):
        for record in recorded.values():
            findings.add(record.key, "history", "to come from a ledger", "no ledger")
        return
    findings.checks += 1
    before = olds[0] if olds else StoredBooks(news[0].at, news[0].owners)
    is_closed = (
        "/" in account and _is_taken_over(before, quotas) and not (news and news[0].owners.quotas)
    )
    if is_closed and not news:
        before = replace(before, today=Counter())
    after = news[0] if news else StoredBooks(_time_of_removal(before, recorded), before.owners)
    if after.at < before.at:
        findings.add(key, "ledger timestamp", f"at least {before.at}", after.at)
        return
    expected = before.carried_to(after.at)
    findings.compare_spent(
        key, "spent today", Counter() if is_closed else expected.today, after.today
    )
    _check_ended_days(step, account, expected, after, recorded, findings)


def _is_taken_over(books: StoredBooks, quotas: Mapping[str, StoredQuota]) -> bool:
    """Reports whether these books belong to a quota that has been replaced.

    This covers one case: the old quota used bindings, and a new quota of the same name uses a selector. The
    old quota's ledger then drops the current day's spending. That spending isn't lost, because the
    namespace's own ledger already counts it under the same quota name.
    """
    keys = (object_key("quotas", *owner.name.split("/")) for owner in books.owners.quotas)
    return any(key in quotas and quotas[key].selects for key in keys)


def _check_ended_days(
    step: Step,
    account: str,
    expected: StoredBooks,
    after: StoredBooks,
    recorded: Collection[date],
    findings: Findings,
) -> None:
    """Checks that no past day is lost. Each one must either still be in the ledger, or have been added to the
    history.
    """
    key = keys_of(account)[0]
    for day in sorted({*expected.ended, *after.ended, *recorded}):
        wanted = expected.ended.get(day, Day(Counter(), expected.owners))
        if day in after.ended:
            _compare_days(key, day, wanted, after.ended[day], findings)
            wanted = Day(Counter(), wanted.owners)
        if day in recorded or day >= step.oldest_day:
            _check_recorded(step, day_key(day, account), wanted.in_hours(), findings)


def _time_of_removal(books: StoredBooks, recorded: Mapping[date, Record]) -> int:
    """Estimates when a deleted ledger stopped spending, in Unix milliseconds.

    The actual time isn't stored, so this returns the earliest time that fits the recorded days.
    """
    days = [*recorded, date_of(books.at)] if books.today else [*recorded]
    return max([books.at, *map(end_of, days)])


def _check_recorded(step: Step, key: str, added: Day, findings: Findings) -> None:
    """Checks that a revision adds exactly the amounts in `added` to one day of the history.

    If `added` is empty, the day's amounts must stay the same.
    """
    day, _ = split_dated_key(key)
    record = step.changes.get(key)
    if record is None:
        findings.compare_spent(key, f"spent on {day}", added.spent, Counter())
        return
    expected = added
    if (old := step.before(key)) is not None:
        # A replica whose clock was behind has recreated the ledger on a day that was already recorded.
        earlier = read_day(old)
        expected = Day(earlier.spent + added.spent, earlier.owners)
    _compare_days(key, day, expected, read_day(record), findings)


def _compare_days(key: str, day: date, expected: Day, found: Day, findings: Findings) -> None:
    findings.compare_spent(key, f"spent on {day}", expected.spent, found.spent)
    if found.owners != expected.owners:
        findings.add(key, f"owners of {day}", expected.owners, found.owners)
