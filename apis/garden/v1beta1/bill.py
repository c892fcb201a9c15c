"""The Bill kind, which reports the spending of namespaces over a range of days. It is computed on demand and
never stored.

There are three ways to request a bill. They differ only in the permission that they require and in the
spending that they cover:

    bills                                         all namespaces
    namespaces/NS/bills                           one namespace, from its creation onward
    namespaces/NS/quotas/NAME/usage?include=bill  the spending under one quota
"""

from enum import StrEnum
from typing import Final

from apis.garden.v1beta1.amounts import is_size
from apis.garden.v1beta1.bill_outlook import OUTLOOK, TEAMS
from apis.garden.v1beta1.budget import UNITS_DOC
from apis.garden.v1beta1.metric_names import COST
from apis.group import GARDEN_V1BETA1
from apis.meta.columns import text_cell
from apis.meta.resource import Column, Resource
from apis.meta.schema.schema import Schema
from apis.meta.schema.structural import Format, Integer, ListOf, MapOf, QuantityText, String, Struct
from apis.meta.storage.record import Header
from apis.meta.types.names import label_key, label_value
from apis.meta.unstructured import list_at, text_at
from apis.meta.values import Object

BY_NAMESPACE: Final = "namespace"
BY_QUOTA: Final = "quota"
BY_TEAM: Final = "team"
LABEL_PREFIX: Final = "label:"
"""The values of the `groupBy` parameter. To group by a label, the label's key is appended to `LABEL_PREFIX`."""

DAY: Final = "day"
"""The only valid value of the `interval` parameter."""

PAGE_ROWS: Final = 20_000
"""The target page size, in rows, for a bill with `interval=day`. A day is never split, so a page can be larger."""

GROUPS: Final = "groups"
GROUPS_TOTAL: Final = "groupsTotal"
GROUPS_REMAINDER: Final = "groupsRemainder"

MAX_GROUPS: Final = 5000
"""The maximum number of items in `inUse.groups`."""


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


def is_bill_grouping(text: str) -> bool:
    """Returns whether a string is a valid value for a bill's `groupBy` parameter."""
    if text.startswith(LABEL_PREFIX):
        return not label_key(text.removeprefix(LABEL_PREFIX))
    return text in (BY_NAMESPACE, BY_QUOTA, BY_TEAM)


def is_label_filter(text: str) -> bool:
    """Returns whether a string is a valid value for a bill's `label` parameter."""
    key, equals, value = text.partition("=")
    return bool(equals) and not label_key(key) and not label_value(value)


WITHIN_DOC: Final = (
    "Include only the objects of one group, which is given as a grouping and the group's name: "
    f"`workload=shop/Deployment/web`, `creator=ada` or `{LABEL_PREFIX}KEY=VALUE`."
)

PARAMETERS: Final = {
    "from": (
        "string",
        "The first day in UTC, such as `2026-11-09`. Defaults to the first day of the month of `to`.",
    ),
    "to": ("string", "The last day in UTC, which is included. Defaults to today."),
    "quota": (
        "string",
        "Include only the spending under this quota, given as `NAMESPACE/NAME`. You can name a "
        "quota that has been deleted.",
    ),
    "namespace": (
        "string",
        "Include only the spending of this namespace. You can name a namespace that has been "
        "deleted.",
    ),
    "label": (
        "string",
        "Include only the days on which a namespace had this billing label, as `KEY=VALUE`. "
        "`KEY=` selects the days without the label.",
    ),
    "groupBy": (
        "string",
        f"How to group the rows. `{BY_NAMESPACE}`, the default, returns one row for each namespace. "
        f"`{LABEL_PREFIX}KEY` returns one row for each value of that namespace label. "
        f"`{BY_QUOTA}` returns one row for each quota, and these rows can overlap. "
        f"`{BY_TEAM}` returns one row for each team. Namespaces form a team if the same shared quota "
        "is the most specific quota for all of them. Any other namespace is a team of its own.",
    ),
    "outlook": (
        "boolean",
        "Set this to true to add the field `outlook`, which has the forecast for the current month "
        "and the cost of the previous month. This only works for the current month, so omit `from` "
        f"and `to`. You can't combine it with `interval={DAY}` or `groupBy={BY_QUOTA}`. If you set "
        "`metrics`, it must include `cost`.",
    ),
    "interval": (
        "string",
        f"Set this to `{DAY}` to get separate rows for each day. By default, each row is the sum "
        "of all days.",
    ),
    "metrics": ("string", "Return only these metrics, separated by commas."),
    "objectsBy": (
        "string",
        "Also add up the objects that exist now in `inUse.groups`, by `workload`, `creator` or "
        f"`{LABEL_PREFIX}KEY`. For the objects under one quota, read its usage report instead.",
    ),
    "within": ("string", f"Only for `objectsBy`. {WITHIN_DOC}"),
    "sortBy": (
        "string",
        "Sort the groups by their running amount of this metric, highest first. By default, they are sorted by name.",
    ),
    "maxGroups": (
        "integer",
        f"The number of groups to return. The default and the maximum are {MAX_GROUPS}.",
    ),
    "meter": ("string", "The name of the Meter that `prices` are for."),
    "prices": (
        "string",
        "Other `spec.prices` for `meter`, as JSON. `inUse.priceChange` then shows how they would change the "
        "hourly cost. Nothing is stored, and the rest of the bill is not affected.",
    ),
}
"""The query parameters for listing bills, each with its type and description."""


def _amounts(doc: str) -> MapOf:
    return MapOf(doc=doc, values=String(doc="An exact decimal number, such as `12.5` or `-3`."))


def _names(doc: str, item: str) -> ListOf:
    return ListOf(doc=doc, items=String(doc=item))


_ROW_NAME = String(
    doc="The namespace, the value of the label, the team, or the quota as `NAMESPACE/NAME`. It is empty for "
    "spending without the label."
)

_CORRECTION = Struct(
    doc="Present if this row is a Correction. It follows the row that it corrects.",
    fields={
        "name": String(doc="The name of the Correction."),
        "namespace": String(doc="The namespace whose spending it corrects."),
        "date": String(doc="The day whose spending it corrects."),
        "reason": String(doc="The reason for the Correction."),
        "createdBy": String(doc="The user who created the Correction."),
    },
)

_ROW = Struct(
    doc="The spending of one group, or one Correction of that group.",
    fields={
        "name": _ROW_NAME,
        "date": String(doc=f"The day. Present only with `interval={DAY}`."),
        "spent": _amounts(f"The spending, by metric. {UNITS_DOC}"),
        "roundedCost": String(
            doc="The cost with two decimals, rounded so that the rows add up to `total.roundedCost` "
            "exactly. Absent if the row has no cost."
        ),
        "net": _amounts(
            "The sum of `spent` and the group's corrections. Absent if the group has no "
            "corrections."
        ),
        "labels": MapOf(
            doc="The namespace's billing labels on the last day of this row. Present only with "
            f"`groupBy={BY_NAMESPACE}`.",
            values=String(doc="The value of the label."),
        ),
        "correction": _CORRECTION,
    },
)

_PRESENT = {
    "charged": _amounts("The amounts that are in use, whether running or pending."),
    "running": _amounts("The amounts that are running. These are being billed."),
    "pending": _amounts("The part of `charged` that is pending. It is not billed until it runs."),
}


def _quantities(doc: str) -> MapOf:
    return MapOf(doc=doc, values=QuantityText(doc="The amount of the metric."))


_OBJECT_SUMS = {
    "count": Integer(doc="The number of objects, including finished and gated pods.", minimum=0),
    "runningCount": Integer(doc="The number of objects that are running.", minimum=0),
    "pendingCount": Integer(doc="The number of objects that are waiting to run.", minimum=0),
    "charged": _quantities(_PRESENT["charged"].doc),
    "running": _quantities(_PRESENT["running"].doc),
    "pending": _quantities(_PRESENT["pending"].doc),
}

OBJECT_GROUP: Final = Struct(
    doc="The objects that have the same workload, creator or value of a label.",
    fields={
        "name": String(
            doc="The value, or empty for the objects without one. A workload begins with its namespace, "
            "as in `shop/Deployment/web`."
        ),
        **_OBJECT_SUMS,
    },
)

_SUM_OF_GROUPS = {"groupCount": Integer(doc="The number of groups.", minimum=0), **_OBJECT_SUMS}

GROUP_SUMMARY: Final = {
    GROUPS_TOTAL: Struct(
        doc="The sum of all groups, including those that are not listed.", fields=_SUM_OF_GROUPS
    ),
    GROUPS_REMAINDER: Struct(
        doc="The sum of the groups after the last one that is listed. Absent if there are none.",
        fields=_SUM_OF_GROUPS,
    ),
}
"""The schema of two fields that accompany a list of object groups: the sum of all groups, and the sum of the
groups that were cut off.
"""
_PRICE_CHANGE = Struct(
    doc="The hourly cost of the Meter's running objects in the bill's namespaces. Present only with `prices`.",
    fields={
        "objects": Integer(doc="The number of running objects.", minimum=0),
        "before": String(doc="What they cost per hour now, as an exact decimal number."),
        "after": String(doc="What they would cost per hour at the given prices."),
        "warnings": _names("Reasons why the real cost may differ from `after`.", "A sentence."),
    },
)

_IN_USE = Struct(
    doc="The amounts in use at `observedTime`, grouped like `rows`. Present only if `to` is today or later. The rows and their total "
    "leave out the CPUs, memory and GPUs that pods request inside Shoots, because they include the Shoots' machines.",
    fields={
        "rows": ListOf(
            doc="The groups, ordered by name.",
            items=Struct(
                doc="The usage of one group.",
                fields={
                    "name": _ROW_NAME,
                    **_PRESENT,
                    "quotas": _names(
                        "The quotas that select the namespace. A bill for one quota lists only that quota and its descendants. "
                        f"Present only with `groupBy={BY_NAMESPACE}`.",
                        "A quota, as `NAMESPACE/NAME`.",
                    ),
                    "labels": MapOf(
                        doc=f"The namespace's billing labels. Present only with `groupBy={BY_NAMESPACE}`.",
                        values=String(doc="The value of the label."),
                    ),
                },
            ),
        ),
        "total": Struct(
            doc=f"The sum of the rows. Absent with `groupBy={BY_QUOTA}`.", fields=_PRESENT
        ),
        GROUPS: ListOf(
            doc="The sums of the objects in the bill's namespaces. Present only with `objectsBy`.",
            items=OBJECT_GROUP,
        ),
        **GROUP_SUMMARY,
        "priceChange": _PRICE_CHANGE,
    },
)

BILL_FIELDS: Final = {
    "from": String(doc="The first day that this bill covers, in UTC."),
    "to": String(doc="The last day that this bill covers, in UTC."),
    "observedTime": String(
        doc="The time up to which spending is counted.", format=Format.DATE_TIME
    ),
    "currency": String(
        doc="The currency of `cost`. Present only if the server runs with `--currency`."
    ),
    "groupBy": String(doc="How the rows are grouped. See the query parameter of the same name."),
    "billingLabels": _names(
        "The namespace labels that are recorded with each day, as set by the server's "
        "`--billing-labels` flag.",
        "The key of a label.",
    ),
    "units": MapOf(
        doc="The unit of every metric in this bill.",
        values=String(doc="How to format the metric's amounts.", enum=tuple(map(str, Unit))),
    ),
    "restricted": _names(
        "The metrics that have a limit or a budget in the current quotas of this bill's namespaces. If the bill is for one "
        "quota, only that quota and its descendants count.",
        "The name of a metric.",
    ),
    "warnings": _names(
        "Warnings that explain why this bill may be incomplete or differ from what you expect.",
        "A sentence.",
    ),
    "rows": ListOf(
        doc="The groups and their corrections, ordered by date and name. They add up to `total`.",
        items=_ROW,
    ),
    "total": Struct(
        doc=f"The sum of all rows. Absent with `groupBy={BY_QUOTA}`, because several quotas can "
        "cover the same spending.",
        fields={
            "spent": _amounts("The spending including corrections, by metric."),
            "roundedCost": String(doc="The cost with two decimals. Absent if no row has a cost."),
        },
    ),
    "days": ListOf(
        doc=f"The total of each day on which something was spent. Absent with `groupBy={BY_QUOTA}`.",
        items=Struct(
            doc="The total of one day.",
            fields={
                "date": String(doc="The day in UTC."),
                "spent": _amounts("The spending including corrections, by metric."),
            },
        ),
    ),
    "inUse": _IN_USE,
    "teams": TEAMS,
    "outlook": OUTLOOK,
}
"""The fields of a Bill. A UsageReport contains the same fields under `bill`."""


def _cost(obj: Object, _header: Header) -> object:
    cost = text_at(obj, "total", "roundedCost")
    return f"{cost} {text_at(obj, 'currency')}".rstrip() if cost else None


def _corrections(obj: Object, _header: Header) -> object:
    return len({row["correction"]["name"] for row in list_at(obj, "rows") if "correction" in row})


BILL: Final = Resource(
    GARDEN_V1BETA1,
    kind="Bill",
    plural="bills",
    singular="bill",
    schema=Schema(
        Struct(
            doc="A Bill reports the spending of one namespace or of all namespaces, by default in "
            "the current month. A list always has exactly one Bill, which the server computes "
            f"from the query parameters {', '.join(PARAMETERS)}. `kubectl quota report` shows its "
            "rows.",
            fields=BILL_FIELDS,
        )
    ),
    columns=(
        Column("From", text_cell("from"), description="The first day."),
        Column("To", text_cell("to"), description="The last day."),
        Column("Cost", _cost, description="The total cost, including corrections."),
        Column(
            "Corrections", _corrections, type="integer", description="The number of corrections."
        ),
    ),
    verbs=("list",),
    watch_instead="they are computed on demand and cannot be watched. List them again instead",
    list_parameters=PARAMETERS,
)
