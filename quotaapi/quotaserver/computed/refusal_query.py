"""Parses the query parameters of a request for refusals (see `apis.garden.v1beta1.refusal.PARAMETERS`)."""

from dataclasses import field
from datetime import date, datetime
from typing import Final

from apis.garden.v1beta1.bill import BY_NAMESPACE, BY_QUOTA, BY_TEAM
from apis.garden.v1beta1.refusal import DEFAULT_DAYS
from apis.meta.values import valueclass
from quotaapi.apiserver.endpoints.request import query
from quotaapi.apiserver.endpoints.request.query import Query
from quotaapi.quotaserver.computed.bill_query import (
    date_parameter,
    invalid,
    namespace_parameter,
    parsed_date,
    quota_parameter,
)
from quotaapi.quotaserver.computed.teams import Teams

PAGE_ROWS: Final = 5000
"""The default and the maximum of `RefusalQuery.limit`."""


@valueclass
class RefusalQuery:
    """The parsed request for one page of refusals, which covers the days from `first` to `last` inclusive.

    A page ends once it has `limit` rows, but never in the middle of a day. With `group_by`, the sums always
    fit on one page. `namespace`, `quota` and `team` are filters, and are ignored if they are empty. Setting
    the uids as well excludes deleted namespaces and quotas that had the same name. `teams` is not a query
    parameter: the reader fills it in when filtering or grouping by team.
    """

    now: datetime
    first: date
    last: date
    limit: int = PAGE_ROWS
    group_by: str = ""
    namespace: str = ""
    namespace_uid: str = ""
    quota: str = ""
    quota_uid: str = ""
    team: str = ""
    teams: Teams = field(default_factory=Teams)


def refusal_query(given: Query, now: datetime, continue_token: str = "") -> RefusalQuery:
    """Parses the query parameters for listing refusals. Raises a 400 error that names the invalid parameter.

    `continue_token` comes from the previous page. It is the newest date on the requested page.
    """
    last = date_parameter(given, "to") or now.date()
    default_first = date.fromordinal(max(1, last.toordinal() - DEFAULT_DAYS + 1))
    first = date_parameter(given, "from") or default_first
    if first > last:
        raise invalid("from", first.isoformat(), f"no later than the last day, {last}")
    if continue_token:
        following = parsed_date(continue_token)
        if following is None or following > last:
            raise invalid("continue", continue_token, "the token from the previous page")
        last = following
    group_by = query.first(given, "groupBy")
    if group_by not in ("", BY_NAMESPACE, BY_QUOTA, BY_TEAM):
        raise invalid("groupBy", group_by, f"{BY_NAMESPACE}, {BY_QUOTA} or {BY_TEAM}")
    limit = query.integer(given, "limit") or 0
    return RefusalQuery(
        now=now,
        first=first,
        last=last,
        limit=limit if 0 < limit < PAGE_ROWS else PAGE_ROWS,
        group_by=group_by,
        namespace=namespace_parameter(given, "namespace"),
        quota=quota_parameter(given),
        team=_team_parameter(given),
    )


def _team_parameter(given: Query) -> str:
    """Returns the parameter `team`, which names a namespace or a quota. Raises a 400 error if it's invalid."""
    is_quota = "/" in query.first(given, "team")
    return quota_parameter(given, "team") if is_quota else namespace_parameter(given, "team")
