"""Checks the running totals that record how much of each budget has been spent.

Each time a total is written, it must grow by exactly rate * time. For example, if 2 CPUs have been running
since the previous write 3 hours ago, it must grow by 6 CPU hours.

Corrections, which adjust past spending, are kept in a separate sum that can be negative. A revision
is only allowed to change that sum by adding the Corrections that it creates.

While a namespace uses a quota, the namespace's totals are stored in its QuotaUsage. When it stops, they move
to an internal *idle* record. When the quota no longer selects the namespace, they move to a *retired* record,
which the servers don't keep in memory. As long as the quota exists, the totals must survive all
of these moves.

A quota's own total must always equal the sum over its namespaces. So when a namespace's usage changes, the
namespace's total and the quota's total must be brought up to the same time.
"""

from collections.abc import Callable, Container, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from datetime import date

from apis.garden.storage_keys import RETIRED_SPENDING, object_key
from apis.garden.v1beta1.common.fields import quota_of
from apis.meta.storage.record import Record
from apis.meta.types.units import ZERO, NanoMillis, Sums
from quotaapi.cli.verify.checks import Findings
from quotaapi.cli.verify.step import QUOTAS, USAGES, Step, account_of, keys_of
from quotaapi.cli.verify.stored_objects import sums_of
from quotaapi.cli.verify.stored_spending import (
    PERIODS,
    PeriodSums,
    StoredSpending,
    carried_to,
    date_of,
    read_spending,
    shared_periods,
)


@dataclass(frozen=True, slots=True)
class BudgetCorrection:
    """What a Correction for the days from `first` to `last` asks of one budget, and what it says it has changed."""

    first: date
    last: date
    wanted: PeriodSums
    recorded: PeriodSums


BudgetCorrections = Mapping[str, Sequence[BudgetCorrection]]
"""A revision's new Corrections, keyed by each Quota or QuotaUsage whose spending they must change."""


def wanted_history(step: Step) -> Iterator[str]:
    """Yields the keys of the history records that `check_spending` needs for a revision.

    These are *retired* records. Such a record keeps a namespace's totals after the namespace has stopped
    using a quota. The record is needed if the revision changes it, or if the namespace starts using the quota
    again.
    """
    for key, record in step.changes.items():
        if key.startswith(RETIRED_SPENDING):
            yield key
        elif record and record.header.spending and (account := account_of(key)):
            *cached, retired = keys_of(account)
            if not any(map(read_spending, map(step.before, cached))):
                yield retired


def check_spending(step: Step, corrections: BudgetCorrections, quota_uids: Container[str], findings: Findings) -> None:
    """Checks the budget spending that a revision writes, or should have written.

    `quota_uids` contains the uids of the quotas that exist after the revision.
    """
    totals = {key for key in step.changes if key.startswith(QUOTAS)}
    accounts = filter(None, map(account_of, step.changes))
    usages = {USAGES + account for account in accounts if "/" in account}
    for ledger in sorted(totals | usages | corrections.keys()):
        keys = keys_of(ledger.removeprefix(USAGES)) if ledger.startswith(USAGES) else (ledger,)
        olds = _spending_records(keys, step.before, quota_uids)
        news = _spending_records(keys, step.after, quota_uids)
        for copy in news[1:]:
            findings.add(ledger, "spending", "in one record", f"also in {copy.key}")
        before = read_spending(olds[0]) if olds else None
        after = read_spending(news[0]) if news else None
        if before and (after is None or after.uid != before.uid) and before.uid in quota_uids:
            is_retired = olds[0].key.startswith(RETIRED_SPENDING)
            if not (is_retired and date_of(before.at) <= step.oldest_day):
                findings.add(ledger, "spending", "to be kept while its quota exists", "none")
        if after is not None:
            _check_write(ledger, before, after, corrections.get(ledger, ()), findings)
            _check_time_of_total(step, ledger, after, findings)
        elif ledger in corrections:
            findings.add(ledger, "spending", "a correction", "none")


def _spending_records(
    keys: Sequence[str], read: Callable[[str], Record | None], quota_uids: Container[str]
) -> list[Record]:
    """Reads the records under `keys`, and returns those that contain budget spending.

    Records under `RETIRED_SPENDING` are ignored if their quota has been deleted.
    """
    return [
        record
        for record in filter(None, map(read, keys))
        if (stored := record.header.spending)
        and (stored["uid"] in quota_uids or not record.key.startswith(RETIRED_SPENDING))
    ]


def _check_write(
    key: str,
    before: StoredSpending | None,
    after: StoredSpending,
    corrections: Sequence[BudgetCorrection],
    findings: Findings,
) -> None:
    findings.checks += 1
    if before is None or before.uid != after.uid:
        before = StoredSpending(after.uid, after.since, after.since)
    if after.at < before.at:
        findings.add(key, "time of spending", f"at least {before.at}", after.at)
        return
    expected = _corrected(key, carried_to(before, after.at), corrections, findings)
    for period in PERIODS:
        findings.compare_spent(key, f"spent {period}", expected.spent[period], after.spent[period])
        corrected = after.corrected[period]
        findings.compare_spent(key, f"corrected {period}", expected.corrected[period], corrected)


def _corrected(
    key: str, spending: StoredSpending, corrections: Sequence[BudgetCorrection], findings: Findings
) -> StoredSpending:
    """Returns `spending` with the Corrections added to its `corrected` sums, and checks what they have recorded.

    A credit is capped, so that the spending in a budget period never becomes negative.
    """
    sums = {period: Sums(amounts) for period, amounts in spending.corrected.items()}
    for correction in corrections:
        today = date_of(spending.at)
        current = set(shared_periods(correction.first, today)) & set(shared_periods(correction.last, today))
        for period in PERIODS:
            change: Sums[NanoMillis] = Sums()
            for metric, amount in correction.wanted[period].items() if period in current else ():
                balance = max(ZERO, spending.spent[period][metric] + sums[period][metric])
                change[metric] = max(amount, -balance)
            findings.compare_spent(key, f"recorded {period}", change, correction.recorded[period])
            sums[period].update(change)
    return replace(spending, corrected=sums)


def _check_time_of_total(step: Step, key: str, own: StoredSpending, findings: Findings) -> None:
    """Checks that a namespace's spending and the quota's total spending were brought up to the same time.

    Otherwise, the total would no longer equal the sum over the namespaces. The check only applies if this
    revision changes the namespace's usage of the quota. The namespace's spending is stored in its QuotaUsage.
    """
    old = step.before(key)
    usage = old or step.after(key)
    if not key.startswith(USAGES) or usage is None:
        return
    if own.charge == sums_of(old.header.charge if old else None):
        return
    quota = object_key("quotas", *quota_of(usage.object()))
    total = read_spending(step.changes.get(quota))
    if total is not None and total.uid == own.uid and total.at != own.at:
        findings.add(key, "time of spending", f"{total.at}, as in {quota}", own.at)
