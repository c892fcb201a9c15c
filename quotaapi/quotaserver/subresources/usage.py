"""Serves the subresource `usage` of Quotas and AppliedQuotas, and decodes its query parameters.

It has a right of its own, `get` on `quotas/usage`: members need `get` on a quota to bind it, and that must not show them
the other projects.
"""

import re
from contextlib import suppress
from dataclasses import replace
from datetime import date, datetime, timedelta
from typing import Final

from aiohttp import web

from admission.quota.history import KEPT_DAYS
from apis.garden.v1beta1.metric_names import canonical_metric
from apis.garden.v1beta1.usagereport import (
    DEFAULT_DAYS,
    DEFAULT_LIMIT,
    GROUPS,
    HISTORY,
    LISTS,
    MAX_LIMIT,
    OBJECT_FIELDS,
    is_grouping,
)
from apis.meta import errors
from apis.meta.errors import StatusError
from apis.meta.field_errors import go_quote
from apis.meta.types.names import dns1123_label
from apis.meta.types.selectors import FieldSelector
from apis.meta.types.times import month_around, parse_rfc3339
from apis.meta.values import Object
from quotaapi.apiserver.endpoints.handlers.verbs import Api
from quotaapi.apiserver.endpoints.request import query
from quotaapi.apiserver.endpoints.request.exchange import Exchange
from quotaapi.apiserver.endpoints.request.negotiation import Representation, accepted
from quotaapi.apiserver.endpoints.request.query import Query
from quotaapi.apiserver.endpoints.response import respond
from quotaapi.apiserver.registry.rest import Rest
from quotaapi.quotaserver.computed.usage_query import UsageQuery
from quotaapi.quotaserver.computed.usage_reporter import UsageReporter

_DAY: Final = re.compile(r"2[0-9]{3}-[0-9]{2}-[0-9]{2}")
_MAX_SELECTOR: Final = 1024
_PARTS: Final = (*LISTS, HISTORY)


async def quota_usage(
    reporter: UsageReporter, _api: Api, _rest: Rest, exchange: Exchange
) -> web.StreamResponse:
    """Reports on all projects of a quota."""
    info, representation = exchange.info, accepted(exchange.header("Accept"))
    asked = usage_query(query.parse(info.query), reporter.now())
    report = await reporter.of_quota(info.namespace, info.name, asked)
    return _respond(exchange, representation, asked, report)


async def own_usage(
    reporter: UsageReporter, _api: Api, _rest: Rest, exchange: Exchange
) -> web.StreamResponse:
    """Reports on the request's namespace. Its requests and bindings are left out: they have rights of their own."""
    info, representation = exchange.info, accepted(exchange.header("Accept"))
    asked = usage_query(query.parse(info.query), reporter.now())
    if asked.project not in ("", info.namespace):
        raise _invalid("project", asked.project, "the namespace of the request, or absent")
    include = {GROUPS, "projects", HISTORY, "objects"}.intersection(asked.include)
    own = replace(asked, project=info.namespace, include=include)
    return _respond(exchange, representation, own, await reporter.of_applied_quota(info.name, own))


def _respond(
    exchange: Exchange, representation: Representation, asked: UsageQuery, report: Object
) -> web.Response:
    report["metadata"] = {"namespace": exchange.info.namespace, "name": exchange.info.name}
    response = respond.value(exchange, report, Representation(representation.media_type))
    if asked.first < (oldest := asked.now.date() - timedelta(KEPT_DAYS)):
        respond.add_warnings(response, [f"the history before {oldest} is no longer kept"])
    return response


def usage_query(given: Query, now: datetime) -> UsageQuery:
    """Decodes `apis.garden.v1beta1.usagereport.PARAMETERS`. Raises a 400 that names the wrong one."""
    project = query.first(given, "project")
    if project and dns1123_label(project):
        raise _invalid("project", project, "the name of a namespace")
    token = query.first(given, "continue")
    start, *after = (token or LISTS[0]).split("/")
    if start not in LISTS:
        raise _invalid("continue", token, "the field continue of the previous page")
    if (limit := query.integer(given, "limit") or DEFAULT_LIMIT) < 0:
        raise _invalid("limit", str(limit), "positive")
    first, last = _days(given, now.date())
    metrics = query.first(given, "metrics")
    group_by, sort_by = query.first(given, "groupBy"), query.first(given, "sortBy")
    if group_by and not is_grouping(group_by):
        raise _invalid("groupBy", group_by, "workload, creator, or label: and the key of a label")
    default = GROUPS if group_by else "objects" if sort_by else ""
    parts = _parts(query.first(given, "include") or default)
    return UsageQuery(
        now=now,
        first=first,
        last=last,
        project=project,
        metrics={_metric("metrics", it) for it in metrics.split(",")} if metrics else None,
        expires_before=_time(given, "expiresBefore"),
        fields=_fields(query.first(given, "fieldSelector")),
        group_by=group_by,
        sort_by=sort_by and _metric("sortBy", sort_by),
        include=parts | {GROUPS} if group_by else parts - {GROUPS},
        limit=min(limit, MAX_LIMIT),
        start=start,
        after=tuple(after),
    )


def _days(given: Query, today: date) -> tuple[date, date]:
    """Returns the first and the last day."""
    if len(given.keys() & {"month", "from", "days"}) > 1 or given.keys() >= {"month", "to"}:
        raise errors.bad_request("give either month, or from and to, or days and to")
    if "month" in given:
        month = query.first(given, "month")
        if (first := _parsed_day(f"{month}-01")) is None:
            raise _invalid("month", month, "a month such as 2026-11")
        return first, month_around(first)[1] - timedelta(1)
    last = _day(given, "to") if "to" in given else today
    if "from" in given:
        if (first := _day(given, "from")) > last:
            raise _invalid("from", first.isoformat(), f"{last} or earlier")
        return first, last
    days = query.integer(given, "days")
    if days is not None and not 1 <= days <= KEPT_DAYS:
        raise _invalid("days", str(days), f"between 1 and {KEPT_DAYS}")
    return last - timedelta((days or DEFAULT_DAYS) - 1), last


def _day(given: Query, name: str) -> date:
    if (day := _parsed_day(query.first(given, name))) is None:
        raise _invalid(name, query.first(given, name), "a day such as 2026-11-09")
    return day


def _parsed_day(text: str) -> date | None:
    with suppress(ValueError):
        if _DAY.fullmatch(text):
            return date.fromisoformat(text)
    return None


def _time(given: Query, name: str) -> datetime | None:
    text = query.first(given, name)
    try:
        return parse_rfc3339(text) if text else None
    except ValueError:
        raise _invalid(name, text, "a time such as 2026-11-09T12:00:00Z") from None


def _metric(parameter: str, name: str) -> str:
    if (metric := canonical_metric(name)) is None:
        raise _invalid(parameter, name, "the name of a metric, such as gpu or cost")
    return metric


def _fields(text: str) -> FieldSelector:
    with suppress(ValueError):
        if len(text) <= _MAX_SELECTOR:
            return FieldSelector.parse(text, OBJECT_FIELDS)
    expected = f"a selector of at most {_MAX_SELECTOR} characters on {', '.join(OBJECT_FIELDS)}"
    raise _invalid("fieldSelector", text, expected)


def _parts(text: str) -> set[str]:
    parts = set(text.split(",") if text else _PARTS)
    if unknown := parts.difference(_PARTS):
        raise _invalid("include", min(unknown), f"one of {', '.join(_PARTS)}")
    return parts | {"projects"} if HISTORY in parts else parts


def _invalid(name: str, value: str, expected: str) -> StatusError:
    return errors.bad_request(f"invalid {name} {go_quote(value[:64])}: must be {expected}")
