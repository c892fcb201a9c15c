"""Parses the query parameters of a usage report (see `apis.garden.v1beta1.usagereport.PARAMETERS`)."""

from base64 import urlsafe_b64decode, urlsafe_b64encode
from contextlib import suppress
from datetime import datetime
from typing import Final

from apis.garden.v1beta1.reports import BY_NAMESPACE, is_namespace_grouping
from apis.garden.v1beta1.usagereport import GROUPINGS, OBJECT_FIELDS, is_group, is_object_grouping
from apis.meta.types.selectors import FieldSelector
from apis.meta.values import valueclass
from quotaapi.apiserver.endpoints.request import query
from quotaapi.quotaserver.reports.parameters import (
    invalid,
    invalid_token,
    limit_parameter,
    metric_parameter,
)
from quotaapi.quotaserver.reports.scope import ReportScope
from quotaapi.quotaserver.reports.serving import ReportRequest

_MAX_SELECTOR: Final = 1024

Position = tuple[str, ...]
"""The sort key of a row: its rank if the rows are sorted by a metric, followed by the parts of its name."""


@valueclass
class UsageQuery:
    """The parsed request for one page of a UsageReport, which begins after the row at the position `after`.

    `within` and `sort_by` are empty if they weren't given.
    """

    scope: ReportScope
    now: datetime
    group_by: str
    within: str
    object_fields: FieldSelector
    sort_by: str
    limit: int
    after: Position


def usage_query(request: ReportRequest) -> UsageQuery:
    """Parses the query parameters of a UsageReport. Raises a 400 error that names the invalid parameter."""
    given = request.parameters
    group_by = query.first(given, "groupBy") or BY_NAMESPACE
    if is_namespace_grouping(group_by):
        for name in ("within", "objectFieldSelector"):
            if text := query.first(given, name):
                raise invalid(
                    name,
                    text,
                    "omitted unless groupBy is workload, creator, cluster, object or object-label:KEY",
                )
    elif not is_object_grouping(group_by):
        raise invalid("groupBy", group_by, f"one of {', '.join(GROUPINGS)}")
    within = query.first(given, "within")
    if within and not is_group(within):
        raise invalid("within", within, "a grouping and a row's name, such as object-label:owner=ada")
    if sort_by := query.first(given, "sortBy"):
        sort_by = metric_parameter("sortBy", sort_by)
    token = query.first(given, "continue")
    return UsageQuery(
        scope=request.scope,
        now=request.now,
        group_by=group_by,
        within=within,
        object_fields=_object_fields(query.first(given, "objectFieldSelector")),
        sort_by=sort_by,
        limit=limit_parameter(given),
        after=_position(token, group_by, sort_by) if token else (),
    )


def continue_token(asked: UsageQuery, last: Position) -> str:
    """Returns the token for the page after a row. It names the order, because a position is meaningless in another."""
    return urlsafe_b64encode(f"{asked.group_by} {asked.sort_by} {'/'.join(last)}".encode()).decode()


def _position(token: str, group_by: str, sort_by: str) -> Position:
    with suppress(ValueError):
        *order, position = urlsafe_b64decode(token).decode().split(" ", 2)
        if order == [group_by, sort_by]:
            return tuple(position.split("/"))
    raise invalid_token(token)


def _object_fields(text: str) -> FieldSelector:
    with suppress(ValueError):
        if len(text) <= _MAX_SELECTOR:
            return FieldSelector.parse(text, OBJECT_FIELDS)
    expected = f"a selector of at most {_MAX_SELECTOR} characters on {', '.join(OBJECT_FIELDS)}"
    raise invalid("objectFieldSelector", text, expected)
