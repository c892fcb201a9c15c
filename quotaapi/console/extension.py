"""Says how long someone may keep a cluster, by the rules of `admission.shoots.lifetimes`."""

from collections.abc import Iterable
from contextlib import suppress
from dataclasses import dataclass
from datetime import UTC, date, datetime

from admission.shoots.budget_expiration import annotations_of, deadlines_of
from admission.shoots.lifetimes import end_of_life
from apis.garden.v1beta1.common import quota_of
from apis.garden.v1beta1.shoot import CREATION_TIME
from apis.meta.types.times import parse_rfc3339
from apis.meta.unstructured import text_at
from apis.meta.values import Object
from quotaapi.console.headroom import bindings_of


@dataclass(frozen=True, slots=True)
class Bound:
    """The latest expiration that a quota allows, except to those who may update the quota.

    It comes from a lifetime of `days`, or from a spent budget if `days` is 0.
    """

    quota: tuple[str, str]
    latest: datetime
    days: int = 0


def bounds_of(shoot: Object, applied: Iterable[Object]) -> list[Bound]:
    """Returns the bounds on a Shoot's expiration, the earliest first. `applied` are its project's AppliedQuotas."""
    annotations = annotations_of(shoot)
    began = parse_rfc3339(shoot["metadata"]["creationTimestamp"])
    with suppress(ValueError):
        began = min(began, parse_rfc3339(annotations.get(CREATION_TIME, "")))
    binding = text_at(shoot, "spec", "cloud", "secretBindingRef", "name")
    budgets = [Bound(quota, deadline) for quota, deadline in deadlines_of(annotations).items()]
    lifetimes = [
        Bound(quota_of(each), end_of_life(began, days).astimezone(UTC), days)
        for each in applied
        if binding in bindings_of(each) and (days := each["status"].get("clusterLifetimeDays"))
    ]
    return sorted([*budgets, *lifetimes], key=lambda bound: bound.latest)


def expiration_on(day: date, expires: datetime, bound: Bound | None) -> datetime:
    """Returns the expiration on a day: at the present time of day, or at the bound if that falls on the day."""
    if bound is not None and bound.latest.date() == day:
        return bound.latest
    return datetime.combine(day, expires.astimezone(UTC).timetz())
