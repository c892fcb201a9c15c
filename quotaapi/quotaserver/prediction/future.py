"""Predicts when budgets run out, and when those with `whenSpent: Expire` will delete Shoots.

Budgets and Shoots depend on each other. A budget lasts longer once a Shoot has ended, and a Shoot ends sooner once any
of its budgets is spent. So `predict` goes through the future in the order of time, as the controllers will. Each event
is either the end of a Shoot, or a moment at which a budget may be spent.

Times that are integers are in Unix milliseconds.
"""

from collections.abc import Collection, Iterable, Sequence
from dataclasses import dataclass, field
from datetime import MAXYEAR, UTC, datetime, timedelta
from heapq import heappop, heappush
from itertools import count
from typing import Final, NamedTuple

from admission.quota.model.spending import millis_of, moment_of
from admission.quota.model.usage import Usage
from admission.shoots.dates import renews_before
from apis.garden.v1beta1.common.quota_ref import QuotaRef
from apis.garden.v1beta1.quotas.budget_use import RunsOut
from apis.garden.v1beta1.quotas.period import Period
from apis.garden.v1beta1.reports.usagereport import EndReason
from apis.meta.types.units import ZERO, NanoMillis, Nanos, spent_during
from quotaapi.apiserver.pacing import pause

MAX_RENEWALS: Final = 31
"""How many renewals of a budget the prediction follows. Even for a daily budget, that covers a month's forecast."""

_NEVER: Final = millis_of(datetime(MAXYEAR - 1, 1, 1, tzinfo=UTC))


class End(NamedTuple):
    """When an object will be deleted, and why. `quota` is set if its budget is the reason."""

    time: datetime
    reason: EndReason
    quota: QuotaRef | None = None


class Deletion(NamedTuple):
    """The end of a Shoot, with the binding that says who hears of it."""

    end: End
    binding_key: str


class Deadline(NamedTuple):
    """The deadline that a quota's budget will set for the Shoots that are charged for `metric`."""

    time: datetime
    quota: QuotaRef
    metric: str
    is_after_renewal: bool


@dataclass(slots=True, eq=False)
class RunningShoot:
    """A Shoot that spends `rate` per hour until its `end`, together with the metered objects in it.

    `charged` has the metrics of the Shoot's own charge. `stored_deadlines` has the quotas whose budgets have already
    set a deadline. A terminating Shoot is taken to be gone.
    """

    key: str
    binding_key: str
    end: End | None
    is_terminating: bool
    rate: Usage
    charged: Collection[str]
    stored_deadlines: Collection[QuotaRef]

    def gone_at(self, now: datetime) -> int | None:
        """Returns when the Shoot stops spending, or None if it never does."""
        if self.is_terminating:
            return millis_of(now)
        return millis_of(self.end.time) if self.end else None

    def shorten(self, deadline: Deadline) -> bool:
        """Ends the Shoot at a deadline, if that applies to it and comes before its end. Returns whether it does."""
        if (self.end and self.end.time <= deadline.time) or not self._is_subject_to(deadline):
            return False
        self.end = End(deadline.time, EndReason.BUDGET_RUNNING_OUT, deadline.quota)
        return True

    def prefer(self, deadlines: Iterable[Deadline]) -> None:
        """Attributes a predicted end to the first of the `deadlines` that gives the same time, if there is one."""
        if (end := self.end) and end.reason is EndReason.BUDGET_RUNNING_OUT:
            tied = (other.quota for other in deadlines if other.time == end.time and self._is_subject_to(other))
            self.end = end._replace(quota=next(tied, end.quota))

    def _is_subject_to(self, deadline: Deadline) -> bool:
        if self.is_terminating or deadline.metric not in self.charged:
            return False
        # Until a budget renews, its stored deadline counts, which the quota's owner may have postponed.
        return deadline.is_after_renewal or deadline.quota not in self.stored_deadlines


@dataclass(slots=True, eq=False)
class RunningBudget:
    """One metric of one ledger's budget, of which `spent` had been spent at the time `at`.

    `grants` has each further amount, with the time at which it ends. `predict` fills in `runs_out`, if that
    happens before the budget renews, and the `deadlines` of a budget that `deletes` Shoots.
    """

    quota: QuotaRef
    metric: str
    period: Period
    amount: NanoMillis
    grants: Sequence[tuple[NanoMillis, int | None]]
    at: int
    spent: NanoMillis
    rate: Nanos
    deletes: bool
    runs_out: datetime | None = None
    deadlines: list[Deadline] = field(default_factory=list)
    _renewals: int = 0
    _renews_at: int = field(init=False)

    def __post_init__(self) -> None:
        self._renews_at = self._next_renewal()

    @property
    def may_run_out(self) -> bool:
        """Whether it is still open when the budget runs out in its current period."""
        return self.runs_out is None and self._renewals == 0

    def slow_down(self, at: int, by: Usage) -> None:
        """Takes the hourly spending of a Shoot that ends from the rate."""
        self._advance(at)
        # The Shoots aren't read at the same moment as the ledger, so a new one may not be part of the rate.
        self.rate = max(self.rate - by.get(self.metric, ZERO), ZERO)

    def check(self, at: int, grace: timedelta) -> tuple[Deadline | None, int]:
        """Moves on to a time. Returns the deadline that the budget then sets, if any, and when to check again."""
        self._advance(at)
        if self.at >= self._renews_at:
            self._renewals += 1
            self._renews_at = self._next_renewal()
            self.spent = ZERO
        renews_at = self._renews_at if self._renewals < MAX_RENEWALS and self._may_delete_later(grace) else _NEVER
        grants = [(amount, ends) for amount, ends in self.grants if ends is None or ends > self.at]
        left = sum((amount for amount, _ in grants), self.amount) - self.spent
        if left <= 0:
            if self.may_run_out:
                self.runs_out = moment_of(self.at)
            return self._set_deadline(grace) if self.deletes else None, renews_at
        runs_out = self.at - (-left // self.rate) if self.rate else _NEVER
        again = min((runs_out, *(ends for _, ends in grants if ends is not None)))
        return None, again if again < self._renews_at else renews_at

    def _may_delete_later(self, grace: timedelta) -> bool:
        """Reports whether a later period may set a deadline. The rate never rises, and grants only add to a budget."""
        if not self.deletes or (days := self.period.fewest_days) is None:
            return False
        # No period varies more than a month does, and deadlines are rounded down to seconds.
        millis = (timedelta(days * 31 // 28, seconds=1) - grace) // timedelta(milliseconds=1)
        return millis > 0 and spent_during(self.rate, millis) >= self.amount

    def _advance(self, at: int) -> None:
        if at > self.at:
            self.spent += spent_during(self.rate, at - self.at)
            self.at = at

    def _next_renewal(self) -> int:
        renewal = self.period.renewal(moment_of(self.at))
        return millis_of(renewal) if renewal else _NEVER

    def _set_deadline(self, grace: timedelta) -> Deadline | None:
        spent_at = moment_of(self.at)
        if self.at + grace // timedelta(milliseconds=1) >= _NEVER:
            return None
        time = (spent_at + grace).replace(microsecond=0)
        if renews_before(self.period, spent_at, time):
            return None
        self.deadlines.append(Deadline(time, self.quota, self.metric, self._renewals > 0))
        return self.deadlines[-1]


def runs_out_of(budgets: Iterable[RunningBudget]) -> RunsOut:
    """Returns when each metric of a ledger's budget runs out, after `predict`."""
    return {budget.metric: budget.runs_out for budget in budgets}


def first_event(shoots: Iterable[RunningShoot], runs_out: Iterable[RunsOut], now: datetime) -> int:
    """Returns when the first Shoot is gone or the first budget runs out. Until then, time changes no prediction."""
    gone = (shoot.gone_at(now) for shoot in shoots)
    spent = (millis_of(time) for of_ledger in runs_out for time in of_ledger.values() if time)
    return min((*filter(None, gone), *spent), default=_NEVER)


async def predict(
    shoots: Iterable[tuple[RunningShoot, Sequence[RunningBudget]]], now: datetime, grace: timedelta
) -> None:
    """Brings the `end` of each Shoot forward to the first deadline that one of its budgets will set.

    A budget must come with all of its Shoots. Whatever else spends it is assumed to keep running.
    """
    future = _Future(now, grace)
    for shoot, budgets in shoots:
        future.add(shoot, budgets)
        await pause()
    await future.run()


class _Future:
    """The Shoots that are still running, their budgets, and the events that are yet to come."""

    def __init__(self, now: datetime, grace: timedelta) -> None:
        self._now = now
        self._grace = grace
        self._budgets: dict[RunningShoot, Sequence[RunningBudget]] = {}
        self._shoots: dict[RunningBudget, set[RunningShoot]] = {}
        self._events: list[tuple[int, int, RunningShoot | RunningBudget]] = []
        self._order = count()

    def add(self, shoot: RunningShoot, budgets: Sequence[RunningBudget]) -> None:
        self._budgets[shoot] = budgets
        self._schedule(shoot.gone_at(self._now), shoot)
        for budget in budgets:
            if budget not in self._shoots:
                self._schedule(budget.at, budget)
            self._shoots.setdefault(budget, set()).add(shoot)

    async def run(self) -> None:
        while self._events:
            at, _, subject = heappop(self._events)
            if isinstance(subject, RunningShoot):
                self._end(subject, at)
            elif subject.may_run_out or any(subject.metric in shoot.charged for shoot in self._shoots[subject]):
                await self._check(subject, at)
            await pause()

    def _end(self, shoot: RunningShoot, at: int) -> None:
        # A Shoot whose end has been brought forward comes again at its former end.
        for budget in self._budgets.pop(shoot, ()):
            budget.slow_down(at, shoot.rate)
            self._shoots[budget].remove(shoot)

    async def _check(self, budget: RunningBudget, at: int) -> None:
        deadline, again = budget.check(at, self._grace)
        self._schedule(again, budget)
        if deadline:
            for shoot in self._shoots[budget]:
                if shoot.shorten(deadline):
                    self._schedule(shoot.gone_at(self._now), shoot)
                await pause()

    def _schedule(self, at: int | None, subject: RunningShoot | RunningBudget) -> None:
        if at is not None and at < _NEVER:
            heappush(self._events, (at, next(self._order), subject))
