"""Reads the rankings for `kubectl quota top`.

The command can rank namespaces, groups of objects such as workloads, or single objects. The server computes
the totals for namespaces and groups as part of the bill.

A user who may not read the whole bill gets a separate ranking for each of their top-level quotas. These
rankings aren't merged, because several quotas can cover the same objects.
"""

from collections import Counter
from dataclasses import dataclass, replace
from typing import Final, cast

from apis.garden.v1beta1.amounts import decimal_text
from apis.garden.v1beta1.bill import BY_NAMESPACE, LABEL_PREFIX
from apis.garden.v1beta1.wire.quota import RawAnyQuota, RawAppliedQuota
from apis.meta.types.quantity import NANOS
from apis.meta.values import Object
from quotaapi.console.bill_values import Bill, InUse
from quotaapi.console.bills import PRESENT, BillQuery, read_bill
from quotaapi.console.calls import if_allowed
from quotaapi.console.object_groups import ObjectGroup, read_groups
from quotaapi.console.plugin.overview import no_access, warn_of_unenforced
from quotaapi.console.plugin.ranking import (
    NAME,
    TOTAL,
    Consumer,
    Ranking,
    largest_first,
    sort_metric,
)
from quotaapi.console.plugin.scope import Choice, chosen_bills, chosen_quotas
from quotaapi.console.plugin.session import Session
from quotaapi.console.plugin.top_objects import read_objects
from quotaapi.console.plugin.view import note

OBJECT: Final = "object"
"""The value of `--by` that ranks single objects."""


@dataclass(frozen=True, slots=True)
class TopQuery:
    """The flags of `top`. `by` and `sort_by` are empty if they were not given."""

    by: str
    sort_by: str
    limit: int


async def read_rankings(
    session: Session, only: Choice, query: TopQuery
) -> tuple[list[Ranking], str]:
    """Returns the rankings that aren't empty, and the metric by which they are sorted. Raises KubeError."""
    bills = await _present_bills(session, only)
    await _warn_of_unenforced(session, only)
    in_use = {metric for bill in bills for row in bill.in_use for metric in row.charged}
    metric = sort_metric(query.sort_by, in_use)
    rankings = []
    for bill in bills:
        by = query.by or (OBJECT if bill.namespace else BY_NAMESPACE)
        if by == OBJECT:
            tables = await read_objects(session, bill, metric, query.limit)
        elif by == BY_NAMESPACE:
            tables = [of_namespaces(bill, metric, query.limit)]
        else:
            tables = [await _of_groups(session, bill, by, metric, query.limit)]
        for table in tables:
            title = table.title
            if len(bills) > 1:
                title = ": ".join(filter(None, (bill.subject, title)))
            rankings.append(replace(table, title=title, units=bill.units, currency=bill.currency))
    return [ranking for ranking in rankings if ranking.consumers], metric


async def _present_bills(session: Session, only: Choice) -> list[Bill]:
    """Returns the bills for the quotas that `only` selects. The bills contain just the current usage.

    If `only` isn't given, there is a bill for the session's namespace, and bills for the Quota objects in
    that namespace.
    """
    query = BillQuery(PRESENT)
    own = None
    if session.namespace and not only:
        own = await if_allowed(read_bill(session, replace(query, namespace=session.namespace)))
    bills = [*filter(None, [own]), *await chosen_bills(session, only, query)]
    if not bills and not only:
        raise no_access("the usage", session)
    for warning in dict.fromkeys(warning for bill in bills for warning in bill.warnings):
        note(f"Warning: {warning}")
    return [bill for bill in bills if any(row.charged for row in bill.in_use)]


async def _warn_of_unenforced(session: Session, only: Choice) -> None:
    quotas = cast("list[RawAnyQuota] | None", await if_allowed(chosen_quotas(session, only))) or []
    if session.namespace and not only:
        quotas += (
            cast("list[RawAppliedQuota] | None", await if_allowed(session.list("appliedquotas")))
            or ()
        )
    warn_of_unenforced(quotas)


def of_namespaces(bill: Bill, metric: str, limit: int) -> Ranking:
    """Ranks the namespaces in a bill by how much of a metric their running objects use.

    The first `limit` namespaces get a row each, and the rest are merged into one row.
    """
    rows = largest_first((_namespace(row) for row in bill.in_use if row.charged), metric)
    total = bill.in_use_total or InUse("", {}, {}, {})
    remainder = None
    if others := rows[limit:]:
        amounts = Counter[str]()
        for row in others:
            amounts.update(row.amounts)
        pending_count = sum(row.pending_count for row in others)
        remainder = Consumer(_others(len(others)), amounts, pending_count=pending_count)
    return Ranking(
        "namespace",
        rows[:limit],
        remainder=remainder,
        total=replace(_namespace(total), name=TOTAL),
        pending=total.pending,
        units=bill.units,
        currency=bill.currency,
    )


def _namespace(usage: InUse) -> Consumer:
    value = {"namespace": usage.name, "quotas": list(usage.quotas), **_amount_fields(usage)}
    return Consumer(usage.name, usage.running, value, usage.pending.get("pods", 0) // NANOS)


async def _of_groups(session: Session, bill: Bill, by: str, metric: str, limit: int) -> Ranking:
    found = await read_groups(session, bill, by, "" if metric == NAME else metric, limit)
    if (
        by.startswith(LABEL_PREFIX)
        and found.complete
        and not any(group.name for group in found.groups)
    ):
        key = by.removeprefix(LABEL_PREFIX)
        note(f"No object has the label {key}. A Meter only records the labels in its spec.labels.")
    others = found.remainder
    return Ranking(
        by.removeprefix(LABEL_PREFIX),
        [_group(group, group.name or "<none>", bill.quota) for group in found.groups],
        remainder=_group(others, _others(others.group_count)) if others else None,
        total=_group(found.total, TOTAL),
        pending=found.total.pending,
    )


def _group(group: ObjectGroup, name: str, quota: str = "") -> Consumer:
    value: Object = {
        **({"quota": quota} if quota else {}),
        "name": group.name,
        "count": group.count,
        "runningCount": group.running_count,
        "pendingCount": group.pending_count,
        **_amount_fields(group),
    }
    return Consumer(name, group.running, value, group.pending_count)


def _others(count: int) -> str:
    return f"({count} more)"


def _amount_fields(usage: InUse | ObjectGroup) -> Object:
    fields = {"charged": usage.charged, "running": usage.running, "pending": usage.pending}
    return {
        name: {metric: decimal_text(nanos) for metric, nanos in amounts.items()}
        for name, amounts in fields.items()
    }
