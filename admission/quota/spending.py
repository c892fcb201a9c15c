"""Spending is the usage that is running, multiplied by time. This module has the running sums that budgets limit.

The bill is kept by day, in `books.py`. It uses the same arithmetic, which is explained here.

**Charged and spent amounts.** A limit must assume the worst case, and a bill must not. So an object is *charged*
one amount and may *spend* another: a pod that waits for a node reserves its CPUs but spends none. Only the
difference is stored, as extra entries of the charge, under names that no metric can have (`usage.adjustments`):

    a Shoot, a plain claim, a running pod     cpu: 4
    a pending pod                             cpu: 4, -cpu: 4
    a claim for 1Gi on a volume of 5Gi        storage: 1Gi, +storage: 4Gi

A ledger's `used` adds up these entries like all others. Everything that keeps `used` exact, such as batches and
resync, therefore keeps the spent amount exact too. There are two signs so that no sum is ever negative. A ledger
spends `cpu` minus `-cpu` plus `+cpu`, which is called its *rate*. Limits look up their own metric and never see an
adjustment, so only code that lists a charge has to leave them out. `admission.claims` decides what a claim spends.

**There is no timer.** `used` changes only when its ledger is written, so spending grows in a straight line between two
writes. The ledger stores one point on that line: a time, and the amount spent until then. Every write first advances
the point at the old rate, in its own transaction, and every reader advances a copy to its own time. As a result,
spending is as exact as `used`, and a budget renews at the start of the month without any write.

**All numbers are integers.** Times are Unix milliseconds, and amounts are nanos of a metric times milliseconds. Days
and months are in UTC. Whole seconds would be too coarse, because a client could drop its charge for a moment around
each full second and spend nothing.

**Two sums** are kept for every metric, whether or not there is a budget: one for the month, and one for the quota's
whole life. A budget only chooses which of them it is compared with. So a budget that is added in the middle of a
month counts that month's earlier spending, and changing the period loses nothing.

**Corrections are a separate, signed term** beside each sum. The sums themselves only ever grow by rate times time,
which `quotaapi verify` can check at every revision.

**A ledger's time never goes back.** A write uses the later of its replica's clock and the ledger's time, so no time is
counted twice. A replica whose clock is far ahead looks like one that was down for a long time: the ledgers that it
writes are charged up to its time at their current rate, and then stand still until that time has come.

**Spending belongs to a quota's uid and a namespace's name.** A new quota of the same name starts at zero, but a new
namespace of the same name does not. `spending_ledgers.py` explains where the sums are kept in between.

**The number of metric names is bounded,** even though spending outlives usage. See `without_excess_names`.
"""

from collections.abc import Callable, Mapping
from dataclasses import field, replace
from datetime import UTC, date, datetime, timedelta
from functools import lru_cache
from typing import Final

from admission.quota.usage import Usage, decode, rate_of
from apis.garden.v1beta1.budget import Period
from apis.garden.v1beta1.metric_names import count_names, is_fixed_name
from apis.meta.storage.record import Header
from apis.meta.types.times import month_around
from apis.meta.values import Object, valueclass

SECOND: Final = 1000
HOUR: Final = 3600 * SECOND
DAY: Final = 24 * HOUR

MAX_CLOCK_LAG: Final = 60 * SECOND
"""If a ledger's time is further ahead of a replica's clock, then some clock is or was wrong."""

MAX_IDLE_NAMES: Final = 128
"""How many names a sum keeps that are neither in use, nor fixed, nor named by a quota; see `count_names`."""

_FEW_NAMES: Final = MAX_IDLE_NAMES // 3
"""This many names are always within the bound, because even the longest name counts only three times."""

_EPOCH: Final = datetime(1970, 1, 1, tzinfo=UTC)
_LAST_SECOND: Final = 253_402_300_799 * SECOND
"""The end of the year 9999, after which RFC 3339 has no times."""

Spent = Mapping[str, int]
"""Canonical metric -> nanos times milliseconds. A missing metric is zero. `// HOUR` gives the nanos of a budget."""


def millis_of(moment: datetime) -> int:
    return (moment - _EPOCH) // timedelta(milliseconds=1)


def moment_of(millis: int) -> datetime:
    return _EPOCH + timedelta(milliseconds=millis)


def day_of(millis: int) -> date:
    return moment_of(millis).date()


@lru_cache(maxsize=64)
def _month_bounds(days_since_epoch: int) -> tuple[int, int]:
    """Returns the times at which a day's month and the next month start."""
    first, following = month_around(day_of(days_since_epoch * DAY))
    return (first - _EPOCH.date()).days * DAY, (following - _EPOCH.date()).days * DAY


@valueclass
class Corrected:
    """The signed sums of the Corrections that apply to the current month, and to the quota's whole life."""

    month: Spent = field(default_factory=dict)
    total: Spent = field(default_factory=dict)


@valueclass
class Spending:
    """The amounts that a ledger has spent on the quota with `uid`, from the time `since` until the time `at`.

    From `at` on it spends `rate`, which follows from its `used`. `month` is the sum of the month that contains `at`.
    Times are Unix milliseconds.
    """

    uid: str
    since: int
    at: int
    used: Usage = field(default_factory=dict)
    month: Spent = field(default_factory=dict)
    total: Spent = field(default_factory=dict)
    corrected: Corrected | None = None

    @property
    def rate(self) -> Usage:
        return rate_of(self.used)

    def advanced(self, now_millis: int) -> "Spending":
        """Returns the spending advanced to the time `now_millis`. It is unchanged if `now_millis` is not after `at`."""
        if now_millis <= self.at:
            return self
        rate = self.rate
        corrected = self.corrected
        month_start = _month_bounds(now_millis // DAY)[0]
        if month_start > self.at:
            month = accrued({}, rate, now_millis - month_start)
            corrected = None if corrected is None else Corrected({}, corrected.total)
        else:
            month = accrued(self.month, rate, now_millis - self.at)
        total = accrued(self.total, rate, now_millis - self.at)
        return Spending(self.uid, self.since, now_millis, self.used, month, total, corrected)

    def spent(self, period: Period) -> Spent:
        """Returns the amounts that count against a budget at the time `at`, including corrections."""
        net = self._net(period)
        if self.corrected is None:
            return net
        # A correction covers a whole day, of which this quota may have counted only a part.
        return {metric: amount for metric, amount in net.items() if amount > 0}

    def _net(self, period: Period) -> Spent:
        is_month = period is Period.MONTH
        sums = self.month if is_month else self.total
        if self.corrected is None:
            return sums
        return added(sums, self.corrected.month if is_month else self.corrected.total)

    def renews_at(self, period: Period) -> int | None:
        """Returns the start of the next period, or None if there is none."""
        return _month_bounds(self.at // DAY)[1] if period is Period.MONTH else None

    def reaches_at(self, period: Period, metric: str, amount: int) -> int | None:
        """Returns the first time at which `amount` of a metric is spent, at the current rate.

        That is `at` if it is spent already, and None if it does not happen in this period.
        """
        left = amount - self._net(period).get(metric, 0)
        rate = self.rate.get(metric, 0)
        if left <= 0:
            return self.at
        if not rate:
            return None
        reached = self.at - (-left // rate)
        return reached if reached < (self.renews_at(period) or _LAST_SECOND) else None

    def with_used(self, used: Usage) -> "Spending":
        """Returns the spending after a write at the time `at` has changed `used`."""
        return Spending(self.uid, self.since, self.at, used, self.month, self.total, self.corrected)

    def with_correction(self, day: date, amounts: Spent) -> "Spending":
        """Returns the spending after a correction of `day`. The month changes only if it contains that day."""
        corrected = self.corrected or Corrected()
        month = corrected.month
        if day.replace(day=1) == day_of(self.at).replace(day=1):
            month = added(month, amounts)
        return replace(self, corrected=Corrected(month, added(corrected.total, amounts)))

    def for_quota(self, uid: str) -> "Spending":
        """Returns the spending on the quota with `uid`. It is zero if the sums belong to an earlier quota of that name."""
        return self if uid == self.uid else Spending(uid, self.at, self.at, self.used)

    def trimmed(self, is_named: Callable[[str], bool]) -> "Spending":
        """Returns the spending with a bounded number of names in each sum; see `without_excess_names`."""
        if max(len(self.month), len(self.total)) <= _FEW_NAMES:
            return self
        rate = self.rate
        month = without_excess_names(self.month, rate, is_named)
        return replace(self, month=month, total=without_excess_names(self.total, rate, is_named))

    def encode(self) -> Object:
        """Returns the value of `Header.spending`. Amounts are text, because they exceed 64 bits.

        Names that have spent nothing yet are included, so that the record hardly grows by itself.
        """
        sums = _encode_sums(self.month, self.total, self.rate)
        stored: Object = {"uid": self.uid, "since": self.since, "at": self.at, "sums": sums}
        if self.corrected is not None and (self.corrected.month or self.corrected.total):
            stored["corrected"] = _encode_sums(self.corrected.month, self.corrected.total, {})
        return stored


def spending_of(header: Header) -> Spending | None:
    """Returns the spending of a stored ledger, or None if the record keeps none."""
    if (stored := header.spending) is None:
        return None
    month, total = _decode_sums(stored["sums"])
    corrected = Corrected(*_decode_sums(stored["corrected"])) if "corrected" in stored else None
    used = decode(header.charge)
    return Spending(stored["uid"], stored["since"], stored["at"], used, month, total, corrected)


def _encode_sums(month: Spent, total: Spent, rate: Usage) -> dict[str, str]:
    return {
        metric: f"{month.get(metric, 0)} {total.get(metric, 0)}"
        for metric in {**total, **month, **rate}
    }


def _decode_sums(stored: Mapping[str, str]) -> tuple[Spent, Spent]:
    month = {}
    total = {}
    for metric, text in stored.items():
        of_month, of_total = text.split()
        if of_month != "0":
            month[metric] = int(of_month)
        if of_total != "0":
            total[metric] = int(of_total)
    return month, total


def accrued(spent: Spent, rate: Usage, millis: int) -> Spent:
    """Returns the sums after `millis` more milliseconds at `rate`."""
    if not millis:
        return spent
    summed = dict(spent)
    for metric, nanos in rate.items():
        summed[metric] = summed.get(metric, 0) + nanos * millis
    return summed


def added(first: Spent, second: Spent) -> Spent:
    """Returns the sum of two sets of signed amounts, without the metrics that are zero."""
    sums = {metric: first.get(metric, 0) + second.get(metric, 0) for metric in {**first, **second}}
    return {metric: amount for metric, amount in sums.items() if amount}


def without_excess_names(spent: Spent, rate: Usage, is_named: Callable[[str], bool]) -> Spent:
    """Returns the sums with at most `MAX_IDLE_NAMES` idle names.

    Clients choose metric names freely, and could keep using new ones until etcd refuses the record. A name is idle
    unless it is in `rate`, is fixed, or `is_named`. The oldest idle names are kept, so a flood of new names erases
    nothing that was there before.
    """
    if len(spent) <= _FEW_NAMES or count_names(spent) <= MAX_IDLE_NAMES:
        return spent
    kept = {}
    remaining = MAX_IDLE_NAMES
    for metric, amount in spent.items():
        if metric in rate or is_fixed_name(metric) or is_named(metric):
            kept[metric] = amount
        elif remaining > 0:
            kept[metric] = amount
            remaining -= count_names((metric,))
    return kept
