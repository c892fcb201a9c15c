"""The table of namespaces: what each of them uses now and has spent this month, and its fullest limit."""

from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from decimal import Decimal

from apis.garden.v1beta1.amounts import PlainUnit, metric_noun
from apis.garden.v1beta1.metric_names import COST, measured
from apis.garden.v1beta1.quota import DEFAULT_WARN_AT_PERCENT
from apis.meta.unstructured import own_namespace
from apis.meta.values import Object
from quotaapi.console.bill_values import Amounts, Bill
from quotaapi.console.limits import applied_budgets, applied_limits
from quotaapi.console.names import quota_name_of
from quotaapi.console.page.models.columns import amount_columns
from quotaapi.console.page.models.tables import Cell, TableColumn, amount_cell


@dataclass(frozen=True, slots=True)
class ProjectRow:
    """A namespace with its AppliedQuotas. `spent` includes corrections.

    `under` names a quota if the amounts are only those under it, because the visitor may see no more.
    """

    name: str
    applied: Sequence[Object]
    charged: Amounts
    spent: Amounts
    under: str = ""


def project_rows(
    bills: Iterable[Bill], applied: Iterable[Object], others: Iterable[str]
) -> list[ProjectRow]:
    """Returns a row for each namespace of each bill, and for the idle ones among the AppliedQuotas and `others`."""
    quotas = defaultdict[str, list[Object]](list)
    for quota in applied:
        quotas[own_namespace(quota)].append(quota)
    rows = []
    for bill in bills:
        charged = {row.name: row.charged for row in bill.in_use}
        spent = {row.name: row.net for row in bill.rows if not row.correction}
        rows += [
            ProjectRow(name, quotas[name], charged.get(name, {}), spent.get(name, {}), bill.quota)
            for name in sorted({*charged, *spent})
        ]
    idle = {*quotas, *others} - {row.name for row in rows}
    return rows + [ProjectRow(name, quotas[name], {}, {}) for name in sorted(idle)]


def project_columns(
    rows: Sequence[ProjectRow], next_expiry: Mapping[str, str], currency: str, *, everywhere: bool
) -> list[TableColumn[ProjectRow]]:
    """Returns the columns for these rows. `everywhere` says that the visitor may open any namespace's page."""

    def amount(metric: str, read: Callable[[ProjectRow], int]) -> Callable[[ProjectRow], Cell]:
        return lambda row: amount_cell(PlainUnit.of(metric), read(row))

    def name(row: ProjectRow) -> Cell:
        has_page = everywhere or row.applied or not row.under
        return Cell(
            row.name,
            link=f"/namespaces/{row.name}" if has_page else "",
            note="" if row.applied or row.under else "no quota applies",
        )

    def quotas(row: ProjectRow) -> Cell:
        return Cell(" ".join(sorted(set(map(quota_name_of, row.applied)))))

    clusters = amount("shoots", lambda row: row.charged.get("shoots", 0))
    cost = amount(COST, lambda row: row.spent.get(COST, 0))
    gpu_hours = amount("gpu", lambda row: measured(row.spent, "gpu"))
    optional = [
        TableColumn[ProjectRow]("under", "Counted under", lambda row: Cell(row.under)),
        TableColumn("clusters", "Clusters", clusters, "number"),
        *amount_columns(rows, lambda row: row.charged, currency),
        TableColumn("spent", "Spent", cost, "number", f"{currency} this month".strip()),
        TableColumn("gpu-hours", "GPU hours", gpu_hours, "number", "this month"),
    ]
    return [
        TableColumn("name", "Project", name),
        TableColumn("quotas", "Quotas", quotas, shown=False),
        TableColumn("fullest", "Fullest", _fullest, "number", "limit or budget"),
        *(column for column in optional if any(column.cell(row).text for row in rows)),
        TableColumn(
            "expires", "Next expiry", lambda row: Cell(next_expiry.get(row.name, "")), "expiry"
        ),
    ]


def _fullest(row: ProjectRow) -> Cell:
    percent, noun = max(_percents(row.applied), default=(0, ""))
    if not percent:
        return Cell()
    level = "full" if percent >= 100 else "near" if percent >= DEFAULT_WARN_AT_PERCENT else ""
    return Cell(f"{percent}%", Decimal(percent), note=noun, level=level)


def _percents(applied: Sequence[Object]) -> Iterator[tuple[int, str]]:
    """Yields how full each limit and budget is, and its name. The name says if other namespaces share it."""
    for limit in applied_limits(applied):
        noun = metric_noun(limit.name).rpartition("/")[2]
        yield limit.percent, f"{noun}, shared" if limit.shared else noun
    for budget in applied_budgets(applied):
        noun = metric_noun(budget.name, before="budget")
        yield budget.percent, f"{noun}, shared" if budget.shared else noun
