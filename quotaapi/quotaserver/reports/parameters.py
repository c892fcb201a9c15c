"""Parses the query parameters that several reports take. Invalid values raise a 400 error that names the parameter."""

import re
from base64 import urlsafe_b64decode, urlsafe_b64encode
from collections.abc import Callable, Collection
from contextlib import suppress
from datetime import date
from typing import Final

from apis.garden.v1beta1.common.metric_names import canonical_metric
from apis.garden.v1beta1.reports.groupings import Groupings
from apis.garden.v1beta1.reports.parameters import DEFAULT_LIMIT, MAX_LIMIT, is_label_filter
from apis.meta import errors
from apis.meta.errors import StatusError
from apis.meta.field_errors import go_quote
from apis.meta.types.names import dns1123_label, dns1123_subdomain
from quotaapi.apiserver.endpoints.request import query
from quotaapi.apiserver.endpoints.request.query import Query

_DATE: Final = re.compile(r"[0-9]{4}-[0-9]{2}-[0-9]{2}")

_LIST_OPTIONS: Final = {
    "allowWatchBookmarks", "continue", "fieldSelector", "includeObject", "labelSelector", "limit", "pretty",
    "resourceVersion", "resourceVersionMatch", "timeout", "timeoutSeconds", "watch",
}  # fmt: skip
"""The parameters that Kubernetes clients add to their requests."""

Position = tuple[str, ...]
"""The sort key of a row."""


def refuse_unknown(given: Query, known: Collection[str]) -> None:
    """Raises a 400 error if a parameter is neither `known` nor a list option, or if it has several values.

    If such a parameter were ignored, the client would get a report that looks plausible but is wrong.
    """
    if unknown := set(given).difference(known, _LIST_OPTIONS):
        name = go_quote(min(unknown)[:64])
        raise errors.bad_request(f"unknown parameter {name}: use {', '.join(known)}")
    for name in known:
        # As in kube-apiserver, the first value of a list option counts.
        if name not in _LIST_OPTIONS and len(set(given.get(name, ()))) > 1:
            raise invalid(name, given[name][-1], "given only once")


def invalid(parameter: str, value: str, expected: str) -> StatusError:
    """Builds the 400 error for an invalid parameter value."""
    return errors.bad_request(f"invalid {parameter} {go_quote(value[:64])}: must be {expected}")


def invalid_token(token: str) -> StatusError:
    """Builds the 400 error for a `continue` token that the server can't have issued."""
    return invalid("continue", token, "the token from the previous page")


def namespace_parameter(given: Query) -> str:
    """Returns the parameter `namespace`, or an empty string."""
    name = query.first(given, "namespace")
    if name and dns1123_label(name):
        raise invalid("namespace", name, "the name of a namespace")
    return name


def quota_parameter(given: Query) -> str:
    """Returns the parameter `quota`, which has the form `namespace/name`, or an empty string."""
    text = query.first(given, "quota")
    namespace, _, name = text.partition("/")
    if text and (dns1123_label(namespace) or dns1123_subdomain(name)):
        raise invalid("quota", text, "the namespace and name of a quota, such as platform/research")
    return text


def label_parameter(given: Query) -> tuple[str, str] | None:
    """Returns the key and value in the parameter `label`, or None."""
    text = query.first(given, "label")
    if text and not is_label_filter(text):
        raise invalid("label", text, "the key and value of a label, such as team=vision")
    key, _, value = text.partition("=")
    return (key, value) if text else None


def limit_parameter(given: Query, maximum: int = MAX_LIMIT) -> int:
    """Returns the number of rows on a page. As in Kubernetes, that can be less than the client asked for."""
    limit = query.integer(given, "limit") or 0
    return min(limit, maximum) if limit > 0 else DEFAULT_LIMIT


def grouping_parameter(given: Query, offered: Groupings) -> str:
    """Returns the parameter `groupBy`, or an empty string."""
    text = query.first(given, "groupBy")
    if text and not offered.has(text):
        raise invalid("groupBy", text, offered.text)
    return text


def continue_token(order: str, last: Position) -> str:
    """Returns the token for the page after a row. It names the order, because a position is meaningless in another."""
    return urlsafe_b64encode("\0".join((order, *last)).encode()).decode()


def continue_parameter(given: Query, order: str) -> Position:
    """Returns the position of the previous page's last row. It is empty for the first page."""
    if not (token := query.first(given, "continue")):
        return ()
    with suppress(ValueError):
        its_order, *position = urlsafe_b64decode(token).decode().split("\0")
        if its_order == order:
            return tuple(position)
    raise invalid_token(token)


def metric_parameter(parameter: str, name: str) -> str:
    """Returns the canonical name of the metric given in a parameter. Raises a 400 error if it's invalid."""
    if (metric := canonical_metric(name)) is None:
        raise invalid(parameter, name, "the name of a metric, such as gpu or cost")
    return metric


def day_range(given: Query, today: date, default_first: Callable[[date], date]) -> tuple[date, date]:
    """Returns the days `from` and `to`. `default_first` computes the default for the first from the last."""
    last = _date_parameter(given, "to") or today
    first = _date_parameter(given, "from") or default_first(last)
    if first > last:
        raise invalid("from", first.isoformat(), f"no later than the last day, {last}")
    return first, last


def _date_parameter(given: Query, parameter: str) -> date | None:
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
