"""Reads the rankings for `kubectl quota top`.

The command can rank namespaces, groups of objects such as workloads, or single objects. The server sorts the
rows and adds them up.

A user who may not read the cluster's usage gets a separate ranking for each of their top-level quotas. These
rankings aren't merged, because several quotas can cover the same objects.
"""

from dataclasses import dataclass, replace
from typing import cast

from apis.garden.v1beta1.common.metric_nouns import metric_noun
from apis.garden.v1beta1.reports.groupings import BY_NAMESPACE, BY_OBJECT, BY_QUOTA, OBJECT_LABEL_PREFIX
from apis.garden.v1beta1.wire.quota import RawAnyQuota
from apis.meta.types.quantity import NANOS
from quotaapi.console.client.calls import if_allowed
from quotaapi.console.model.usage_values import UsageReport, UsageRow
from quotaapi.console.plugin.output.view import View, note
from quotaapi.console.plugin.quotas.overview import no_access_to_report, warn_of_unenforced
from quotaapi.console.plugin.scope import Choice, chosen_quotas, chosen_usages
from quotaapi.console.plugin.session import Session
from quotaapi.console.plugin.usage.ranking import NAME, TOTAL, Consumer, Ranking, sort_metric
from quotaapi.console.plugin.usage.top_objects import of_objects
from quotaapi.console.readers import quota_reader
from quotaapi.console.readers.capacity import Capacity, read_capacities
from quotaapi.console.readers.usage_reports import UsageQuery, read_usage, usage_scope_of


@dataclass(frozen=True, slots=True)
class TopQuery:
    """The flags of `top`. `by` and `sort_by` are empty if they were not given."""

    by: str
    sort_by: str
    limit: int


async def read_rankings(session: Session, only: Choice, query: TopQuery) -> tuple[list[Ranking], str]:
    """Returns the rankings that aren't empty, and the metric by which they are sorted. Raises KubeError."""
    # The totals show which metrics are in use, which is needed to choose the one to sort by.
    totals = await if_allowed(chosen_usages(session, only, UsageQuery(limit=1)))
    if totals is None or not (totals or only):
        raise no_access_to_report("the usage", session, only)
    await _warn_of_unenforced(session, only)
    metric = sort_metric(query.sort_by, (name for report in totals for name in report.total.used))
    reports = [await read_usage(session, _rows_query(report, query, metric)) for report in totals if report.total.used]
    for warning in dict.fromkeys(text for report in reports or totals for text in report.warnings):
        note(f"Warning: {warning}")
    if len(reports) == 1 < len(totals) and reports[0].quota:
        # A single table has no title.
        note(f"This is the usage of {reports[0].coverage}.")
    rankings = []
    for report in reports:
        for table in _tables(report, session.namespace):
            title = table.title
            if len(reports) > 1:
                title = ": ".join(filter(None, (report.subject, title)))
            rankings.append(replace(table, title=title, units=report.units, currency=report.currency))
    return [ranking for ranking in rankings if ranking.consumers], metric


async def print_capacities(session: Session, view: View) -> None:
    """Prints how full each cluster is, if the user may know. Raises KubeError."""
    rows = [
        {"Cluster": cluster} | {metric_noun(capacity.measure): _capacity_text(capacity) for capacity in capacities}
        for cluster, capacities in (await read_capacities(session)).items()
    ]
    if rows:
        view.line("")
        view.narrowed(rows, keep=2)


def _capacity_text(capacity: Capacity) -> str:
    return capacity.text if capacity.percent is None else f"{capacity.text} ({capacity.percent}%)"


def _rows_query(scope: UsageReport, query: TopQuery, metric: str) -> UsageQuery:
    return replace(
        usage_scope_of(scope),
        group_by=query.by or (BY_OBJECT if scope.namespace else BY_NAMESPACE),
        sort_by="" if metric == NAME else metric,
        limit=query.limit,
    )


async def _warn_of_unenforced(session: Session, only: Choice) -> None:
    quotas = cast("list[RawAnyQuota] | None", await if_allowed(chosen_quotas(session, only))) or []
    if session.namespace and not only:
        quotas += await quota_reader.listed_applied(session, session.namespace) or ()
    warn_of_unenforced(View(), quotas)


def _tables(report: UsageReport, here: str) -> list[Ranking]:
    """Returns the tables for a report, and prints notes about anything that they leave out."""
    if report.remainder and report.group_by in (BY_OBJECT, BY_QUOTA):
        note(f"Showing the first {len(report.rows)} {report.group_by}s. Use --limit to see more.")
    if report.group_by == BY_OBJECT:
        return of_objects(report.rows, here)
    is_unnamed = not report.remainder and not any(row.name for row in report.rows)
    if report.group_by.startswith(OBJECT_LABEL_PREFIX) and is_unnamed:
        key = report.group_by.removeprefix(OBJECT_LABEL_PREFIX)
        note(f"No object has the label {key}. A Meter only records the labels in its spec.labels.")
    return [of_groups(report)]


def of_groups(report: UsageReport) -> Ranking:
    """Returns the table for a report whose rows are namespaces or other groups."""
    ranking = Ranking(
        report.group_noun,
        [_consumer(row, row.name or "<none>") for row in report.rows],
        pending=report.total.pending,
        units=report.units,
        currency=report.currency,
    )
    # Quotas can overlap, so their rows don't add up to the total.
    if report.group_by == BY_QUOTA:
        return ranking
    others = report.remainder
    return replace(
        ranking,
        remainder=_consumer(others, f"({others.row_count} more)") if others else None,
        total=_consumer(report.total, TOTAL),
    )


def _consumer(row: UsageRow, name: str) -> Consumer:
    pending_pods = row.pending.get("pods", 0) // NANOS
    return Consumer(name, row.running, row.body, row.body.get("pendingCount", pending_pods))
