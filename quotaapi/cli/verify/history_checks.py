"""Checks that the whole stored history of spending is consistent, for `quotaapi verify --history`.

The amounts of a recorded day can only be checked when the day is written (see `books_checks.py`). Afterwards,
there is no other copy to compare them with. Three things can still be checked later:

* Every day must be listed in the index that is used to report spending by quota.
* A month's record must list exactly the days that have overflowed into their own records.
* The Corrections must match their stored sums.
"""

from collections import defaultdict
from collections.abc import Callable, Iterable
from datetime import date

from apis.garden.storage_keys import ACCOUNT_INDEX, CORRECTED, DAYS, corrected_key, parse_month_key
from apis.meta.storage.record import Record
from apis.meta.types.units import NanoHours
from quotaapi.cli.verify.checks import Findings
from quotaapi.cli.verify.correction_checks import check_floor, compare_sums, open_days
from quotaapi.cli.verify.month_checks import index_keys, is_prunable, overflow_keys
from quotaapi.cli.verify.stored_books import Day, read_days
from quotaapi.cli.verify.stored_corrections import CorrectedSums, StoredCorrection, read_sums, split_sums_key


class HistoryCheck:
    """Checks the consistency of the history of spending, keeping only the corrected months in memory.

    Call `add` with all records of the history in key order, and then call `finish`. Days before `oldest_day`
    are skipped, because they may have been partly pruned.
    """

    def __init__(
        self,
        corrections: Iterable[StoredCorrection],
        ledgers: Callable[[str], Record | None],
        oldest_day: date,
        findings: Findings,
    ) -> None:
        self.findings = findings
        self._ledgers = ledgers
        self._oldest_day = oldest_day
        self._corrected: dict[str, CorrectedSums] = defaultdict(CorrectedSums)
        for correction in corrections:
            self._corrected[correction.sums_key].add(correction)
        self._stored_sums: dict[str, CorrectedSums] = {}
        self._corrected_days: dict[str, dict[date, Day[NanoHours]]] = defaultdict(dict)
        self._missing_entries: set[str] = set()
        self._listed_overflow: set[str] = set()
        self._found_overflow: set[str] = set()

    def add(self, records: Iterable[Record]) -> None:
        for record in records:
            if record.key.startswith(ACCOUNT_INDEX):
                self._missing_entries.discard(record.key)
            elif record.key.startswith(CORRECTED):
                self._stored_sums[record.key] = read_sums(record)
            elif record.key.startswith(DAYS):
                self._add_days(record)

    def _add_days(self, record: Record) -> None:
        if is_prunable(record.key, self._oldest_day):
            return
        self.findings.checks += 1
        self._missing_entries.update(index_keys(record))
        self._listed_overflow.update(overflow_keys(record))
        if "@" in record.key:
            self._found_overflow.add(record.key)
        _, account = parse_month_key(record.key)
        for when, day in read_days(record).items():
            if (key := corrected_key(when, account)) in self._corrected:
                self._corrected_days[key][when] = day

    def finish(self) -> None:
        for key in sorted(self._listed_overflow ^ self._found_overflow):
            self.findings.add(key, "overflow", "a record, and an entry in its month", "only one of them")
        for key in sorted(self._missing_entries):
            self.findings.add(key, "entry in the index", "one for a recorded day", "none")
        for key in sorted({*self._corrected, *self._stored_sums}):
            namespace, first, _ = split_sums_key(key)
            if first >= self._oldest_day:
                compare_sums(key, self._corrected[key], self._stored_sums.get(key, CorrectedSums()), self.findings)
            days = open_days(namespace, self._ledgers) | self._corrected_days[key]
            check_floor(key, days, self._corrected[key], self._oldest_day, self.findings)
