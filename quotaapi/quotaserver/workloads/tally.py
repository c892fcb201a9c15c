"""Adds up what the workloads of one namespace spend, in memory. Times are in Unix milliseconds.

A name's cost is only computed when its rate changes or somebody asks, so a pod's start takes the same time however
many others are running. Running names are counted exactly, because each has a claim that is in memory anyway. A name
that stops moves to a bounded summary (`heavy_hitters.py`).
"""

from collections import defaultdict
from collections.abc import Mapping
from datetime import date, timedelta
from typing import Final, NamedTuple

from admission.quota.model.spending import DAY, day_of
from apis.garden.v1beta1.reports.bill import WORKLOAD_DAYS
from apis.meta.types.units import ZERO, NanoHours, NanoMillis, Nanos, spent_during, to_nano_hours, to_nano_millis
from quotaapi.quotaserver.workloads.heavy_hitters import HeavyHitters
from quotaapi.quotaserver.workloads.records import DayWorkloads, Rates, is_other_namespace, largest_rows

STOPPED_NAMES: Final = 200
"""The capacity of the summary of stopped names. No name loses more than 1/200 of the namespace's daily cost."""

UNCERTAIN_MILLIS: Final = 60_000
"""How long it usually takes at most until a change is in a checkpoint."""


class _Run(NamedTuple):
    """A name that had `spent` this much at the time `since`, and has cost `rate` per hour from then on."""

    rate: Nanos
    since: int
    spent: NanoMillis = ZERO

    def spent_by(self, at: int) -> NanoMillis:
        return self.spent + spent_during(self.rate, at - self.since)


class _Table:
    """The costs of the names in one grouping, on one day."""

    def __init__(self) -> None:
        self.running: dict[str, _Run] = {}
        self.stopped: HeavyHitters[NanoMillis] = HeavyHitters(STOPPED_NAMES)

    def add_rate(self, name: str, change: Nanos, at: int) -> None:
        run = self.running.pop(name, None) or _Run(ZERO, at)
        if rate := run.rate + change:
            self.running[name] = _Run(rate, at, run.spent_by(at))
        elif spent := run.spent_by(at):
            self.stopped.add(name, spent)

    def spent_by(self, at: int) -> dict[str, NanoHours]:
        sums = dict(self.stopped.sums)
        for name, run in self.running.items():
            sums[name] = sums.get(name, ZERO) + run.spent_by(at)
        return {name: to_nano_hours(spent) for name, spent in sums.items()}

    def restarted(self, at: int) -> _Table:
        """Returns a table with the same rates, in which nothing was spent before `at`."""
        table = _Table()
        table.running = {name: _Run(run.rate, at) for name, run in self.running.items()}
        return table


class Tally:
    """The costs of one namespace's workloads.

    Like a ledger, it has a time `at` that never goes back. `ended` has the final records of earlier days, oldest first,
    until the caller has stored and removed them.
    """

    def __init__(self, namespace_uid: str, at: int) -> None:
        self.at = at
        self.ended: dict[date, DayWorkloads] = {}
        self._uid = namespace_uid
        self._tables = defaultdict[str, _Table](_Table)

    @classmethod
    def resumed(cls, stored: DayWorkloads | None, uid: str, at: int, rates: Rates) -> Tally:
        """Continues from a checkpoint, if `stored` is one. The namespace has had `rates` since its last change, `at`.

        If the checkpoint has other rates, they changed shortly before `at`, or there would be a later checkpoint. For
        that short time, each name gets the lower of its two rates.
        """
        tally = cls(uid, at)
        if stored is not None and stored.at is not None:
            tally = cls(stored.namespace_uid, stored.at)
            for grouping, rows in stored.spent.items():
                for name, spent in rows.items():
                    tally._tables[grouping].stopped.add(name, to_nano_millis(spent))
            tally._set_rates(stored.rates)
            tally.advance(at - UNCERTAIN_MILLIS)
            tally._set_rates(_minima(stored.rates, rates))
            tally.advance(at, uid)
        tally._set_rates(rates)
        return tally

    @property
    def is_empty(self) -> bool:
        return not (self._tables or self.ended)

    def add_rate(self, names: Mapping[str, str], change: Nanos) -> None:
        """Changes the cost per hour of one name in each grouping, from the tally's time on."""
        for grouping, name in names.items():
            self._tables[grouping].add_rate(name, change, self.at)

    def advance(self, at: int, namespace_uid: str = "") -> bool:
        """Moves on to a time at which the namespace has this uid. Returns whether a new checkpoint is needed.

        A recreated namespace may belong to another team, so it doesn't inherit the day's names.
        """
        at = max(at, self.at)
        today = day_of(at)
        ended_days = at // DAY - self.at // DAY
        if ended_days:
            for age in range(min(ended_days, WORKLOAD_DAYS), 0, -1):
                day = today - timedelta(age)
                if (final := self.on(day, at)) is not None and final.spent:
                    self.ended[day] = final
            self.ended = dict(list(self.ended.items())[-WORKLOAD_DAYS:])
            self._tables = self._restarted(at - at % DAY)
        is_recreated = is_other_namespace(self._uid, namespace_uid)
        if is_recreated:
            self._tables = self._restarted(at)
        self._uid = namespace_uid or self._uid
        self.at = at
        return bool(ended_days) or is_recreated

    def on(self, day: date, now: int) -> DayWorkloads | None:
        """Returns a day's costs up to `now`, assuming that no rate changes. Returns None if the day was removed."""
        days_ahead = (day - day_of(self.at)).days
        if days_ahead < 0:
            return self.ended.get(day)
        start = (self.at // DAY + days_ahead) * DAY
        end = min(max(now, self.at), start + DAY)
        tables = self._restarted(start) if days_ahead else self._tables
        return DayWorkloads(self._uid, _spent_by(tables, end))

    def checkpoint(self) -> DayWorkloads:
        """Returns the record for the day that contains `at`."""
        spent = _spent_by(self._tables, self.at)
        return DayWorkloads(self._uid, spent, self.at, largest_rows(self._rates()))

    def _rates(self) -> Rates:
        return {
            grouping: {name: run.rate for name, run in table.running.items()}
            for grouping, table in self._tables.items()
        }

    def _set_rates(self, rates: Rates) -> None:
        for sign, tables in ((1, rates), (-1, self._rates())):
            for grouping, rows in tables.items():
                for name, rate in rows.items():
                    self.add_rate({grouping: name}, sign * rate)

    def _restarted(self, at: int) -> defaultdict[str, _Table]:
        tables = self._tables.items()
        running = {grouping: table.restarted(at) for grouping, table in tables if table.running}
        return defaultdict(_Table, running)


def _spent_by(tables: Mapping[str, _Table], at: int) -> dict[str, dict[str, NanoHours]]:
    return largest_rows({grouping: table.spent_by(at) for grouping, table in tables.items()})


def _minima(first: Rates, second: Rates) -> Rates:
    return {
        grouping: {name: min(rate, second[grouping].get(name, ZERO)) for name, rate in rows.items()}
        for grouping, rows in first.items()
        if grouping in second
    }
