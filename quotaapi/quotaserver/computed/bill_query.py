"""Parses the query parameters of a request for a bill (see `apis.garden.v1beta1.bill.PARAMETERS`)."""

import re
from collections.abc import Collection, Iterable, Sequence
from contextlib import suppress
from dataclasses import field
from datetime import date, datetime
from typing import Final

from apis.garden.v1beta1.bill import (
    BY_NAMESPACE,
    BY_QUOTA,
    DAY,
    MAX_GROUPS,
    is_bill_grouping,
    is_label_filter,
)
from apis.garden.v1beta1.meter import PODS
from apis.garden.v1beta1.meter_prices import PRICES, price_errors
from apis.garden.v1beta1.metric_names import COST, canonical_metric
from apis.garden.v1beta1.usagereport import is_group, is_grouping
from apis.meta import errors
from apis.meta.encoding import codec
from apis.meta.errors import StatusError
from apis.meta.field_errors import go_quote
from apis.meta.schema.schema import Schema
from apis.meta.schema.structural import Struct
from apis.meta.types.names import dns1123_label, dns1123_subdomain
from apis.meta.values import Object, valueclass
from quotaapi.apiserver.endpoints.request import query
from quotaapi.apiserver.endpoints.request.query import Query
from quotaapi.quotaserver.computed.teams import Teams

_DATE: Final = re.compile(r"[0-9]{4}-[0-9]{2}-[0-9]{2}")

_PRICE_LIST: Final = Schema(Struct(fields={"prices": PRICES}, required=("prices",)))

_STANDARD_PARAMETERS: Final = frozenset({
    "allowWatchBookmarks", "continue", "fieldSelector", "includeObject", "labelSelector", "limit", "pretty",
    "resourceVersion", "resourceVersionMatch", "timeout", "timeoutSeconds", "watch",
})  # fmt: skip
"""The parameters that Kubernetes clients add to their requests."""


@valueclass
class ParsedGrouping:
    """The parameters for grouping a bill's objects, for example by workload.

    Only the first `limit` groups are returned. `sort_by` is a metric, or empty to sort by name. If `within`
    names a group, only the objects in that group are included.
    """

    by: str
    sort_by: str
    limit: int
    within: str = ""


@valueclass
class ProposedPrices:
    """A validated price list that the client wants to preview.

    In the preview, it replaces the current prices of the Meter named `meter`.
    """

    meter: str
    prices: Sequence[Object]


@valueclass
class ParsedBillQuery:
    """The parsed request for one page of a bill, which covers the days from `first` to `last` inclusive.

    These fields are filters, and are ignored if they are empty:

    * `namespace` and `metrics`.
    * `quota`, in the form `namespace/name`.
    * `quota_uid`, which excludes deleted quotas that had the same name as `quota`.
    * `label`, which is the key and value of a namespace label that is recorded for the bill.

    `teams` doesn't come from the client. `Biller` fills it in when the bill is grouped by team.
    """

    now: datetime
    first: date
    last: date
    group_by: str = BY_NAMESPACE
    by_day: bool = False
    namespace: str = ""
    quota: str = ""
    quota_uid: str = ""
    label: tuple[str, str] | None = None
    metrics: frozenset[str] = frozenset()
    objects: ParsedGrouping | None = None
    proposed: ProposedPrices | None = None
    outlook: bool = False
    teams: Teams = field(default_factory=Teams)

    def has_metric(self, metric: str) -> bool:
        return not self.metrics or metric in self.metrics


def bill_query(given: Query, now: datetime, continue_token: str = "") -> ParsedBillQuery:
    """Parses the query parameters of a bill. Raises a 400 error that names the invalid parameter.

    `continue_token` comes from the previous page. It is the date on which the requested page starts.
    """
    last = date_parameter(given, "to") or now.date()
    first = date_parameter(given, "from") or last.replace(day=1)
    if first > last:
        raise invalid("from", first.isoformat(), f"no later than the last day, {last}")
    if continue_token:
        following = parsed_date(continue_token)
        if following is None or following > last:
            raise invalid("continue", continue_token, "the token from the previous page")
        first = following
    group_by = query.first(given, "groupBy") or BY_NAMESPACE
    if not is_bill_grouping(group_by):
        raise invalid("groupBy", group_by, "namespace, quota, team or label:KEY")
    interval = query.first(given, "interval")
    if interval not in ("", DAY):
        raise invalid("interval", interval, f"{DAY}, or omitted to get the sum of all days")
    metrics = filter(None, query.first(given, "metrics").split(","))
    asked = ParsedBillQuery(
        now=now,
        first=first,
        last=last,
        group_by=group_by,
        by_day=interval == DAY,
        namespace=namespace_parameter(given, "namespace"),
        quota=quota_parameter(given),
        label=_label(query.first(given, "label")),
        metrics=frozenset(metric_parameter("metrics", name) for name in metrics),
        objects=_object_grouping(given),
        proposed=_proposed_prices(given),
        outlook=bool(query.boolean(given, "outlook")),
    )
    if asked.outlook:
        _check_outlook(asked)
    return asked


def _check_outlook(asked: ParsedBillQuery) -> None:
    """Raises a 400 error if the client asks for a forecast (`outlook`) that can't be computed.

    For example, there is no forecast for a bill that is split by day.
    """
    today = asked.now.date()
    if (asked.first, asked.last) != (today.replace(day=1), today):
        raise invalid("outlook", "true", "omitted unless from and to have their defaults")
    if asked.by_day or asked.group_by == BY_QUOTA or not asked.has_metric(COST):
        expected = "omitted with interval=day, with groupBy=quota, and if metrics leaves out cost"
        raise invalid("outlook", "true", expected)


def refuse_unknown(given: Iterable[str], known: Collection[str]) -> None:
    """Raises a 400 error if a query parameter isn't in `known`.

    If a misspelled parameter were ignored, the client would get a bill that looks plausible but is wrong.
    """
    if unknown := set(given).difference(known, _STANDARD_PARAMETERS):
        name = go_quote(min(unknown)[:64])
        raise errors.bad_request(f"unknown parameter {name}: use {', '.join(known)}")


def namespace_parameter(given: Query, parameter: str) -> str:
    """Returns the value of a parameter that names a namespace, or an empty string. Raises a 400 error if it's
    invalid.
    """
    name = query.first(given, parameter)
    if name and dns1123_label(name):
        raise invalid(parameter, name, "the name of a namespace")
    return name


def metric_parameter(parameter: str, name: str) -> str:
    """Returns the canonical name of the metric given in a parameter. Raises a 400 error if it's invalid."""
    if (metric := canonical_metric(name)) is None:
        raise invalid(parameter, name, "the name of a metric, such as gpu or cost")
    return metric


def within_parameter(given: Query) -> str:
    """Returns the `within` parameter, such as `label:owner=ada`. It restricts a report to one group of
    objects.

    Returns an empty string if the parameter is absent, and raises a 400 error if it's invalid.
    """
    group = query.first(given, "within")
    if group and not is_group(group):
        raise invalid("within", group, "a grouping and a group's name, such as label:owner=ada")
    return group


def invalid(parameter: str, value: str, expected: str) -> StatusError:
    """Builds the 400 error for an invalid parameter value."""
    return errors.bad_request(f"invalid {parameter} {go_quote(value[:64])}: must be {expected}")


def _object_grouping(given: Query) -> ParsedGrouping | None:
    if not (by := query.first(given, "objectsBy")):
        return None
    if not is_grouping(by):
        raise invalid("objectsBy", by, "workload, creator or label:KEY")
    if query.first(given, "quota"):
        expected = "omitted if a quota is given. Use groupBy in the quota's usage report instead"
        raise invalid("objectsBy", by, expected)
    if query.first(given, "label"):
        raise invalid("objectsBy", by, "omitted if a label is given")
    if (limit := query.integer(given, "maxGroups") or MAX_GROUPS) < 0:
        raise invalid("maxGroups", str(limit), "positive")
    sort_by = query.first(given, "sortBy")
    metric = sort_by and metric_parameter("sortBy", sort_by)
    return ParsedGrouping(by, metric, min(limit, MAX_GROUPS), within_parameter(given))


def _proposed_prices(given: Query) -> ProposedPrices | None:
    meter = query.first(given, "meter")
    text = query.first(given, "prices")
    if not meter and not text:
        return None
    if dns1123_subdomain(meter):
        raise invalid("meter", meter, "the name of the Meter that the prices are for, such as pods")
    if quota := query.first(given, "quota"):
        raise invalid("quota", quota, "omitted if prices are given")
    if label := query.first(given, "label"):
        raise invalid("label", label, "omitted if prices are given")
    try:
        spec = {"prices": codec.decode_json(text.encode()).value}
    except codec.DecodeError:
        raise invalid("prices", text, "a JSON list like the spec.prices of a Meter") from None
    if unknown := _PRICE_LIST.prune(spec):
        raise invalid("prices", text, f"without the unknown field {go_quote(unknown[0][:64])}")
    _PRICE_LIST.default(spec)
    found = _PRICE_LIST.validate(spec) or price_errors(spec["prices"], of_pods=meter == PODS)
    if error := next(iter(found), None):
        raise invalid("prices", text, f"valid prices of a Meter ({error})")
    return ProposedPrices(meter, spec["prices"])


def quota_parameter(given: Query, parameter: str = "quota") -> str:
    """Returns the value of a parameter that names a quota as `namespace/name`, or an empty string. Raises a
    400 error if it's invalid.
    """
    text = query.first(given, parameter)
    namespace, _, name = text.partition("/")
    if text and (dns1123_label(namespace) or dns1123_subdomain(name)):
        raise invalid(
            parameter, text, "the namespace and name of a quota, such as platform/research"
        )
    return text


def _label(text: str) -> tuple[str, str] | None:
    if text and not is_label_filter(text):
        raise invalid("label", text, "the key and value of a label, such as team=vision")
    key, _, value = text.partition("=")
    return (key, value) if text else None


def date_parameter(given: Query, parameter: str) -> date | None:
    """Returns the date given in a parameter, or None if it's absent. Raises a 400 error if it's invalid."""
    text = query.first(given, parameter)
    parsed = parsed_date(text)
    if text and parsed is None:
        raise invalid(parameter, text, "a date such as 2026-11-09")
    return parsed


def parsed_date(text: str) -> date | None:
    """Parses a date such as 2026-11-09. Returns None if the text isn't a valid date."""
    with suppress(ValueError):
        if _DATE.fullmatch(text):
            return date.fromisoformat(text)
    return None
