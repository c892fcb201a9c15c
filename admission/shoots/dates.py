"""A typed view of a shoot's dates, with the rules by which lifetimes and spent budgets move them.

Its quotas can set a *lifetime*, which is the number of days that a cluster may exist. A shoot may live until the end of
the shortest lifetime that its quotas have now, or until the date that a client chose if that is earlier. An expiration
before that limit moves to it (`relaxed`). A later one may be a sponsor's extension, so it is only brought forward when
a lifetime is added or shortened (`shortened`).

A shoot expires early if a budget with `whenSpent: Expire` is spent. The time at which the shoot will be deleted is
always stored in the ordinary expiration annotation. So the code that displays and announces expirations, and deletes
expired shoots, handles an early expiration like any other.

Two more annotations, which only the server writes, record where that time came from. One lists the *deadline*
that each spent budget has set. The other saves the *regular expiration*, which is the expiration that the
shoot had before any deadline. The regular expiration is restored when no deadline remains.
"""

from collections.abc import Iterable, Mapping, Sequence
from contextlib import suppress
from datetime import UTC, datetime, timedelta
from typing import Final, Self

from admission.quota.model.views import QuotaLifetime, QuotaView
from apis.garden.v1beta1.common.quota_ref import QuotaRef
from apis.garden.v1beta1.gardener.shoot import (
    CHOSEN_EXPIRATION,
    CREATION_TIME,
    EXPIRATION,
    REGULAR_EXPIRATION,
    SPENT_BUDGETS,
)
from apis.garden.v1beta1.quotas.period import Period
from apis.meta.types.times import format_rfc3339, parse_rfc3339, time_or_none
from apis.meta.unstructured import is_terminating
from apis.meta.values import Object, valueclass

Annotations = Mapping[str, str]

Deadlines = Mapping[QuotaRef, datetime]
"""The times at which a shoot must be deleted because of spent budgets, for each quota."""

LATEST: Final = datetime(9999, 12, 31, 23, 59, 59, tzinfo=UTC)
"""The last second that RFC 3339 can express."""


@valueclass
class ShootDates:
    """A shoot's dates. One that is missing or invalid is None. Methods that move a date return a copy.

    Dates are parsed on demand. They keep the client's spelling, so that its manifest still matches.
    """

    annotations: Annotations
    creation_timestamp: str = ""
    is_terminating: bool = False

    @classmethod
    def of(cls, shoot: Object) -> Self:
        return cls(annotations_of(shoot), shoot["metadata"].get("creationTimestamp", ""), is_terminating(shoot))

    @property
    def began(self) -> datetime:
        """The start of a stored shoot's lifetime."""
        return self.start(parse_rfc3339(self.creation_timestamp))

    def start(self, created: datetime) -> datetime:
        """Returns the start of the lifetime. An annotation can put it before `created`, so a copy keeps its age."""
        return min(created, time_or_none(self.annotations.get(CREATION_TIME)) or created)

    @property
    def expires(self) -> datetime | None:
        return time_or_none(self.annotations.get(EXPIRATION))

    @property
    def due(self) -> datetime | None:
        """The time at which the server has to delete the shoot, unless that has begun."""
        return None if self.is_terminating else self.expires

    @property
    def regular(self) -> datetime | None:
        """The expiration that the shoot would have if no budget were spent."""
        return time_or_none(self.regular_text)

    @property
    def regular_text(self) -> str | None:
        return self.annotations.get(REGULAR_EXPIRATION if self.has_deadlines else EXPIRATION)

    @property
    def is_chosen(self) -> bool:
        """Whether the shoot expires on a date that a user chose, and not on an earlier one."""
        expires = self.annotations.get(EXPIRATION)
        return expires is not None and expires == self.annotations.get(CHOSEN_EXPIRATION)

    @property
    def has_deadlines(self) -> bool:
        return SPENT_BUDGETS in self.annotations

    @property
    def deadlines(self) -> Deadlines:
        """The deadlines that spent budgets have set. They are the valid entries of `namespace/name=time,…`."""
        if not self.has_deadlines:
            return {}
        found = {}
        for entry in self.annotations[SPENT_BUDGETS].split(","):
            quota, _, time = entry.partition("=")
            with suppress(ValueError):
                namespace, name = quota.split("/")
                found[QuotaRef(namespace, name)] = parse_rfc3339(time)
        return found

    @property
    def expiring_quota(self) -> QuotaRef | None:
        """The quota whose spent budget has set the expiration, or None if that is the regular one."""
        if self.regular_text == self.annotations.get(EXPIRATION):
            return None
        deadlines = self.deadlines
        return min(deadlines, key=deadlines.__getitem__, default=None)

    def lasting_deadlines(self, spent: Iterable[QuotaView], now: datetime) -> Deadlines:
        """Returns the deadlines that will really delete the shoot, unless something else changes.

        `spent` are the quotas that apply to the shoot, and whose budget is spent for a metric that it is charged for.
        """
        stored = self.deadlines
        return {quota.ref: at for quota in spent if (at := stored.get(quota.ref)) and not is_lifted(at, quota, now)}

    def expiring(self, regular: str | None, deadlines: Deadlines) -> Self:
        """Sets the regular expiration and the deadlines. The shoot expires at the earliest of them all."""
        own = (EXPIRATION, REGULAR_EXPIRATION, SPENT_BUDGETS)
        changed = {name: value for name, value in self.annotations.items() if name not in own}
        if deadlines:
            first = min(deadlines.values())
            entries = (f"{quota}={format_rfc3339(at)}" for quota, at in sorted(deadlines.items()))
            changed |= {SPENT_BUDGETS: ",".join(entries), EXPIRATION: format_rfc3339(first)}
            if regular is not None:
                changed[REGULAR_EXPIRATION] = regular
                if (time := time_or_none(regular)) and time <= first:
                    changed[EXPIRATION] = regular
        elif regular is not None:
            changed[EXPIRATION] = regular
        return type(self)(changed, self.creation_timestamp, self.is_terminating)

    def relaxed(self, lifetimes: Sequence[QuotaLifetime] | None) -> Self:
        """Postpones the regular expiration as far as the lifetimes and the chosen date allow, or removes it.

        If `lifetimes` is None, they are unknown, and nothing changes.
        """
        if lifetimes is None or self.is_terminating or (regular := self.regular) is None:
            return self
        ends = (end_of_life(self.began, lifetime.days) for lifetime in lifetimes)
        limits = {end: format_rfc3339(end) for end in ends}
        if chosen := time_or_none(self.annotations.get(CHOSEN_EXPIRATION)):
            limits[chosen] = self.annotations[CHOSEN_EXPIRATION]
        if any(limit <= regular for limit in limits):
            return self
        return self.expiring(limits[min(limits)] if limits else None, self.deadlines)

    def shortened(self, lifetimes: Sequence[QuotaLifetime], not_before: datetime) -> Self:
        """Brings the regular expiration forward to the end of the shortest lifetime, but not before `not_before`.

        Returns the same object if the shoot already expires early enough, or is being deleted.
        """
        if not lifetimes or self.is_terminating:
            return self
        days = min(lifetime.days for lifetime in lifetimes)
        latest = max(end_of_life(self.began, days), not_before.replace(microsecond=0))
        if (regular := self.regular) is not None and regular <= latest:
            return self
        return self.expiring(format_rfc3339(latest), self.deadlines)

    def predicted(
        self,
        lifetimes: Sequence[QuotaLifetime],
        shortened: Sequence[QuotaLifetime],
        not_before: datetime,
        *,
        may_postpone: bool,
    ) -> datetime | None:
        """Returns the regular expiration once the controllers have applied the shoot's new `lifetimes`.

        `shortened` are those of them that are new to the shoot, or shorter than before. `may_postpone` is false
        while the shoot's binding is being deleted.
        """
        applied = lifetimes if shortened and self.regular is None else shortened
        earlier = self.shortened(applied, not_before)
        return (self.relaxed(lifetimes) if may_postpone and earlier is self else earlier).regular


def annotations_of(shoot: Object) -> Annotations:
    return shoot["metadata"].get("annotations") or {}


def end_of_life(began: datetime, days: int) -> datetime:
    """Returns the time at which a lifetime of `days` ends, if it started at `began`.

    The result is in whole seconds, and capped at the year 9999.
    """
    try:
        return began.astimezone(UTC) + timedelta(days, 0, -began.microsecond)
    except OverflowError:
        return LATEST


def renews_before(period: Period, spent_at: datetime, deadline: datetime) -> bool:
    """Returns whether a budget that is spent at `spent_at` renews in time to cancel `deadline`."""
    renewal = period.renewal(spent_at)
    return renewal is not None and renewal <= deadline


def is_lifted(deadline: datetime, quota: QuotaView | None, now: datetime) -> bool:
    """Returns whether a quota's budget, which is spent `now`, renews before its `deadline` deletes a shoot."""
    return quota is not None and quota.budget is not None and renews_before(quota.budget.period, now, deadline)
