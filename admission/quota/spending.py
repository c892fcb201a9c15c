"""Spending: what runs under a ledger, multiplied by time. Budgets limit it, and sponsors bill from it.

**Two amounts, one sum.** A limit must assume the worst case, and a bill must not. So an object is *charged*
one amount, and may *spend* another: a pod that waits for a node holds its CPUs and spends none. Only the
difference is stored, as further entries of the charge, whose names no metric can have (`usage.adjustments`):

    a Shoot, a plain claim, a running pod     cpu: 4
    a pod that waits                          cpu: 4, -cpu: 4
    a claim for 1Gi on a volume of 5Gi        storage: 1Gi, +storage: 4Gi

A ledger's `used` adds up these entries like all others. So whatever keeps `used` exact keeps the second amount
exact too, without knowing of it: batches, the moves of a binding's or a namespace's sum, resync. There are two
signs so that no sum is ever negative. Limits look up their metric and never see an adjustment, and a ledger
spends `cpu` less `-cpu` plus `+cpu`, its *rate*. Only code that lists a charge has to leave them out.
`admission.claims` says who decides what a claim spends.

**No timer.** `used` changes only when its ledger is written, so between two writes spending is a straight
line. The ledger stores a point on it: a time, and what was spent until then. Every write first advances
that point at the old rate, in its own transaction. Every reader advances a copy to its own time. So
spending is as exact as `used`, and a budget renews at the start of the month without any write.

**Integers only.** Times are Unix milliseconds, and amounts are nanos of a metric times milliseconds. Nothing
is rounded until it is shown. Days and months are those of UTC. Whole seconds would be too coarse: a client
could drop its charge for a moment around each full second, and spend nothing.

**Three sums** are kept for every metric, with or without a budget: of the day, of the month, and of the
quota's whole life. A budget only chooses which of the last two it is compared with. So a budget that is
added in mid-month finds the month's spending there, and a change of the period loses nothing. When a
day has ended, its sum goes to the history (`history.py`).

**A ledger's time never goes back.** A write takes the later of its replica's clock and the ledger's
time, so no time is counted twice. A project's ledger and its quota's total take the same time whenever
`used` changes (`balances.py`), so the total is exactly the sum of the projects. A replica whose clock is far
ahead looks like one that was down for long: the ledgers that it writes are charged until its time at their
present rate, and then stand still until that time has come.

**Spending belongs to a quota's uid and a namespace's name.** A QuotaUsage is deleted when nothing is used,
and must not outlive its namespace. Its spending then moves to a hidden record, from which the next
QuotaUsage takes it back (`spending_ledgers.py`). A new quota of the same name starts at zero.

**Names are bounded,** although spending outlives usage: see `Spending.trimmed`.
"""

from collections.abc import Callable, Mapping
from dataclasses import field, replace
from datetime import UTC, date, datetime, timedelta
from functools import lru_cache
from typing import Any, Final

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
"""How many names a sum keeps that are neither in use, nor fixed, nor named by the quota; see `count_names`."""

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
class Span:
    """Consecutive days, from `first` to `last` inclusive, on each of which `daily` was spent."""

    first: date
    last: date
    daily: Spent

    def encode(self) -> Object:
        amounts = {metric: str(amount) for metric, amount in self.daily.items()}
        return {"first": self.first.isoformat(), "last": self.last.isoformat(), "daily": amounts}

    @classmethod
    def decode(cls, stored: Mapping[str, Any]) -> "Span":
        daily = {metric: int(amount) for metric, amount in stored["daily"].items()}
        return cls(date.fromisoformat(stored["first"]), date.fromisoformat(stored["last"]), daily)


@valueclass
class Spending:
    """What a ledger has spent from the time `since` until the time `at`, on the quota with `uid`.

    From `at` on it spends `rate`, which follows from its `used`. `day` and `month` are the sums of the day and the
    month that contain `at`. `ended` has the earlier days that the history does not have yet, in order.
    Times are Unix milliseconds.
    """

    uid: str
    since: int
    at: int
    used: Usage = field(default_factory=dict)
    day: Spent = field(default_factory=dict)
    month: Spent = field(default_factory=dict)
    total: Spent = field(default_factory=dict)
    ended: tuple[Span, ...] = ()

    @property
    def rate(self) -> Usage:
        return rate_of(self.used)

    def advanced(self, now_millis: int) -> "Spending":
        """Returns the spending advanced to the time `now_millis`. It is unchanged if `now_millis` is not after `at`."""
        if now_millis <= self.at:
            return self
        at, rate = self.at, self.rate
        day, month, ended = self.day, self.month, self.ended
        day_from = month_from = at
        if now_millis // DAY != at // DAY:
            day, day_from, ended = (
                {},
                now_millis - now_millis % DAY,
                ended + self._days_before(now_millis),
            )
            if (month_start := _month_bounds(now_millis // DAY)[0]) > at:
                month, month_from = {}, month_start
        day, month = (
            _plus(day, rate, now_millis - day_from),
            _plus(month, rate, now_millis - month_from),
        )
        total = _plus(self.total, rate, now_millis - at)
        return Spending(self.uid, self.since, now_millis, self.used, day, month, total, ended)

    def _days_before(self, now_millis: int) -> tuple[Span, ...]:
        """Returns the day of `at`, completed, and the days without a write until the day of `now_millis`."""
        own, midnight = day_of(self.at), self.at - self.at % DAY + DAY
        spans = [Span(own, own, _plus(self.day, self.rate, midnight - self.at))]
        if now_millis - midnight >= DAY:
            spans.append(
                Span(day_of(midnight), day_of(now_millis - DAY), _plus({}, self.rate, DAY))
            )
        return tuple(span for span in spans if span.daily)

    def spent(self, period: Period) -> Spent:
        """Returns what counts against a budget at the time `at`."""
        return self.month if period is Period.MONTH else self.total

    def renews_at(self, period: Period) -> int | None:
        """Returns the start of the next period, or None if there is none."""
        return _month_bounds(self.at // DAY)[1] if period is Period.MONTH else None

    def reaches_at(self, period: Period, metric: str, amount: int) -> int | None:
        """Returns the first time at which `amount` of a metric is spent, at the present rate.

        That is `at` if it is spent already, and None if it does not happen in this period.
        """
        left, rate = amount - self.spent(period).get(metric, 0), self.rate.get(metric, 0)
        if left <= 0:
            return self.at
        if not rate:
            return None
        reached = self.at - (-left // rate)
        return reached if reached < (self.renews_at(period) or _LAST_SECOND) else None

    def with_used(self, used: Usage) -> "Spending":
        """Returns the spending after a write at the time `at` has changed `used`."""
        return Spending(
            self.uid, self.since, self.at, used, self.day, self.month, self.total, self.ended
        )

    def without_days(self) -> "Spending":
        return Spending(self.uid, self.since, self.at, self.used, {}, self.month, self.total)

    def for_quota(self, uid: str) -> "Spending":
        """Returns the spending on the quota with `uid`. What an earlier quota of that name spent stays only in the daily sums."""
        if uid == self.uid:
            return self
        return replace(self, uid=uid, since=self.at, month={}, total={})

    def trimmed(self, is_named: Callable[[str], bool]) -> "Spending":
        """Returns the spending with at most `MAX_IDLE_NAMES` idle names in each sum.

        Clients choose names freely, and could use ever new ones until etcd refuses the record. A name is
        idle unless it is in use, fixed, or named by the quota. The oldest stay, so that a flood of new names
        erases nothing that was there before.
        """
        if count_names({*self.day, *self.month, *self.total}) <= MAX_IDLE_NAMES:
            return self

        rate = self.rate

        def trim(spent: Spent) -> Spent:
            kept, room = {}, MAX_IDLE_NAMES
            for metric, amount in spent.items():
                if metric in rate or is_named(metric) or is_fixed_name(metric):
                    kept[metric] = amount
                elif room > 0:
                    kept[metric] = amount
                    room -= count_names((metric,))
            return kept

        return replace(self, day=trim(self.day), month=trim(self.month), total=trim(self.total))

    def encode(self) -> Object:
        """Returns the value of `Header.spending`. Amounts are text, since they exceed 64 bits.

        Names that have spent nothing yet are included, so that the record hardly grows by itself.
        """
        day, month, total = self.day, self.month, self.total
        sums = {
            metric: f"{day.get(metric, 0)} {month.get(metric, 0)} {total.get(metric, 0)}"
            for metric in {**total, **month, **day, **self.rate}
        }
        stored: Object = {"uid": self.uid, "since": self.since, "at": self.at, "sums": sums}
        if self.ended:
            stored["ended"] = [span.encode() for span in self.ended]
        return stored


def spending_of(header: Header) -> Spending | None:
    """Returns the spending of a stored ledger, or None if the record has none, as a `project` quota."""
    if (stored := header.spending) is None:
        return None
    day, month, total = {}, {}, {}
    for metric, text in stored["sums"].items():
        of_day, of_month, of_total = text.split()
        if of_day != "0":
            day[metric] = int(of_day)
        if of_month != "0":
            month[metric] = int(of_month)
        if of_total != "0":
            total[metric] = int(of_total)
    ended, used = tuple(map(Span.decode, stored.get("ended", ()))), decode(header.charge)
    return Spending(stored["uid"], stored["since"], stored["at"], used, day, month, total, ended)


def _plus(spent: Spent, rate: Usage, millis: int) -> Spent:
    """Returns the sums after `millis` more milliseconds at `rate`."""
    if not millis:
        return spent
    summed = dict(spent)
    for metric, nanos in rate.items():
        summed[metric] = summed.get(metric, 0) + nanos * millis
    return summed
