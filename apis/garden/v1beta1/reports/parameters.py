"""The parameters and fields that UsageReports, Bills and Refusals have in common.

Each report has the same kind and parameters in three scopes, which require different permissions:

    bills                              the cluster
    namespaces/NS/bills                one namespace
    namespaces/NS/quotas/NAME/bill     one quota and its descendants
"""

from enum import StrEnum
from typing import Final

from apis.garden.v1beta1.common.amounts import is_size
from apis.garden.v1beta1.common.metric_names import COST
from apis.meta.schema.structural import Format, ListOf, MapOf, String
from apis.meta.types.names import label_key, label_value

DEFAULT_LIMIT: Final = 500
MAX_LIMIT: Final = 5000

WATCH_INSTEAD: Final = "they are computed on demand and cannot be watched. List them again instead"

NAMESPACE_PARAMETER: Final = {"namespace": ("string", "Include only this namespace.")}
FILTER_PARAMETERS: Final = {
    **NAMESPACE_PARAMETER,
    "quota": ("string", "Include only this quota, given as `NAMESPACE/NAME`, and its descendants."),
    "label": (
        "string",
        "Include only the namespaces with this billing label, as `KEY=VALUE`. `KEY=` selects those without it.",
    ),
}
"""The filters of every report, each with its type and description."""


def page_parameters(maximum: int = MAX_LIMIT) -> dict[str, tuple[str, str]]:
    """Declares the parameters `limit` and `continue`. `maximum` is the size of the largest page, in rows."""
    return {
        "limit": ("integer", f"The number of rows on a page: {DEFAULT_LIMIT} by default, and at most {maximum}."),
        "continue": ("string", "The `metadata.continue` of the previous page."),
    }


def day_parameters(default_first: str) -> dict[str, tuple[str, str]]:
    """Declares the parameters `from` and `to`. `default_first` describes the default of `from`."""
    return {
        "from": ("string", f"The first day in UTC, such as `2026-11-09`. Defaults to {default_first}."),
        "to": ("string", "The last day in UTC, which is included. Defaults to today."),
    }


class Unit(StrEnum):
    """The values of `units`, which tell a client how to format the amounts of a metric."""

    MONEY = "Money"
    BYTES = "Bytes"
    PLAIN = "Plain"


def unit_of(metric: str) -> Unit:
    """Returns the unit of a metric, as far as it can be determined from the metric's name."""
    if metric == COST:
        return Unit.MONEY
    return Unit.BYTES if is_size(metric) else Unit.PLAIN


def is_label_filter(text: str) -> bool:
    """Returns whether a string is a valid value for the `label` parameter."""
    key, equals, value = text.partition("=")
    return bool(equals) and not label_key(key) and not label_value(value)


def decimal_amounts(doc: str) -> MapOf:
    """Returns the schema of a map from metrics to amounts."""
    return MapOf(doc=doc, values=String(doc="An exact quantity without a suffix, such as `12.5`."))


HEADING_FIELDS: Final = {
    "observedTime": String(doc="The time at which the report was computed.", format=Format.DATE_TIME),
    "groupBy": String(doc="What a row stands for. See the query parameter of the same name."),
    "currency": String(doc="The currency of `cost`. Present only if the server runs with `--currency`."),
    "units": MapOf(
        doc="The unit of every metric in this report.",
        values=String(doc="How to format the metric's amounts.", enum=tuple(map(str, Unit))),
    ),
    "billingLabels": ListOf(
        doc="The namespace labels that you can group by, as set by the server's `--billing-labels` flag.",
        items=String(),
    ),
    "warnings": ListOf(doc="Reasons why this report may be incomplete or differ from what you expect.", items=String()),
}
"""The fields that a UsageReport and a Bill both have."""
