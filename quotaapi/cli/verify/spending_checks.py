"""Checks what ledgers have spent, and the history of it.

At the first revision, the days of each project must add up to its ledger. Each later write of a ledger must add
exactly its previous rate, times the time that has passed on the ledger, and store exactly the days that have
ended. A project and its quota's total must change at the same time, so that the total stays the sum of the projects.
"""

from collections import Counter, defaultdict
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field, replace

from admission.quota.history import KEPT_DAYS
from admission.quota.spending import MAX_IDLE_NAMES
from apis.garden.storage_keys import (
    HISTORY,
    IDLE_SPENDING,
    idle_spending_key,
    object_key,
    parse_history_key,
    resource_prefix,
    usage_of_idle_spending,
)
from apis.garden.v1beta1.common import quota_of
from apis.garden.v1beta1.metric_names import count_names, is_fixed_name
from apis.meta.storage.record import Record
from quotaapi.cli.verify.checks import Findings
from quotaapi.cli.verify.stored_objects import Change, Sums, sums_of
from quotaapi.cli.verify.stored_spending import (
    DAY,
    Days,
    StoredSpending,
    carried_to,
    date_of,
    day_number,
    read_days,
    read_spending,
)

_QUOTAS, _USAGES = resource_prefix("quotas"), resource_prefix("quotausages")


@dataclass(slots=True)
class _Period:
    """The sums of a project's days from the time `start` on: of the day that contains it, and of the later ones."""

    name: str
    start: int
    stored: Sums
    first: Sums = field(default_factory=Counter)
    later: Sums = field(default_factory=Counter)

    def add(self, day: int, spent: Sums) -> None:
        if day * DAY >= self.start:
            self.later.update(spent)
        elif day == self.start // DAY:
            self.first.update(spent)


class SpendingVerifier:
    """Follows the records with spending, and checks them.

    History may have been pruned if it is too old at `now_seconds`, in Unix seconds, or at the time of any ledger.
    """

    def __init__(self, now_seconds: int) -> None:
        self._now_millis = now_seconds * 1000
        self._records: dict[str, Record] = {}
        self._periods: dict[str, tuple[_Period, ...]] = {}

    def load(self, records: Iterable[Record]) -> None:
        """Starts with the ledgers of a revision. Call `add_history`, and then `check_history`."""
        prefixes = (_QUOTAS, _USAGES, IDLE_SPENDING)
        self._records = {r.key: r for r in records if r.key.startswith(prefixes)}
        for key, record in self._records.items():
            if (stored := read_spending(record)) is None:
                continue
            self._now_millis = max(self._now_millis, stored.at)
            if not key.startswith(_QUOTAS):
                today = stored.at // DAY
                month = max((today - date_of(today).day + 1) * DAY, stored.since)
                periods = (
                    _Period("month", month, stored.month),
                    _Period("total", stored.since, stored.total),
                )
                self._periods[_ledger_key(key)] = periods
                self._add_days(_ledger_key(key), {**stored.ended, today: stored.day}.items())

    def add_history(self, records: Iterable[Record]) -> None:
        for record in records:
            self._add_days(parse_history_key(record.key)[0], read_days(record.object()["spans"]))

    def _add_days(self, usage: str, days: Iterable[tuple[int, Sums]]) -> None:
        for day, spent in days:
            for period in self._periods.get(usage, ()):
                period.add(day, spent)

    def check_history(self, findings: Findings) -> None:
        """Compares the ledgers with their days. The first day may also have the spending of an earlier quota."""
        for key, periods in self._periods.items():
            for period in periods:
                if self._may_be_pruned(period.start // DAY):
                    continue
                findings.checks += 1
                least, most = period.later, period.later + period.first
                is_trimmed = count_names(most | period.stored) >= MAX_IDLE_NAMES
                for metric in most | period.stored:
                    found = period.stored[metric]
                    if not least[metric] <= found <= most[metric] and (
                        is_fixed_name(metric) or not is_trimmed
                    ):
                        what = f"{period.name} of {metric}, as the sum of its days"
                        findings.add(key, what, most[metric], found)
        self._periods = {}

    def _may_be_pruned(self, day: int) -> bool:
        return day < self._now_millis // DAY - KEPT_DAYS

    def apply(self, changes: Iterable[Change], findings: Findings) -> None:
        """Applies the changes of a revision, and checks the ledgers that it writes."""
        before: dict[str, Record | None] = {}
        history: dict[str, Days] = defaultdict(dict)
        for key, record in changes:
            if key.startswith(HISTORY):
                usage, last = parse_history_key(key)
                if record is not None:
                    history[usage].update(read_days(record.object()["spans"]))
                elif not self._may_be_pruned(day_number(last)):
                    findings.add(key, "history", f"to stay for {KEPT_DAYS} days", "its removal")
            elif key.startswith((_QUOTAS, _USAGES, IDLE_SPENDING)):
                before.setdefault(_ledger_key(key), self._ledger(_ledger_key(key)))
                self._records.pop(key, None)
                if record is not None:
                    self._records[key] = record
        for key in history.keys() - before.keys():
            findings.add(key, "history", "to be written with its ledger", "it alone")
        for key, old in before.items():
            self._check_write(key, old, history.get(key, {}), findings)
            self._check_time_of_total(key, before, findings)

    def _ledger(self, key: str) -> Record | None:
        if key in self._records or key.startswith(_QUOTAS):
            return self._records.get(key)
        return self._records.get(idle_spending_key(key))

    def _check_write(self, key: str, old: Record | None, history: Days, findings: Findings) -> None:
        new, is_total = self._ledger(key), key.startswith(_QUOTAS)
        before, after = read_spending(old), read_spending(new)
        if after is None:
            if before and not (new is None and (is_total or self._may_be_pruned(before.at // DAY))):
                findings.add(key, "spending", "to be kept", "none")
            return
        findings.checks += 1
        self._now_millis = max(self._now_millis, after.at)
        if before is None:
            before = StoredSpending(after.uid, after.since, after.since, Counter())
        if after.at < before.at:
            findings.add(key, "time of spending", f"at least {before.at}", after.at)
            return
        expected = carried_to(before, after.at)
        if after.uid != before.uid:
            expected = replace(expected, month=Counter(), total=Counter())
        _compare(key, "spent in the month", expected.month, after.month, findings)
        _compare(key, "spent in total", expected.total, after.total, findings)
        if not is_total:
            _compare(key, "spent on the day", expected.day, after.day, findings)
            found = {**history, **after.ended}
            for day in sorted(expected.ended.keys() | found.keys()):
                wanted, stored = expected.ended.get(day, Counter()), found.get(day, Counter())
                _compare(key, f"spent on {date_of(day)}", wanted, stored, findings)

    def _check_time_of_total(
        self, key: str, written: Mapping[str, Record | None], findings: Findings
    ) -> None:
        old, new = written[key], self._ledger(key)
        usage = next((r for r in (old, new) if r and r.key.startswith(_USAGES)), None)
        own = read_spending(new)
        if (
            usage is None
            or own is None
            or own.charge == sums_of(old.header.charge if old else None)
        ):
            return
        quota = object_key("quotas", *quota_of(usage.object()))
        total = read_spending(self._records.get(quota)) if quota in written else None
        if total is not None and total.uid == own.uid and total.at != own.at:
            findings.add(key, "time of spending", f"{total.at}, as in {quota}", own.at)


def _ledger_key(key: str) -> str:
    """Returns the key of a Quota or QuotaUsage, also for the idle spending of the latter."""
    return usage_of_idle_spending(key) if key.startswith(IDLE_SPENDING) else key


def _compare(key: str, what: str, expected: Sums, found: Sums, findings: Findings) -> None:
    """Compares sums. One that is full may have dropped names."""
    is_full = count_names(found) >= MAX_IDLE_NAMES
    for metric in sorted(expected.keys() | found.keys()):
        is_dropped = is_full and metric not in found and not is_fixed_name(metric)
        if expected[metric] != found[metric] and not is_dropped:
            findings.add(key, f"{metric} {what}", expected[metric], found[metric])
