"""Checks that at every revision each ledger equals the sum of the charges that it stands for, also over time.

The verifier starts with the content of etcd at one revision and applies the changes of each later one.
After each revision it checks only what the revision affects, so the work depends on the number of changes
and not on the size of the data. It does not load the history of spending, which grows with the age of the store.
Instead it names the few records of the history that it needs for a revision, and its caller looks them up.
"""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from datetime import date, timedelta
from types import MappingProxyType
from typing import Final

from admission.quota.history import KEPT_DAYS
from apis.meta.storage.keys import UNCACHED
from apis.meta.storage.record import Record
from quotaapi.cli.verify import books_checks, correction_checks, spending_checks
from quotaapi.cli.verify.checks import Findings, check, check_growth
from quotaapi.cli.verify.history_checks import HistoryCheck
from quotaapi.cli.verify.state import VerifiedState
from quotaapi.cli.verify.step import CORRECTIONS, FOLLOWED, Step
from quotaapi.cli.verify.stored_books import read_correction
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
    """Checks a sequence of revisions: call `load` once, then `apply` for each revision. Both return violations.

    With `growth`, it also reports revisions that raised a usage above its limit, except by repricing
    or by a namespace that joins a quota. A day may be pruned once it is too old at `now_seconds`, in Unix seconds,
    or at the time of any ledger.
    """

    def __init__(self, *, growth: bool = False, now_seconds: int = 0) -> None:
        self.statistics = Statistics()
        self.state = VerifiedState()
        self.versions: dict[str, int] = {}
        """Key -> mod_revision of everything that is stored, except the history of spending."""
        self._growth = growth
        self._now_millis = now_seconds * 1000
        self._followed: dict[str, Record] = {}

    def add(self, records: Iterable[Record]) -> None:
        """Takes a page of the first revision's records before `load`, so that they need not all be in memory at once."""
        for record in records:
            self._change(record.key, record)
            self._follow(record.key, record)

    def load(self, revision: int, records: Iterable[Record] = ()) -> list[LedgerViolation]:
        """Starts with `records` and those that were added as the content of etcd at `revision`, and checks all balances."""
        self.add(records)
        findings = Findings(revision)
        check(self.state, self.state.take_affected(), findings)
        self.statistics.revisions += 1
        return self.counted(findings)

    def history_check(self, revision: int) -> HistoryCheck:
        """Returns a check of the whole history at the revision that was loaded or applied last."""
        records = (record for key, record in self._followed.items() if key.startswith(CORRECTIONS))
        return HistoryCheck(map(read_correction, records), self._oldest_day, Findings(revision))

    def wanted_history(self, changes: Sequence[Change]) -> set[str]:
        """Returns the keys in the history whose previous values `apply` needs for the next revision."""
        step = Step(dict(changes), self._followed, _NO_HISTORY, self._oldest_day)
        return {
            *spending_checks.wanted_history(step),
            *books_checks.wanted_history(step),
            *correction_checks.wanted_history(step),
        }

    def apply(
        self, revision: int, changes: Sequence[Change], history: Mapping[str, Record] = _NO_HISTORY
    ) -> list[LedgerViolation]:
        """Applies all changes of one revision, and checks what they affect.

        `history` has the records before the revision, at least those under the keys of `wanted_history`.
        """
        findings = Findings(revision)
        for key, record in changes:
            self._change(key, record)
        step = Step(dict(changes), self._followed, history, self._oldest_day)
        books_checks.check_books(step, self.state.quotas, findings)
        correction_checks.check_corrections(step, findings)
        corrections = correction_checks.budget_corrections(step, self.state.quotas)
        spending_checks.check_spending(step, corrections, self.state.quota_uids, findings)
        for key, record in changes:
            self._follow(key, record)
        affected = self.state.take_affected()
        check(self.state, affected, findings)
        if self._growth:
            check_growth(self.state, affected, findings)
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
