"""Serves the `usage` subresource of Quotas and AppliedQuotas, and parses its query parameters.

A quota's report shows the usage of all its namespaces, so it requires its own permission, `get` on
`quotas/usage`. The permission `get` on the quota itself isn't enough, because ordinary users have it. They
need it in order to list the quota in a binding, such as a SecretBinding.
"""

from contextlib import suppress
from dataclasses import replace
from datetime import datetime
from typing import Final

from aiohttp import web

from apis.garden.v1beta1.bill import GROUPS
from apis.garden.v1beta1.usagereport import (
    APPLIED_QUOTAS,
    BILL,
    DEFAULT_LIMIT,
    LISTS,
    MAX_LIMIT,
    OBJECT_FIELDS,
    OWN_QUOTA,
    PARAMETERS,
    REFUSALS,
    is_grouping,
)
from apis.meta.types.selectors import FieldSelector
from apis.meta.types.times import parse_rfc3339
from apis.meta.values import Object
from quotaapi.apiserver.endpoints.handlers.verbs import Api
from quotaapi.apiserver.endpoints.request import query
from quotaapi.apiserver.endpoints.request.exchange import Exchange
from quotaapi.apiserver.endpoints.request.negotiation import Representation, accepted
from quotaapi.apiserver.endpoints.request.query import Query
from quotaapi.apiserver.endpoints.response import respond
from quotaapi.apiserver.registry.rest import Rest
from quotaapi.quotaserver.computed.bill_query import (
    ParsedBillQuery,
    bill_query,
    invalid,
    metric_parameter,
    namespace_parameter,
    refuse_unknown,
    within_parameter,
)
from quotaapi.quotaserver.computed.refusal_query import refusal_query
from quotaapi.quotaserver.computed.usage_query import UsageQuery
from quotaapi.quotaserver.computed.usage_reporter import UsageReporter

_MAX_SELECTOR: Final = 1024
_PARTS: Final = (*LISTS, OWN_QUOTA, BILL)


async def quota_usage(
    reporter: UsageReporter, _api: Api, _rest: Rest, exchange: Exchange
) -> web.StreamResponse:
    """Handles `quotas/NAME/usage`, which reports on all namespaces that use a quota."""
    info = exchange.info
    representation = accepted(exchange.header("Accept"))
    asked = usage_query(query.parse(info.query), reporter.now())
    report = await reporter.of_quota(info.namespace, info.name, asked)
    return _respond(exchange, representation, report)


async def own_usage(
    reporter: UsageReporter, _api: Api, _rest: Rest, exchange: Exchange
) -> web.StreamResponse:
    """Handles `appliedquotas/NAME/usage`, which reports only on the namespace in the URL.

    Quota requests and bindings are left out, because reading them requires separate permissions.
    """
    info = exchange.info
    representation = accepted(exchange.header("Accept"))
    asked = usage_query(query.parse(info.query), reporter.now())
    if asked.namespace not in ("", info.namespace):
        raise invalid(
            "project", asked.namespace, "the same as the namespace in the URL, or omitted"
        )
    if asked.bill is not None:
        raise invalid("include", BILL, "one of the lists. For a namespace's bill, list its bills")
    if asked.refusals is not None:
        raise invalid(
            "include", REFUSALS, "one of the lists. List the namespace's refusals instead"
        )
    include = {GROUPS, "projects", "objects"}.intersection(asked.include)
    own = replace(asked, namespace=info.namespace, include=include)
    return _respond(exchange, representation, await reporter.of_applied_quota(info.name, own))


def _respond(exchange: Exchange, representation: Representation, report: Object) -> web.Response:
    report["metadata"] = {"namespace": exchange.info.namespace, "name": exchange.info.name}
    return respond.value(exchange, report, Representation(representation.media_type))


def usage_query(given: Query, now: datetime) -> UsageQuery:
    """Parses the query parameters of a UsageReport. Raises a 400 error that names the invalid parameter.

    `apis.garden.v1beta1.usagereport.PARAMETERS` lists the parameters.
    """
    token = query.first(given, "continue")
    if query.first(given, "include") == REFUSALS:
        refuse_unknown(given, ("include", "project", "team", "from", "to", "groupBy"))
        whole = usage_query({"project": given.get("project", [])}, now)
        return replace(whole, include=(), refusals=refusal_query(given, now, token))
    start, *after = (token or LISTS[0]).split("/")
    if start not in (*LISTS, BILL):
        raise invalid("continue", token, "the token from the previous page")
    if (limit := query.integer(given, "limit") or DEFAULT_LIMIT) < 0:
        raise invalid("limit", str(limit), "positive")
    group_by = query.first(given, "groupBy")
    sort_by = query.first(given, "sortBy")
    default = GROUPS if group_by else "objects" if sort_by else ""
    parts = _parts(query.first(given, "include") or default)
    bill: ParsedBillQuery | None = None
    if BILL in parts:
        refuse_unknown(given, [name for name in PARAMETERS if name != "team"])
        bill = bill_query(given, now, "/".join(after) if start == BILL else "")
        group_by = ""
    elif group_by and not is_grouping(group_by):
        raise invalid("groupBy", group_by, "workload, creator or label:KEY")
    return UsageQuery(
        now=now,
        namespace=namespace_parameter(given, "project"),
        bill=bill,
        expires_before=_time(given, "expiresBefore"),
        fields=_fields(query.first(given, "fieldSelector")),
        group_by=group_by,
        within=within_parameter(given),
        sort_by=sort_by and metric_parameter("sortBy", sort_by),
        include=parts | {GROUPS} if group_by else parts - {GROUPS},
        limit=min(limit, MAX_LIMIT),
        start=start,
        after=tuple(after),
    )


def _time(given: Query, name: str) -> datetime | None:
    text = query.first(given, name)
    try:
        return parse_rfc3339(text) if text else None
    except ValueError:
        raise invalid(name, text, "a time such as 2026-11-09T12:00:00Z") from None


def _fields(text: str) -> FieldSelector:
    with suppress(ValueError):
        if len(text) <= _MAX_SELECTOR:
            return FieldSelector.parse(text, OBJECT_FIELDS)
    expected = f"a selector of at most {_MAX_SELECTOR} characters on {', '.join(OBJECT_FIELDS)}"
    raise invalid("fieldSelector", text, expected)


def _parts(text: str) -> set[str]:
    parts = set(text.split(",")) if text else set(LISTS) - {APPLIED_QUOTAS}
    if unknown := parts.difference(_PARTS):
        raise invalid("include", min(unknown), f"one of {', '.join(_PARTS)}, or {REFUSALS} alone")
    return parts
