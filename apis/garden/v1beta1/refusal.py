"""The Refusal kind, which reports API requests that exceeded a limit or a budget.

The server records refusals, and clients can only list them. There are three ways to do that. They differ only
in the permission that they require and in the refusals that they cover:

    refusals                                          all namespaces
    namespaces/NS/refusals                            one namespace, from its creation onward
    namespaces/NS/quotas/NAME/usage?include=refusals  one quota and its descendants
"""

from typing import Final

from apis.garden.v1beta1.common import Action
from apis.garden.v1beta1.refusal_causes import BUDGET_SPENT, BUDGET_TOO_SMALL, QUOTA_EXCEEDED
from apis.garden.v1beta1.reports import BY_NAMESPACE, BY_QUOTA
from apis.group import GARDEN_V1BETA1
from apis.meta.columns import text_cell
from apis.meta.resource import Column, Resource
from apis.meta.schema.schema import Schema
from apis.meta.schema.structural import Format, Integer, ListOf, String, Struct

KEPT_DAYS: Final = 30
"""The number of days for which refusals are kept, not counting today."""

DEFAULT_DAYS: Final = 7
"""The number of days that a list of refusals covers if `from` is not given, including the last day."""

MAX_WORKLOAD_ROWS: Final = 20
"""The maximum number of per-workload rows for one namespace on one day. Further refusals are counted without
a workload.
"""

PARAMETERS: Final = {
    "from": (
        "string",
        f"The first day in UTC, such as `2026-11-09`. By default, the list covers {DEFAULT_DAYS} days.",
    ),
    "to": ("string", "The last day in UTC, which is included. Defaults to today."),
    "quota": (
        "string",
        "Only the refusals by a quota of this name and by its descendants, as `NAMESPACE/NAME`. The quota "
        "may have been deleted.",
    ),
    "namespace": ("string", "Only the refusals in this namespace. It may have been deleted."),
    "groupBy": (
        "string",
        f"Add up the rows of all days by `{BY_NAMESPACE}` or `{BY_QUOTA}`, with one item for each action. "
        "The sum of a quota includes its descendants.",
    ),
}
"""The query parameters for listing refusals, each with its type and description."""

_CAUSE = {
    "quota": String(doc="The quota that was exceeded, as `NAMESPACE/NAME`."),
    "metric": String(doc="The metric, as it is written in the quota. Empty in the remainder."),
    "reason": String(
        doc=f"`{QUOTA_EXCEEDED}` for a limit, and `{BUDGET_SPENT}` or `{BUDGET_TOO_SMALL}` for a budget. "
        "Empty in the remainder."
    ),
}

REFUSAL_FIELDS: Final = {
    "date": String(doc="The day in UTC."),
    "workload": String(
        doc="The controller of the objects, such as `Deployment/web`, or else the object itself. It is empty "
        f"in the remainder, which counts the requests beyond a namespace's first {MAX_WORKLOAD_ROWS} rows of the day."
    ),
    **_CAUSE,
    "alsoExceeded": ListOf(
        doc="Other limits and budgets that the same requests exceeded.",
        items=Struct(doc="A limit or a budget.", fields=_CAUSE),
    ),
    "action": String(
        doc="`Deny` if the requests were refused, and `Warn` if they were admitted with a warning.",
        enum=tuple(map(str, Action)),
    ),
    "count": Integer(doc="The number of requests. Each is counted in only one row.", minimum=1),
    "lastTime": String(doc="The time of the latest request.", format=Format.DATE_TIME),
}
"""The fields of a Refusal. The items in a UsageReport's `refusals` list have the same fields."""

REFUSAL: Final = Resource(
    GARDEN_V1BETA1,
    kind="Refusal",
    plural="refusals",
    singular="refusal",
    schema=Schema(
        Struct(
            doc="The API requests of one workload on one day that exceeded the same limits or budgets. A list "
            f"has the newest first, and takes the query parameters {', '.join(PARAMETERS)}. "
            f"Refusals are kept for {KEPT_DAYS} days.",
            fields=REFUSAL_FIELDS,
        )
    ),
    columns=(
        Column("Workload", text_cell("workload"), description="The workload or the object."),
        Column("Quota", text_cell("quota"), description="The quota that was exceeded."),
        Column("Metric", text_cell("metric"), description="The metric that was exceeded."),
        Column("Action", text_cell("action"), description="Deny, or Warn if it was admitted."),
        Column("Count", text_cell("count"), type="integer", description="The number of requests."),
        Column(
            "Last Seen",
            text_cell("lastTime"),
            type="date",
            description="Time since the latest refusal.",
        ),
    ),
    verbs=("list",),
    watch_instead="they are recorded outside the watch cache and cannot be watched. List them again instead",
    list_parameters=PARAMETERS,
)
