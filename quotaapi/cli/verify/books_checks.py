"""Checks the daily spending that bills are computed from.

A *ledger* is a stored sum of usage, such as a namespace's. It also keeps the spending of recent days, which
the code calls its *books*. Once a day has ended, its spending moves from the ledger to the *history*, which
has one record for each ledger and day. The rules are:

* Each time a ledger is written, its spending must grow by exactly rate * time. For example, if 2 CPUs have
  been running since the previous write 3 hours ago, it must grow by 6 CPU hours.
* Each day's spending has *owners*: the quotas and namespace labels under which it is billed. If a write
  changes a ledger's owners, the days that have already ended must keep the old owners.
* A revision that removes a day from a ledger must add the same amounts to the history, rounded down to the
  history's unit.
* The history has an index for finding a quota's spending. Whenever a day is added to the history, it must be
  indexed under each quota that owns it.
* Nothing else is allowed to change a day in the history until it is old enough to be deleted.

These rules ensure that the history is correct when it is written, so a periodic verification never has to
read it again.
"""

from collections import defaultdict
from collections.abc import Callable, Collection, Iterator, Mapping
from dataclasses import replace
from datetime import date

from admission.quota.history import KEPT_DAYS
from apis.garden.storage_keys import ACCOUNT_INDEX, DAYS, account_index_prefix, day_key, object_key
from apis.meta.storage.record import Record
from apis.meta.types.units import AnyAmount, NanoHours, NanoMillis, Sums
from quotaapi.cli.verify.checks import Findings
from quotaapi.cli.verify.step import Step, account_of, keys_of, split_dated_key
from quotaapi.cli.verify.stored_books import Day, StoredBooks, read_books, read_day
from quotaapi.cli.verify.stored_objects import StoredQuota
from quotaapi.cli.verify.stored_spending import date_of, end_of

TO_STAY = f"to be kept for {KEPT_DAYS} days"


def wanted_history(step: Step) -> Iterator[str]:
    """Yields the keys of the stored records that `check_books` needs in order to check a revision.

    For each day that the revision writes to the history of spending, this yields the day's key and the keys
    of its index entries. Index entries that the revision itself changes are skipped, because `step` already
    has them.
    """
    for key, record in step.changes.items():
        if key.startswith(DAYS) and record is not None:
            yield key
            yield from (entry for entry in index_keys(record) if entry not in step.changes)


def index_keys(recorded_day: Record) -> list[str]:
    """Returns the keys of the index entries that must exist for a day in the history.

    The index is used to find a quota's spending, so there is one entry for each quota that applied
    on that day.
    """
    day, account = split_dated_key(recorded_day.key)
    return [
        account_index_prefix(day, quota.name) + account
        for quota in read_day(recorded_day).owners.quotas
    ]


def books_in(account: str, read: Callable[[str], Record | None]) -> list[StoredBooks]:
    """Returns the daily spending (the *books*) that is stored for an account, such as a namespace.

    Some accounts have several possible keys, so the result is a list with one item for each key that has
    books. In a consistent store, the list has at most one item.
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
        before = replace(before, today=Sums())
    after = news[0] if news else StoredBooks(_time_of_removal(before, recorded), before.owners)
    if after.at < before.at:
        findings.add(key, "ledger timestamp", f"at least {before.at}", after.at)
        return
    expected = before.carried_to(after.at)
    findings.compare_spent(
        key, "spent today", Sums[NanoMillis]() if is_closed else expected.today, after.today
    )
    _check_ended_days(step, account, expected, after, recorded, findings)


def _is_taken_over(books: StoredBooks, quotas: Mapping[str, StoredQuota]) -> bool:
    """Reports whether these books belong to a quota without a selector that has been replaced by a quota with
    a selector and the same name.

    The old quota kept its own record of each namespace's daily spending, namely these books. The new quota
    uses the namespace's record instead, which already includes today's spending. So the server drops today's
    spending from the old books, and the verifier must not report it as lost.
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
        wanted = expected.ended.get(day, Day(Sums(), expected.owners))
        if day in after.ended:
            _compare_days(key, day, wanted, after.ended[day], findings)
            wanted = Day(Sums(), wanted.owners)
        if day in recorded or day >= step.oldest_day:
            _check_recorded(step, day_key(day, account), wanted.in_hours(), findings)


def _time_of_removal(books: StoredBooks, recorded: Mapping[date, Record]) -> int:
    """Estimates when a ledger was deleted, in Unix milliseconds. The actual time isn't stored.

    `books` is the ledger's last state, and `recorded` contains the days that moved to the history when it was
    deleted. The result is the earliest time that is consistent with both.
    """
    days = [*recorded, date_of(books.at)] if books.today else [*recorded]
    return max([books.at, *map(end_of, days)])


def _check_recorded(step: Step, key: str, added: Day[NanoHours], findings: Findings) -> None:
    """Checks that a revision adds exactly the amounts in `added` to one day of the history.

    If `added` is empty, the day's amounts must stay the same.
    """
    day, _ = split_dated_key(key)
    record = step.changes.get(key)
    if record is None:
        findings.compare_spent(key, f"spent on {day}", added.spent, Sums[NanoHours]())
        return
    expected = added
    if (old := step.before(key)) is not None:
        # A replica whose clock was behind has recreated the ledger on a day that was already recorded.
        earlier = read_day(old)
        expected = Day(earlier.spent + added.spent, earlier.owners)
    _compare_days(key, day, expected, read_day(record), findings)


def _compare_days(
    key: str, day: date, expected: Day[AnyAmount], found: Day[AnyAmount], findings: Findings
) -> None:
    findings.compare_spent(key, f"spent on {day}", expected.spent, found.spent)
    if found.owners != expected.owners:
        findings.add(key, f"owners of {day}", expected.owners, found.owners)
