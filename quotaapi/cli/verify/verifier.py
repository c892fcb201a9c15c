"""Checks that at every revision each ledger equals the sum of the charges that it stands for.

The verifier starts with the content of etcd at one revision and applies the changes of each later one.
After each revision it checks only what the revision affects, so the work depends on the number of changes
and not on the size of the data.
"""

from collections.abc import Iterable, Sequence
from dataclasses import dataclass

from apis.garden.storage_keys import HISTORY
from apis.meta.storage.record import Record
from quotaapi.cli.verify.checks import Findings, check, check_growth
from quotaapi.cli.verify.spending_checks import SpendingVerifier
from quotaapi.cli.verify.state import VerifiedState
from quotaapi.cli.verify.stored_objects import Change, LedgerViolation


@dataclass(slots=True)
class Statistics:
    """The counters in the command's JSON output. `checks` is the number of comparisons."""

    revisions: int = 0
    changes: int = 0
    checks: int = 0
    violations: int = 0


class Verifier:
    """Checks a history: call `load` once, then `apply` for each revision. Both return violations.

    With `growth`, it also reports revisions that raised a usage above its limit, except by repricing
    or by a namespace that joins a quota. `now_seconds` is the Unix time, by which it judges the pruning of history.
    """

    def __init__(self, *, growth: bool = False, now_seconds: int = 0) -> None:
        self.statistics = Statistics()
        self.state = VerifiedState()
        self.spending = SpendingVerifier(now_seconds)
        self.versions: dict[str, int] = {}
        """Key -> mod_revision of everything that is stored, except the history of spending."""
        self._growth = growth

    def load(self, revision: int, records: Iterable[Record]) -> list[LedgerViolation]:
        """Starts with the content of etcd at `revision`, except the history of spending, and checks all of it."""
        records = list(records)
        self.spending.load(records)
        return self._step(Findings(revision), ((r.key, r) for r in records), growth=False)

    def check_history(self, revision: int) -> list[LedgerViolation]:
        """Checks the history of spending at the first revision, after it was added to `spending` in pages."""
        findings = Findings(revision)
        self.spending.check_history(findings)
        return self._counted(findings)

    def apply(self, revision: int, changes: Sequence[Change]) -> list[LedgerViolation]:
        """Applies all changes of one revision, and checks what they affect."""
        findings = Findings(revision)
        self.spending.apply(changes, findings)
        return self._step(findings, changes, growth=self._growth)

    def _step(
        self, findings: Findings, changes: Iterable[Change], *, growth: bool
    ) -> list[LedgerViolation]:
        for key, record in changes:
            self.statistics.changes += 1
            self.state.change(key, record)
            if record is None:
                self.versions.pop(key, None)
            elif not key.startswith(HISTORY):
                self.versions[key] = record.mod_revision
        affected = self.state.take_affected()
        check(self.state, affected, findings)
        if growth:
            check_growth(self.state, affected, findings)
        self.statistics.revisions += 1
        return self._counted(findings)

    def _counted(self, findings: Findings) -> list[LedgerViolation]:
        self.statistics.checks += findings.checks
        self.statistics.violations += len(findings.violations)
        return findings.violations
