"""What each project has spent in a period, for the reports of page and plugin.

Quotas may count the same objects, as a child and its parent always do. So a project has one row, in which
`project_totals` counts nothing twice, and every column can be added up. Amounts are nanos of a metric times hours.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace

from apis.garden.v1beta1.amounts import PlainUnit
from apis.garden.v1beta1.appliedquota import currency_of
from apis.garden.v1beta1.budget import limited_metrics
from apis.garden.v1beta1.metric_names import COST
from apis.meta.values import Object
from quotaapi.console.names import reported_quota
from quotaapi.console.periods import DayRange
from quotaapi.console.project_totals import ProjectTotal, project_totals
from quotaapi.console.usage_reports import size_metrics


@dataclass(frozen=True, slots=True)
class Bill:
    """The projects that have spent on any of the `quotas`. Their money is rounded to hundredths.

    `units` has each metric that was spent, with `cost` first. `restricted` has the metrics with a limit or a budget.
    """

    period: DayRange
    quotas: Sequence[str]
    rows: Sequence[ProjectTotal]
    units: Mapping[str, PlainUnit]
    restricted: frozenset[str]

    @property
    def main_units(self) -> Mapping[str, PlainUnit]:
        """The columns of a table for people: the cost and the restricted metrics, or else all."""
        wanted = {COST, *self.restricted}
        return {
            metric: unit for metric, unit in self.units.items() if metric in wanted
        } or self.units

    @property
    def total(self) -> ProjectTotal:
        """The sum of the rows. Each amount is first rounded as tables show it, so that their columns add up."""
        spent = {
            metric: sum(unit.rounded(row.spent.get(metric, 0)) for row in self.rows)
            for metric, unit in self.units.items()
        }
        return ProjectTotal("(total)", (), {}, spent)

    @property
    def caveat(self) -> str:
        """A sentence about the rows that are only lower bounds, or ""."""
        names = [row.name for row in self.rows if not row.spent_is_exact]
        some = ", ".join(names[:5]) + (" and others" if names[5:] else "")
        return some and (
            f"The quotas of {some} overlap in part, so these amounts may be too low. "
            "Choose one quota to get an exact report."
        )

    def exported(self) -> list[list[str]]:
        """Returns a header and the rows for a spreadsheet: a column of plain numbers for each metric, and no total."""
        labels = (f"{metric} {unit.name_over_time}".strip() for metric, unit in self.units.items())
        lines = [["from", "to", "project", "exact", *labels]]
        for row in self.rows:
            amounts = (
                format(unit.number(row.spent.get(metric, 0)), ".2f" if unit.is_money else "f")
                for metric, unit in self.units.items()
            )
            exact = "yes" if row.spent_is_exact else "no"
            lines.append([*self.period.parameters.values(), row.name, exact, *amounts])
        return lines


def bill_of(period: DayRange, reports: Sequence[Object]) -> Bill:
    """Returns the bill from UsageReports that have the `projects` of the period."""
    entries = [each for report in reports for each in report["projects"] if each["spent"]]
    sizes, currency = size_metrics(entries), currency_of(*reports)
    metrics = sorted(
        {it for each in entries for it in each["spent"]}, key=lambda it: (it != COST, it)
    )
    units = {it: PlainUnit.of(it, in_bytes=it in sizes, currency=currency) for it in metrics}
    rows = [
        replace(
            row,
            spent={it: units[it].rounded(n) if it == COST else n for it, n in row.spent.items()},
        )
        for row in project_totals(reports)
        if row.spent
    ]
    used = [it for it in reports if any(each["spent"] for each in it["projects"])]
    restricted = frozenset(metric for it in used for metric in limited_metrics(it["spec"]))
    return Bill(period, sorted({*map(reported_quota, used)}), rows, units, restricted)
