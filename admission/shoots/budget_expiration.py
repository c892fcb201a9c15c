"""Reads and writes the annotations that make a shoot expire early.

A shoot expires early if a budget with `whenSpent: Expire` is spent.

The time at which the shoot will be deleted is always stored in the ordinary expiration annotation. So the
code that displays and announces expirations, and deletes expired shoots, handles an early expiration
like any other.

Two more annotations, which only the server writes, record where that time came from. One lists the *deadline*
that each spent budget has set. The other saves the *regular expiration*, which is the expiration that the
shoot had before any deadline. The regular expiration is restored when no deadline remains.
"""

from collections.abc import Iterable, Mapping
from contextlib import suppress
from datetime import datetime

from admission.quota.model.views import QuotaView
from apis.garden.v1beta1.common.quota_ref import QuotaRef
from apis.garden.v1beta1.gardener.shoot import EXPIRATION, REGULAR_EXPIRATION, SPENT_BUDGETS
from apis.garden.v1beta1.quotas.period import Period
from apis.meta.types.times import format_rfc3339, parse_rfc3339
from apis.meta.values import Object

Annotations = Mapping[str, str]

Deadlines = Mapping[QuotaRef, datetime]
"""The times at which a shoot must be deleted because of spent budgets, for each quota."""


def annotations_of(shoot: Object) -> Annotations:
    return shoot["metadata"].get("annotations") or {}


def deadlines_of(annotations: Annotations) -> Deadlines:
    """Parses a shoot's budget deadlines from its annotation.

    The annotation has the form `namespace/name=time,…`. Invalid entries are skipped.
    """
    found = {}
    for entry in annotations.get(SPENT_BUDGETS, "").split(","):
        quota, _, time = entry.partition("=")
        with suppress(ValueError):
            namespace, name = quota.split("/")
            found[QuotaRef(namespace, name)] = parse_rfc3339(time)
    return found


def renews_before(period: Period, spent_at: datetime, deadline: datetime) -> bool:
    """Returns whether a budget that is spent at `spent_at` renews in time to cancel `deadline`."""
    renewal = period.renewal(spent_at)
    return renewal is not None and renewal <= deadline


def lasting_deadlines(annotations: Annotations, spent: Iterable[QuotaView], now: datetime) -> Deadlines:
    """Returns those of a shoot's deadlines that will really delete it, unless something else changes.

    `spent` are the quotas that apply to the shoot, and whose budget is spent for a metric that it is charged for.
    """
    stored = deadlines_of(annotations)
    return {
        quota.ref: stored[quota.ref]
        for quota in spent
        if quota.ref in stored and quota.budget and not renews_before(quota.budget.period, now, stored[quota.ref])
    }


def regular_expiration(annotations: Annotations) -> str | None:
    """Returns the expiration that a shoot would have if no budget were spent, or None if it has none."""
    return annotations.get(REGULAR_EXPIRATION if SPENT_BUDGETS in annotations else EXPIRATION)


def with_expiration(annotations: Annotations, regular: str | None, deadlines: Deadlines) -> dict[str, str]:
    """Returns a copy of a shoot's annotations with its expiration set.

    `regular` is the expiration that applies if no budget is spent, and `deadlines` are the times that spent
    budgets have set. The shoot expires at the earliest of them all.
    """
    own = (EXPIRATION, REGULAR_EXPIRATION, SPENT_BUDGETS)
    changed = {name: value for name, value in annotations.items() if name not in own}
    if not deadlines:
        return changed if regular is None else changed | {EXPIRATION: regular}
    entries = (f"{quota}={format_rfc3339(at)}" for quota, at in sorted(deadlines.items()))
    first = min(deadlines.values())
    changed |= {SPENT_BUDGETS: ",".join(entries), EXPIRATION: format_rfc3339(first)}
    if regular is not None:
        changed[REGULAR_EXPIRATION] = regular
        with suppress(ValueError):
            if parse_rfc3339(regular) <= first:
                changed[EXPIRATION] = regular
    return changed


def expiring_quota(annotations: Annotations) -> QuotaRef | None:
    """Returns the quota whose spent budget has set a shoot's expiration, or None if that is its regular one."""
    if regular_expiration(annotations) == annotations.get(EXPIRATION):
        return None
    deadlines = deadlines_of(annotations)
    return min(deadlines, key=deadlines.__getitem__, default=None)
