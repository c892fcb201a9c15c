"""Parses the query parameters of a usage report (see `apis.garden.v1beta1.reports.usagereport.PARAMETERS`)."""

from contextlib import suppress
from datetime import datetime
from typing import Final

from apis.garden.v1beta1.reports.groupings import BY_NAMESPACE, Groupings
from apis.garden.v1beta1.reports.usagereport import OBJECT_FIELDS, is_group
from apis.meta.types.selectors import FieldSelector
from apis.meta.types.times import parse_rfc3339
from apis.meta.values import valueclass
from quotaapi.apiserver.endpoints.request import query
from quotaapi.quotaserver.reports.parameters import (
    Position,
    continue_parameter,
    grouping_parameter,
    invalid,
    limit_parameter,
    metric_parameter,
)
from quotaapi.quotaserver.reports.scope import ReportScope
from quotaapi.quotaserver.reports.serving import ReportRequest

_MAX_SELECTOR: Final = 1024


@valueclass
class UsageQuery:
    """The parsed request for one page of a UsageReport, which begins after the row at the position `after`.

    `within` and `sort_by` are empty if they weren't given. `order` identifies the order of the rows in a token.
    """

    scope: ReportScope
    now: datetime
    group_by: str
    within: str
    object_fields: FieldSelector
    ends_before: datetime | None
    sort_by: str
    limit: int
    order: str
    after: Position

    @property
    def is_by_end(self) -> bool:
        """Whether rows of objects are ordered by their end."""
        return self.ends_before is not None and not self.sort_by

    @property
    def only_ending(self) -> bool:
        """Whether an object can only match if it has an end."""
        return self.ends_before is not None or any(map(self.object_fields.requires, ("end.time", "expirationTime")))


def usage_query(request: ReportRequest) -> UsageQuery:
    """Parses the query parameters of a UsageReport. Raises a 400 error that names the invalid parameter."""
    given = request.parameters
    group_by = grouping_parameter(given, Groupings.USAGE) or BY_NAMESPACE
    if Groupings.NAMESPACES.has(group_by):
        for name in ("within", "objectFieldSelector", "endsBefore"):
            if text := query.first(given, name):
                raise invalid(name, text, f"omitted unless groupBy is {Groupings.OBJECTS.text}")
    within = query.first(given, "within")
    if len(within) > _MAX_SELECTOR:
        raise invalid("within", within, f"at most {_MAX_SELECTOR} characters long")
    if within and not is_group(within):
        raise invalid("within", within, "a grouping and a row's name, such as object-label:owner=ada")
    if sort_by := query.first(given, "sortBy"):
        sort_by = metric_parameter("sortBy", sort_by)
    ends_before = _ends_before(query.first(given, "endsBefore"))
    order = f"{group_by} {sort_by}{' by end' if ends_before else ''}"
    return UsageQuery(
        scope=request.scope,
        now=request.now,
        group_by=group_by,
        within=within,
        object_fields=_object_fields(query.first(given, "objectFieldSelector")),
        ends_before=ends_before,
        sort_by=sort_by,
        limit=limit_parameter(given),
        order=order,
        after=continue_parameter(given, order),
    )


def _ends_before(text: str) -> datetime | None:
    try:
        return parse_rfc3339(text) if text else None
    except ValueError:
        raise invalid("endsBefore", text, "an RFC 3339 time, such as 2006-01-02T15:04:05Z") from None


def _object_fields(text: str) -> FieldSelector:
    with suppress(ValueError):
        if len(text) <= _MAX_SELECTOR:
            return FieldSelector.parse(text, OBJECT_FIELDS)
    expected = f"a selector of at most {_MAX_SELECTOR} characters on {', '.join(OBJECT_FIELDS)}"
    raise invalid("objectFieldSelector", text, expected)
