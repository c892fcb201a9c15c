"""Parses the query parameters of a request for a bill (see `apis.garden.v1beta1.bill.PARAMETERS`)."""

from datetime import date, datetime

from apis.garden.v1beta1.bill import (
    BY_ITEM,
    DAY,
    GROUPINGS,
    is_grouping,
    is_workload_grouping,
)
from apis.garden.v1beta1.metric_names import COST, counts_as
from apis.garden.v1beta1.reports import BY_CLUSTER, BY_NAMESPACE, is_namespace_grouping
from apis.meta.values import valueclass
from quotaapi.apiserver.endpoints.request import query
from quotaapi.quotaserver.reports.parameters import (
    day_range,
    invalid,
    invalid_token,
    metric_parameter,
    parsed_date,
)
from quotaapi.quotaserver.reports.scope import ReportScope
from quotaapi.quotaserver.reports.serving import ReportRequest


@valueclass
class BillQuery:
    """The parsed request for one page of a bill, which covers the days from `first` to `last` inclusive.

    If `metrics` is empty, the bill has all metrics. A short name such as `gpu` selects every metric that counts as it.
    """

    scope: ReportScope
    now: datetime
    first: date
    last: date
    group_by: str = BY_NAMESPACE
    by_day: bool = False
    metrics: frozenset[str] = frozenset()

    @property
    def by_workload(self) -> bool:
        """Whether the rows are workloads, or the values of an object label."""
        return is_workload_grouping(self.group_by)

    @property
    def needs_items(self) -> bool:
        """Whether the rows come from the days' line items."""
        return self.group_by in (BY_ITEM, BY_CLUSTER)

    def has_metric(self, metric: str) -> bool:
        return not self.metrics or any(counts_as(metric, name) for name in self.metrics)


def bill_query(request: ReportRequest) -> BillQuery:
    """Parses the query parameters of a bill. Raises a 400 error that names the invalid parameter."""
    given = request.parameters
    first, last = day_range(given, request.now.date(), lambda last: last.replace(day=1))
    if token := query.first(given, "continue"):
        # The token is the date on which the page starts.
        following = parsed_date(token)
        if following is None or following > last:
            raise invalid_token(token)
        first = following
    group_by = query.first(given, "groupBy") or BY_NAMESPACE
    if not is_grouping(group_by):
        raise invalid("groupBy", group_by, GROUPINGS)
    interval = query.first(given, "interval")
    if interval not in ("", DAY):
        raise invalid("interval", interval, f"{DAY}, or omitted to get the sum of all days")
    return BillQuery(
        scope=request.scope,
        now=request.now,
        first=first,
        last=last,
        group_by=group_by,
        by_day=interval == DAY,
        metrics=_metrics(query.first(given, "metrics"), group_by),
    )


def _metrics(text: str, group_by: str) -> frozenset[str]:
    metrics = frozenset(metric_parameter("metrics", name) for name in text.split(",") if name)
    if is_namespace_grouping(group_by):
        return metrics
    if metrics and COST not in metrics:
        raise invalid("metrics", text, f"{COST}, which is the only metric of a bill by {group_by}")
    return frozenset({COST})
