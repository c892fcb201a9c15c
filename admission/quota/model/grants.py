"""Grants, which raise a quota's limits and budget beyond the values in its spec.

A grant takes effect once it is copied into the record whose usage is checked against the limits. For
`scope: project`, that is the namespace's QuotaUsage. For `scope: shared`, it is the Quota itself. Admission has to read
that record for every charge anyway. As a result, an approval and the new limit are stored in one transaction, and
admitting an object never requires reading a QuotaRequest.
"""

from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import Final

from admission.quota.model.usage import QuotaLimit
from admission.quota.model.views import QuotaBudget, QuotaLifetime
from apis.garden.v1beta1.common.metric_names import canonical_metric, format_of
from apis.garden.v1beta1.quotas.budget import budget_metrics
from apis.garden.v1beta1.quotas.quotarequest import is_granted
from apis.meta.storage.record import Grant, Grants
from apis.meta.types.quantity import nano_hours_of, nanos_of, text_of
from apis.meta.types.units import ZERO, NanoHours, Nanos
from apis.meta.values import Object

MAX_GRANTS: Final = 100
"""The maximum number of grants in one ledger. They are all rewritten whenever the ledger is charged."""

MAX_CHILD_GRANT_BYTES: Final = 2 * 1024
"""The maximum size of the grants in one ledger of a child quota, as JSON. A grant for one metric has about 90 bytes."""


def grant_of(request: Object | None) -> Grant | None:
    """Returns the amounts that a stored QuotaRequest grants, or None if it grants nothing.

    A grant ends when its QuotaRequest is deleted, even if finalizers keep the object around.
    """
    if request is None or not is_granted(request):
        return None
    status = request["status"]
    granted = status.get("granted") or {}
    budget = _canonical(budget_metrics(granted))
    return {
        "metrics": _canonical(granted.get("metrics") or {}),
        "days": granted.get("additionalLifetimeDays", 0),
        **({"budget": budget} if budget else {}),
    }


def _canonical(amounts: Mapping[str, str]) -> dict[str, str]:
    return {
        canonical: text_of(nanos_of(quantity), format_of(canonical))
        for name, quantity in sorted(amounts.items())
        if (canonical := canonical_metric(name)) is not None
    }


def granted_limits(limits: tuple[QuotaLimit[Nanos], ...], grants: Grants | None) -> tuple[QuotaLimit[Nanos], ...]:
    """Returns a quota's limits with the granted amounts added."""
    if not grants:
        return limits
    return tuple(replace(limit, nanos=limit.nanos + _sum(grants, limit.metric)) for limit in limits)


def granted_budget(budget: QuotaBudget | None, grants: Grants | None) -> QuotaBudget | None:
    """Returns a quota's budget with the granted amounts added, or None if it has no budget."""
    if budget is None or not grants:
        return budget
    limits = (replace(limit, nanos=limit.nanos + _budget_sum(grants, limit.metric)) for limit in budget.limits)
    return replace(budget, limits=tuple(limits))


def granted_hard(hard: Mapping[str, str], limits: Sequence[QuotaLimit[Nanos]], grants: Grants | None) -> dict[str, str]:
    """Returns the value of `status.hard`, which shows a quota's limits with the granted amounts added.

    `hard` contains the limits as written in the spec. A limit that has no grants keeps that exact text.
    """
    if not grants:
        return dict(hard)
    return {
        limit.shown: text_of(limit.nanos, limit.format) if _sum(grants, limit.metric) else hard[limit.shown]
        for limit in limits
    }


def granted_days(grants: Grants | None) -> int:
    """Returns the number of days that the grants add to the quota's `clusterLifetimeDays`."""
    return sum(grant["days"] for grant in grants.values()) if grants else 0


def _sum(grants: Grants, metric: str) -> Nanos:
    amounts = (grant.get("metrics", {}).get(metric, "0") for grant in grants.values())
    return sum(map(nanos_of, amounts), ZERO)


def _budget_sum(grants: Grants, metric: str) -> NanoHours:
    amounts = (grant.get("budget", {}).get(metric, "0") for grant in grants.values())
    return sum(map(nano_hours_of, amounts), ZERO)


def granted_lifetime(lifetime: QuotaLifetime | None, grants: Grants) -> QuotaLifetime | None:
    days = granted_days(grants)
    return replace(lifetime, days=lifetime.days + days) if lifetime and days else lifetime
