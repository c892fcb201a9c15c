"""The schemas of a Bill's `teams` and `outlook` fields.

`teams` lists the teams and their limits. `outlook` contains the spending forecast for the month.
"""

from typing import Final

from apis.garden.v1beta1.common import BELOW_THRESHOLD, EXHAUSTED, NEAR_LIMIT, Action
from apis.garden.v1beta1.period import Period
from apis.meta.schema.structural import Format, ListOf, MapOf, String, Struct

MEASURES: Final = ("gpu", "cpu", "memory")
"""The keys of the `limits` map that a Bill reports for each team."""

_QUOTA = String(doc="The quota that sets it, as `NAMESPACE/NAME`.")
_METRIC = String(doc="The metric that the quota restricts.")
_STATE = String(
    doc="How much is used, compared with the quota's `warnAtPercent`.",
    enum=(BELOW_THRESHOLD, NEAR_LIMIT, EXHAUSTED),
)

_LIMIT = Struct(
    doc="The lowest limit that counts exactly what the team has in use.",
    fields={
        "quota": _QUOTA,
        "metric": _METRIC,
        "hard": String(doc="The limit including grants, as an exact decimal number."),
        "state": _STATE,
    },
)

_BUDGET = Struct(
    doc="The team's own budget that runs out first. Its amounts are as in a Quota's `status.budget`.",
    fields={
        "quota": _QUOTA,
        "metric": _METRIC,
        "period": String(doc="The period of the budget.", enum=tuple(map(str, Period))),
        "state": _STATE,
        "hard": String(doc="The budget including grants."),
        "spent": String(doc="The amount that was spent in the current period."),
        "overdrawn": String(doc="The amount by which the budget is exceeded, if it is."),
        "running": String(doc="The amount that is being spent per hour."),
        "exhaustionTime": String(
            doc="When the budget runs out at this rate. Absent if it renews before that.",
            format=Format.DATE_TIME,
        ),
    },
)

TEAMS: Final = ListOf(
    doc="The teams that exist at `observedTime`, ordered by name. Present only with `groupBy=team`, and only with `inUse`.",
    items=Struct(
        doc="The namespaces of one shared quota, or a namespace on its own.",
        fields={
            "name": String(doc="The quota as `NAMESPACE/NAME`, or the namespace."),
            "namespaces": ListOf(doc="The team's namespaces.", items=String(doc="A namespace.")),
            "quota": String(doc="The team's narrowest quota. Absent if no quota restricts it."),
            "action": String(doc="The action of that quota.", enum=tuple(map(str, Action))),
            "limits": MapOf(doc=f"The team's own limits on {', '.join(MEASURES)}.", values=_LIMIT),
            "budget": _BUDGET,
        },
    ),
)


def _cost(doc: str) -> String:
    return String(doc=f"{doc} It has two decimals.")


def _days(doc: str) -> ListOf:
    day = Struct(
        doc="The cost of one day.",
        fields={"date": String(doc="The day in UTC."), "cost": _cost("The cost.")},
    )
    return ListOf(doc=doc, items=day)


OUTLOOK: Final = Struct(
    doc="The forecast for the current month, and the previous month. Present only with `outlook=true`.",
    fields={
        "forecast": _cost(
            "The cost of the whole month, if what is running now keeps running and nothing else starts."
        ),
        "rows": ListOf(
            doc="The cost of each group, ordered by name. The rows add up to `total.roundedCost` and to `forecast`.",
            items=Struct(
                doc="The cost of one group, including its corrections.",
                fields={
                    "name": String(doc="The name of the group, as in the bill's `rows`."),
                    "spent": _cost("The cost so far."),
                    "forecast": _cost("The cost of the whole month."),
                },
            ),
        ),
        "days": _days("The cost that is still to come, for today and for each remaining day."),
        "previous": Struct(
            doc="The previous month. Absent if it had no cost.",
            fields={
                "total": _cost("The cost of the whole month."),
                "days": _days("The days that had a cost."),
            },
        ),
    },
)
