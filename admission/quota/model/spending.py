"""Keeps running sums of spending, which are checked against budgets.

*Spending* is running usage multiplied by time.

The bill is kept by day, in `books.py`. It uses the same arithmetic, which is explained here.

**Charged and spent amounts.** A limit must assume the worst case, but a bill must not. So an object is
*charged* one amount and may *spend* another: a pod that is waiting for a node reserves its CPUs but spends
nothing. Only the difference is stored. It takes the form of extra entries in the charge, called *adjustments*
(`usage.adjustments`). Their names start with `+` or `-`, so they can't be confused with metrics:

    a Shoot, a plain claim, a running pod     cpu: 4
    a pending pod                             cpu: 4, -cpu: 4
    a claim for 1Gi on a volume of 5Gi        storage: 1Gi, +storage: 4Gi

A ledger's `used` adds up the adjustments like all other entries. So the spent amount is always as exact as the
charged amount. Increases and decreases have separate names, so that no sum is ever negative. A ledger spends `cpu`
minus `-cpu` plus `+cpu`, which is called its *rate*. Limits look up their own metric and never see an adjustment,
so only code that lists a charge has to filter adjustments out. `admission.claims` decides how much a claim spends.

**There is no timer.** `used` changes only when its ledger is written, so spending increases linearly between
two writes. The ledger stores a time, and the amount spent until then. Every write first adds the spending
since that time, at the old rate, and then changes `used`. A reader does the same calculation in memory to get
the current amount. As a result, spending is as exact as `used`, and a budget renews at the start of its
period without any write.

**All numbers are integers.** Times are Unix milliseconds, and amounts are nanos (10^-9) of a metric times
milliseconds. Periods are in UTC. Whole seconds would be too coarse, because a client could drop its charge
for a moment around each full second and spend nothing.

**Every type of period, such as day and month, is tracked** for every metric, whether or not there is a
budget. So a budget that is added later includes the earlier spending in its period, and changing the period
loses nothing. A separate sum for each period would make every write six times as expensive. Instead, a ledger
has one running `total` for the quota's whole life, and `before` records the value of that total at the start
of each current period. Those values only change on the first write of a day.

**Corrections are stored separately.** A Correction is an object that adds to or subtracts from past
spending. Each period has its own sum of Corrections. The total itself only ever increases by rate times time.
`quotaapi verify` can check this rule at every revision.

**A ledger's time never goes backwards.** A write uses the later of its replica's clock and the ledger's time,
so no time is counted twice. Suppose that a replica's clock is far ahead. The replica then acts as if it had
been down for a long time. When it writes a ledger, it adds the spending up to its own time, at the current
rate. That ledger spends nothing more until the real time catches up.

**Spending belongs to a quota's uid and a namespace's name.** A new quota with the same name starts at zero,
but a new namespace with the same name does not. `spending_ledgers.py` explains where the sums are kept while
the namespace doesn't exist.

**The number of metric names is bounded.** A metric's spending stays in the ledger after its usage has ended,
so names would pile up. `without_excess_names` drops unused ones if there are too many.
"""

from collections.abc import Callable, Mapping
from dataclasses import field, replace
from datetime import UTC, date, datetime, timedelta
from functools import lru_cache
from typing import Final, assert_never

from admission.quota.model.usage import Usage, decode, rate_of
from apis.garden.v1beta1.common.metric_names import count_names, is_fixed_name
from apis.garden.v1beta1.quotas.period import Period
from apis.meta.storage.record import Header
from apis.meta.types.units import ZERO, AnyAmount, NanoHours, NanoMillis, spent_during, to_nano_millis
from apis.meta.values import Object, valueclass

SECOND: Final = 1000
HOUR: Final = 3600 * SECOND
DAY: Final = 24 * HOUR

MAX_CLOCK_LAG: Final = 60 * SECOND
"""If a ledger's time is more than this far ahead of a replica's clock, then some clock is or was wrong."""

MAX_IDLE_NAMES: Final = 16
"""The maximum number of idle metric names for which a ledger keeps the spending, as counted by `count_names`.

A name is idle unless it is in use, built in, or named by a quota. The transaction for a claim stores the
spending of up to 16 quotas, so the size limit in `child_size.py` depends on this number.
"""

_EPOCH: Final = datetime(1970, 1, 1, tzinfo=UTC)
_LAST_SECOND: Final = 253_402_300_799 * SECOND
"""The end of the year 9999, which is the latest time that RFC 3339 can represent."""

Spent = Mapping[str, NanoMillis]
"""Maps canonical metric names to spent amounts. A missing metric is zero."""

ByPeriod = Mapping[str, Mapping[str, str]]
"""Amounts in their stored form, by canonical metric name and then by the name of a `Period`. Zeros are left out.

Most writes copy them without decoding them.
"""


def millis_of(moment: datetime) -> int:
    return (moment - _EPOCH) // timedelta(milliseconds=1)


def moment_of(millis: int) -> datetime:
    return _EPOCH + timedelta(milliseconds=millis)


def day_of(millis: int) -> date:
    return moment_of(millis).date()


@lru_cache(maxsize=256)
def _bounds(period: Period, days_since_epoch: int) -> tuple[int, int] | None:
    """Returns the start and end of the budget period that contains a day, in Unix milliseconds.

    Returns None if the period never renews.
    """
    bounds = period.bounds(moment_of(days_since_epoch * DAY))
    return None if bounds is None else (millis_of(bounds[0]), millis_of(bounds[1]))


def _amount(stored: ByPeriod, metric: str, period: Period) -> NanoMillis:
    return NanoMillis(stored[metric].get(period, 0)) if metric in stored else ZERO


def _changed(stored: ByPeriod, changes: Mapping[str, Mapping[Period, NanoMillis]]) -> ByPeriod:
    """Returns a copy of `stored` in which the amounts in `changes` replace the earlier ones.

    A metric is dropped if all its amounts become zero.
    """
    result = dict(stored)
    for metric, replaced in changes.items():
        amounts = {period: _amount(stored, metric, period) for period in Period} | dict(replaced)
        if texts := {period.value: str(amount) for period, amount in amounts.items() if amount}:
            result[metric] = texts
        else:
            result.pop(metric, None)
    return result


@valueclass
class Spending:
    """The amounts that a ledger has spent against one quota. `uid` identifies that quota.

    `total` is the spending from the time `since` to the time `at`, both in Unix milliseconds. After `at`, it
    increases at `rate`, which is derived from the current usage, `used`.

    The spending in the current budget period is `total - before + corrected`. `before` is the value that
    `total` had when the period started, and `corrected` is the sum of the Corrections for the period's days.
    Both are stored for every type of period.
    """

    uid: str
    since: int
    at: int
    used: Usage = field(default_factory=dict)
    total: Spent = field(default_factory=dict)
    before: ByPeriod = field(default_factory=dict)
    corrected: ByPeriod = field(default_factory=dict)

    @property
    def rate(self) -> Usage:
        return rate_of(self.used)

    def advanced(self, now_millis: int) -> Spending:
        """Returns a copy with the spending up to `now_millis` added.

        If that time is not after `at`, nothing changes.
        """
        if now_millis <= self.at:
            return self
        rate = self.rate
        total = accrued(self.total, rate, now_millis - self.at)
        before = self.before
        corrected = self.corrected
        if now_millis // DAY != self.at // DAY:
            starts = self._renewals_until(now_millis)
            opening = {
                metric: {
                    period: amount - spent_during(rate.get(metric, ZERO), now_millis - start)
                    for period, start in starts.items()
                }
                for metric, amount in total.items()
            }
            before = _changed(before, opening)
            corrected = _changed(corrected, dict.fromkeys(corrected, dict.fromkeys(starts, ZERO)))
        return Spending(self.uid, self.since, now_millis, self.used, total, before, corrected)

    def _renewals_until(self, now_millis: int) -> dict[Period, int]:
        """Returns the periods that have renewed between `at` and `now_millis`.

        Each comes with the time of its latest renewal.
        """
        bounds = {period: _bounds(period, now_millis // DAY) for period in Period}
        return {period: times[0] for period, times in bounds.items() if times and times[0] > self.at}

    def spent(self, period: Period, metric: str) -> NanoMillis:
        """Returns the amount that counts against a budget at the time `at`, including corrections."""
        # `trimmed` can drop the total of a metric that still has a credit.
        return max(self._net(period, metric), ZERO)

    def _net(self, period: Period, metric: str) -> NanoMillis:
        measured = self.total.get(metric, ZERO) - self._total_at_start(period, metric)
        return measured + _amount(self.corrected, metric, period)

    def _total_at_start(self, period: Period, metric: str) -> NanoMillis:
        """Returns the value that `total` had when the current period started.

        Zeros aren't stored. So a missing value means zero, but only for the periods that ledgers have always tracked.
        A new period needs a case of its own: until it first renews, an existing ledger has no value for it, and zero
        would count everything that the ledger has ever spent.
        """
        match period:
            case Period.MONTH | Period.DAY | Period.WEEK | Period.QUARTER | Period.YEAR | Period.ONCE:
                return _amount(self.before, metric, period)
            case _:
                assert_never(period)

    def renews_at(self, period: Period) -> int | None:
        """Returns when the next period starts, in Unix milliseconds, or None if the period never renews."""
        bounds = _bounds(period, self.at // DAY)
        return None if bounds is None else bounds[1]

    def reaches_at(self, period: Period, metric: str, amount: NanoHours) -> int | None:
        """Returns the time at which the spending on a metric will reach `amount`, at the current rate.

        Returns `at` if the amount has already been reached, and None if it won't be reached in this period.
        """
        left = to_nano_millis(amount) - self._net(period, metric)
        rate = self.rate.get(metric, ZERO)
        if left <= 0:
            return self.at
        if not rate:
            return None
        reached = self.at - (-left // rate)
        return reached if reached < (self.renews_at(period) or _LAST_SECOND) else None

    def with_used(self, used: Usage) -> Spending:
        """Returns a copy with the usage set to `used`.

        This changes the rate of future spending, but not past spending.
        """
        return Spending(self.uid, self.since, self.at, used, self.total, self.before, self.corrected)

    def possible_correction(self, first: date, last: date, wanted: Mapping[Period, Spent]) -> dict[Period, Spent]:
        """Returns the part of `wanted` that a Correction for the days from `first` to `last` can add to each period.

        Only a current period that contains all those days changes. A credit never takes its spending below zero,
        because a quota that has counted only some of the wrong spending must not gain extra budget.
        """
        today = day_of(self.at)
        possible: dict[Period, Spent] = {}
        for period, amounts in wanted.items():
            limited = {
                metric: change
                for metric, amount in amounts.items()
                if (change := max(amount, -self.spent(period, metric)))
            }
            if limited and period.around(first) == period.around(last) == period.around(today):
                possible[period] = limited
        return possible

    def with_correction(self, changes: Mapping[Period, Spent]) -> Spending:
        """Returns a copy with the result of `possible_correction` added."""
        sums: dict[str, dict[Period, NanoMillis]] = {}
        for period, amounts in changes.items():
            for metric, amount in amounts.items():
                sums.setdefault(metric, {})[period] = _amount(self.corrected, metric, period) + amount
        return replace(self, corrected=_changed(self.corrected, sums))

    def for_quota(self, uid: str) -> Spending:
        """Returns the spending against the quota with the given `uid`.

        If these sums belong to an earlier quota with the same name, the result starts again from zero.
        """
        return self if uid == self.uid else Spending(uid, self.at, self.at, self.used)

    def trimmed(self, is_named: Callable[[str], bool]) -> Spending:
        """Drops unused metrics if there are too many, and returns the result.

        This keeps the stored record small.

        A metric is never dropped if it is built in, or if `is_named` returns true for it.
        """
        total = without_excess_names(self.total, self.used, is_named)
        if total is self.total:
            return self
        before = {metric: sums for metric, sums in self.before.items() if metric in total}
        return replace(self, total=total, before=before)

    def encode(self) -> Object:
        """Encodes the spending for `Header.spending`.

        Amounts are stored as strings, because they exceed 64 bits.

        Metrics that have spent nothing yet are included, so that the record hardly grows as time passes.
        """
        total = {metric: str(self.total.get(metric, ZERO)) for metric in {**self.total, **self.rate}}
        stored: Object = {"uid": self.uid, "since": self.since, "at": self.at, "total": total}
        if self.before:
            stored["before"] = self.before
        if self.corrected:
            stored["corrected"] = self.corrected
        return stored


def spending_of(header: Header) -> Spending | None:
    """Decodes the spending in a stored ledger's header, or returns None if the ledger doesn't track spending."""
    if (stored := header.spending) is None:
        return None
    return Spending(
        stored["uid"],
        stored["since"],
        stored["at"],
        decode(header.charge),
        {metric: NanoMillis(text) for metric, text in stored["total"].items() if text != "0"},
        stored.get("before", {}),
        stored.get("corrected", {}),
    )


def accrued(spent: Spent, rate: Usage, millis: int) -> Spent:
    """Returns `spent + rate * millis` for each metric."""
    if not millis:
        return spent
    summed = dict(spent)
    for metric, nanos in rate.items():
        summed[metric] = summed.get(metric, ZERO) + spent_during(nanos, millis)
    return summed


def added(first: Mapping[str, AnyAmount], second: Mapping[str, AnyAmount]) -> dict[str, AnyAmount]:
    """Adds two sets of signed amounts. Metrics whose sum is zero are left out of the result."""
    sums = {metric: first.get(metric, ZERO) + second.get(metric, ZERO) for metric in {**first, **second}}
    return {metric: amount for metric, amount in sums.items() if amount}


def without_excess_names(spent: Spent, used: Usage, is_named: Callable[[str], bool]) -> Spent:
    """Drops unused metric names from `spent` if there are too many of them.

    Clients choose metric names freely, and could keep using new ones until etcd refuses the record. A metric
    is always kept in three cases: it is currently being spent according to `used`, it is built in, or
    `is_named` returns true for it.

    All other names are *idle*, and only the oldest `MAX_IDLE_NAMES` of them are kept. Because old names take
    priority, a flood of new names can't erase earlier spending.
    """
    if count_names(spent) <= MAX_IDLE_NAMES:
        return spent
    rate = rate_of(used)
    kept = {}
    remaining = MAX_IDLE_NAMES
    for metric, amount in spent.items():
        if metric in rate or is_fixed_name(metric) or is_named(metric):
            kept[metric] = amount
        elif remaining > 0:
            kept[metric] = amount
            remaining -= count_names((metric,))
    return kept
