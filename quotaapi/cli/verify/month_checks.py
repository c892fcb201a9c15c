"""Checks how a revision changes the records of the spending history, and finds the days that it changes.

A record has a month of an account's days, and is rewritten whenever one is added. `books_checks.py` checks the amounts
of the changed days. The rules here make sure that a bill finds each day exactly once:

* The account is in the index of each quota that owns one of its days.
* A month's record lists exactly the days that have overflowed into their own records, and doesn't contain them.
* Nothing is deleted before its whole month is old enough.
"""

from collections import defaultdict
from collections.abc import Iterator
from datetime import date
from typing import NamedTuple

from admission.quota.history.spending_history import KEPT_DAYS
from apis.garden.storage_keys import (
    ACCOUNT_INDEX,
    DAYS,
    ITEMS,
    account_index_prefix,
    items_key,
    month_key,
    overflow_key,
    parse_month_key,
)
from apis.meta.storage.record import Record
from apis.meta.types.units import NanoHours
from quotaapi.cli.verify.checks import Findings
from quotaapi.cli.verify.step import Step
from quotaapi.cli.verify.stored_books import Day, read_days

TO_STAY = f"to be kept for {KEPT_DAYS} days"


class ChangedDay(NamedTuple):
    """A day in the history record `key`, before and after a revision."""

    key: str
    before: Day[NanoHours] | None
    after: Day[NanoHours] | None


def wanted_history(step: Step) -> Iterator[str]:
    """Yields the keys of the stored records that this module needs in order to check a revision."""
    for key in _written(step):
        yield from (key, items_key(key), month_key(*parse_month_key(key)))
        if record := step.changes.get(key):
            yield from index_keys(record) - step.changes.keys()


def changed_days(step: Step) -> dict[str, dict[date, ChangedDay]]:
    """Returns the days that a revision adds to, changes in or removes from a record, by account and date."""
    changed: dict[str, dict[date, ChangedDay]] = defaultdict(dict)
    for key in _written(step):
        _, account = parse_month_key(key)
        before = read_days(step.before(key), step.before(items_key(key)))
        after = read_days(step.after(key), step.after(items_key(key)))
        for day in before.keys() | after.keys():
            if before.get(day) != after.get(day):
                changed[account][day] = ChangedDay(key, before.get(day), after.get(day))
    return changed


def check_months(step: Step, findings: Findings) -> None:
    """Checks the history records and index entries that a revision writes or deletes."""
    for key, record in step.changes.items():
        if record is None and key.startswith((DAYS, ITEMS, ACCOUNT_INDEX)):
            if not is_prunable(key, step.oldest_day):
                findings.add(key, "history", TO_STAY, "that it was deleted")
        elif record is not None and key.startswith(DAYS):
            for entry in sorted(index_keys(record)):
                if step.after(entry) is None:
                    findings.add(key, "entry in the index", entry, "none")
    for key in {month_key(*parse_month_key(key)) for key in _written(step)}:
        _check_overflow(step, key, findings)


def is_prunable(key: str, oldest_day: date) -> bool:
    """Reports whether a key of the form `~KIND/MONTH/…` belongs to a month that ended before `oldest_day`."""
    return key.split("/")[1] < f"{oldest_day:%Y-%m}"


def index_keys(record: Record) -> set[str]:
    """Returns the keys of the index entries that must exist for a record under `~days/`."""
    month, account = parse_month_key(record.key)
    return {
        account_index_prefix(month, name) + account
        for run in record.object()["runs"]
        for name, _uid, _parent in run["quotas"]
    }


def overflow_keys(record: Record | None) -> set[str]:
    """Returns the keys of the records that a month's record refers to."""
    if record is None:
        return set()
    month, account = parse_month_key(record.key)
    return {overflow_key(month.replace(day=day), account) for day in record.object().get("overflow", ())}


def _check_overflow(step: Step, key: str, findings: Findings) -> None:
    written = {other for other in _written(step) if other.startswith(f"{key}@")}
    expected = overflow_keys(step.before(key)) | written
    record = step.after(key)
    if (listed := overflow_keys(record)) != expected:
        findings.add(key, "overflow", sorted(expected), sorted(listed))
    _, account = parse_month_key(key)
    numbers = [day for run in record.object()["runs"] for day in run["days"]] if record else []
    if numbers != sorted(set(numbers)):
        findings.add(key, "days", "each day once and in order", numbers)
    for day in read_days(record) if listed else ():
        if overflow_key(day, account) in listed:
            findings.add(key, "overflow", f"{day} in one record", "in two")


def _written(step: Step) -> set[str]:
    """Returns the keys under `~days/` whose record or line items a revision writes."""
    return {
        DAYS + key.partition("/")[2]
        for key, record in step.changes.items()
        if record is not None and key.startswith((DAYS, ITEMS))
    }
