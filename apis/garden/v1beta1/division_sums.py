"""The schema of the `sums` field in a UsageReport, which shows how a quota is divided among its children."""

from typing import Final

from apis.garden.v1beta1.period import Period
from apis.meta.schema.structural import ListOf, QuantityText, String, Struct


def _amount(doc: str) -> QuantityText:
    return QuantityText(doc=doc)


SUMS: Final = ListOf(
    doc="The quota's limits and budgets, compared with those of its child quotas. They cover all "
    "of the quota's namespaces, even if the report is for only one. The top-level `sums` field "
    "appears on the report's first page, if the report includes `descendants` and the quota has "
    "scope `shared`.",
    items=Struct(
        doc="One limit or budget. The amounts of a budget are the metric multiplied by hours.",
        fields={
            "metric": String(doc="The name of the metric, as it is written in the quota."),
            "period": String(
                doc="The period of a budget. It is absent for a limit.",
                enum=tuple(period.value for period in Period),
            ),
            "limit": _amount(
                "The maximum for all of the quota's namespaces together, including grants."
            ),
            "limitPerNamespace": _amount(
                "For scope `project`: the maximum for each namespace, without grants."
            ),
            "granted": _amount("The part of `limit` that comes from grants, if any."),
            "used": _amount(
                "The amount in use, or for a budget the amount spent. It is absent for a budget with scope `project`."
            ),
            "givenToChildren": _amount(
                "The sum of the child quotas' `limit` for the same metric and period. Absent if "
                "there are no child quotas."
            ),
            "overcommittedBy": _amount(
                "The amount by which `givenToChildren` exceeds `limit`, if it does."
            ),
        },
        required=("metric", "limit"),
    ),
)
