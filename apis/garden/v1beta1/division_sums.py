"""The schema of the field `sums` in a UsageReport, which says how a quota is divided among its children."""

from typing import Final

from apis.garden.v1beta1.period import Period
from apis.meta.schema.structural import ListOf, QuantityText, String, Struct


def _amount(doc: str) -> QuantityText:
    return QuantityText(doc=doc, canonical=False)


SUMS: Final = ListOf(
    doc="The quota's limits and budgets, compared with those of its children. They cover all its namespaces, "
    "even if the report is for one. The report's own `sums` are on its first page, if it includes "
    "`descendants` and the quota has scope `shared`.",
    items=Struct(
        doc="One limit or budget. The amounts of a budget are in the metric times hours.",
        fields={
            "metric": String(doc="The metric, as the quota spells it."),
            "period": String(
                doc="The period of a budget. It is absent for a limit.",
                enum=tuple(period.value for period in Period),
            ),
            "limit": _amount("The maximum for all its namespaces together, including grants."),
            "limitPerNamespace": _amount(
                "For scope `project`: the maximum for each namespace, without grants."
            ),
            "granted": _amount("The part of `limit` that comes from grants, if any."),
            "used": _amount(
                "The amount in use, or for a budget the amount spent. It is absent for a budget with scope `project`."
            ),
            "givenToChildren": _amount(
                "The sum of `limit` over its children, for the same metric and period. It is absent "
                "if there are no children."
            ),
            "overcommittedBy": _amount(
                "The amount by which `givenToChildren` exceeds `limit`, if it does."
            ),
        },
        required=("metric", "limit"),
    ),
)
