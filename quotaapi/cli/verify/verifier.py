"""Checks that every ledger is correct at every revision.

A ledger's usage must equal the sum of its objects' charges, and its spending must equal what those objects
have spent over time.

The verifier starts with the content of etcd at one revision, and applies the changes of each later revision.
After each revision, it only checks what that revision affects, so the work depends on the number of changes
rather than on the size of the data. It doesn't load the history of spending, which grows with the age of the
store. Instead, it lists the few history records that it needs for a revision, and its caller looks them up.
"""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from datetime import date, timedelta
from types import MappingProxyType
from typing import Final

from admission.quota.history.spending_history import KEPT_DAYS
from apis.meta.storage.keys import UNCACHED
from apis.meta.storage.record import Record
from quotaapi.cli.verify import books_checks, correction_checks, month_checks, spending_checks
from quotaapi.cli.verify.checks import Findings, check, check_increases
from quotaapi.cli.verify.history_checks import HistoryCheck
from quotaapi.cli.verify.state import VerifiedState
from quotaapi.cli.verify.step import CORRECTIONS, FOLLOWED, Step
from quotaapi.cli.verify.stored_corrections import read_correction
from quotaapi.cli.verify.stored_objects import Change, LedgerViolation
from quotaapi.cli.verify.stored_spending import date_of

_NO_HISTORY: Final[Mapping[str, Record]] = MappingProxyType({})


@dataclass(slots=True)
class Statistics:
    """The counters in the command's JSON output. `checks` is the number of comparisons."""

    revisions: int = 0
    changes: int = 0
    checks: int = 0
    violations: int = 0


class Verifier:
    """Checks a sequence of etcd revisions.

    Call `load` once, and then `apply` for each revision. Both return the violations that they find.

    If `check_limits` is set, it is also a violation to increase a usage beyond its limit. That doesn't apply
    if the usage rose because a price changed, or because a quota began to select a namespace.

    Deleting a past day's spending too early is a violation too, so the verifier needs to know the current
    time. It uses the Unix time `now_seconds` or the newest timestamp in any ledger, whichever is later.
    """

    def __init__(self, *, check_limits: bool = False, now_seconds: int = 0) -> None:
        self.statistics = Statistics()
        self.state = VerifiedState()
        self.versions: dict[str, int] = {}
        """Maps each stored key to its mod_revision, except for the keys in the history of spending."""
        self._check_limits = check_limits
        self._now_millis = now_seconds * 1000
        self._followed: dict[str, Record] = {}

    def add(self, records: Iterable[Record]) -> None:
        """Adds one page of the records that exist at the first revision.

        Call this for each page, and then call `load`. That way, the records don't all have to be in memory at
        once.
        """
        for record in records:
            self._change(record.key, record)
            self._follow(record.key, record)

    def load(self, revision: int, records: Iterable[Record] = ()) -> list[LedgerViolation]:
        """Checks all balances at the first revision, and returns the violations.

        The store's content at that revision is `records` plus everything that was passed to `add`.
        """
        self.add(records)
        findings = Findings(revision)
        check(self.state, self.state.take_affected(), findings)
        self.statistics.revisions += 1
        return self.counted(findings)

    def history_check(self, revision: int) -> HistoryCheck:
        """Returns a checker for the whole history of spending, as of the revision that was last loaded or applied."""
        records = (record for key, record in self._followed.items() if key.startswith(CORRECTIONS))
        return HistoryCheck(map(read_correction, records), self._followed.get, self._oldest_day, Findings(revision))

    def wanted_history(self, changes: Sequence[Change]) -> set[str]:
        """Returns the keys of the history records that `apply` needs in order to check `changes`.

        The caller must look up these records as they were before the changes.
        """
        step = Step(dict(changes), self._followed, _NO_HISTORY, self._oldest_day)
        return {
            *spending_checks.wanted_history(step),
            *month_checks.wanted_history(step),
            *correction_checks.wanted_history(step),
        }

    def apply(
        self, revision: int, changes: Sequence[Change], history: Mapping[str, Record] = _NO_HISTORY
    ) -> list[LedgerViolation]:
        """Applies all changes of one revision, and checks everything that they affect.

        `history` contains the history records as they were before the revision. It must cover at least the
        keys that `wanted_history` returned.
        """
        findings = Findings(revision)
        for key, record in changes:
            self._change(key, record)
        step = Step(dict(changes), self._followed, history, self._oldest_day)
        month_checks.check_months(step, findings)
        books_checks.check_books(step, self.state.quotas, findings)
        correction_checks.check_corrections(step, findings)
        corrections = correction_checks.budget_corrections(step, self.state.quotas)
        spending_checks.check_spending(step, corrections, self.state.quota_uids, findings)
        for key, record in changes:
            self._follow(key, record)
        affected = self.state.take_affected()
        check(self.state, affected, findings)
        if self._check_limits:
            check_increases(self.state, affected, findings)
        self.statistics.revisions += 1
        return self.counted(findings)

    def counted(self, findings: Findings) -> list[LedgerViolation]:
        """Adds findings to the statistics, and returns their violations."""
        self.statistics.checks += findings.checks
        self.statistics.violations += len(findings.violations)
        return findings.violations

    @property
    def _oldest_day(self) -> date:
        return date_of(self._now_millis) - timedelta(KEPT_DAYS)

    def _change(self, key: str, record: Record | None) -> None:
        self.statistics.changes += 1
        self.state.change(key, record)
        if record is None:
            self.versions.pop(key, None)
        elif not key.startswith(UNCACHED):
            self.versions[key] = record.mod_revision
            for sums in filter(None, (record.header.spending, record.header.books)):
                self._now_millis = max(self._now_millis, sums["at"])

    def _follow(self, key: str, record: Record | None) -> None:
        if record is None:
            self._followed.pop(key, None)
        elif key.startswith(FOLLOWED):
            self._followed[key] = record
