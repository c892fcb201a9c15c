"""The columns of the tables of charged objects, and the columns of amounts that other tables share."""

from collections import Counter
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Final, TypeVar

from apis.garden.v1beta1.amounts import PlainUnit, metric_noun, metric_title
from apis.garden.v1beta1.metric_names import COST, canonical_metric, counts_as, measured
from apis.meta.types.quantity import NANOS
from quotaapi.console.charged import CLUSTER, ChargedObject
from quotaapi.console.object_reader import ChargedObjects
from quotaapi.console.page.models.tables import Cell, TableColumn, summed_column

T = TypeVar("T")

_PENDING: Final = "pending:"
_MAX_SHOWN_AMOUNTS: Final = 4
_MAX_SHOWN_PENDING: Final = 2
_MAX_USUAL_METRICS: Final = 7
_MAX_EXPORTED_METRICS: Final = 64
_COUNTS: Final = ("shoots", "quotaclaims", "pods", "services", "persistentvolumeclaims")


@dataclass(frozen=True, slots=True)
class _Measure:
    """A thing that clusters and pods are charged under different metrics. `key` is the metric of clusters."""

    key: str
    title: str

    def covers(self, metric: str) -> bool:
        return counts_as(metric, self.key)

    def of(self, amounts: Mapping[str, int]) -> int:
        return measured(amounts, self.key)


_GPUS: Final = _Measure("gpu", "GPUs")
_MEASURES: Final = (
    _Measure(COST, "Cost"),
    _GPUS,
    _Measure("cpu", "CPUs"),
    _Measure("memory", "Memory"),
    _Measure("requests.storage", "Storage"),
)
_BINDING: Final = TableColumn[ChargedObject](
    "binding", "Binding", lambda row: Cell(row.binding), shown=False
)


def charged_columns(
    rows: Sequence[ChargedObject], currency: str = "", *, show_namespace: bool = True
) -> list[TableColumn[ChargedObject]]:
    """Returns the columns for these objects. A metered object's cluster is named only if there are several."""
    running = amount_columns(rows, lambda row: row.running, currency)
    pending = pending_columns(rows, lambda row: row.pending)
    amounts = [*running, *pending]
    shown = {column.key.removeprefix(_PENDING) for column in amounts if column.shown}
    typed = any(row.type != CLUSTER for row in rows)
    several = len({row.in_cluster for row in rows if not row.shoot} - {""}) > 1

    def name(row: ChargedObject) -> Cell:
        place = row.place if several or row.shoot else row.place.removeprefix(row.in_cluster)
        kind = f"{row.type} of {row.workload}" if row.workload else row.type
        about = [f"{kind} in {place.lstrip('/')}" if place else kind] if typed else []
        about += [row.not_running.lower()] if row.not_running else []
        about += ["being deleted"] if row.terminating else []
        if row.type != CLUSTER and not any(_is_shown(it, shown) for it in row.amounts):
            about += [_amount_text(it, row.amounts[it]) for it in _own_metrics(row.amounts)]
        return Cell(row.name, link=row.link, note=" · ".join(about))

    return [
        TableColumn("name", "Name", name),
        TableColumn("type", "Type", lambda row: Cell(row.type), shown=False),
        TableColumn(
            "project", "Namespace", lambda row: namespace_cell(row.namespace), shown=show_namespace
        ),
        TableColumn("owner", "Owner", lambda row: Cell(row.owner)),
        TableColumn("place", "In", lambda row: Cell(row.place), shown=False),
        *([_BINDING] if not rows or any(row.binding for row in rows) else ()),
        *amounts,
        TableColumn("expires", "Expires", lambda row: Cell(row.expires), "expiry"),
    ]


def first_order(found: ChargedObjects) -> str:
    """Returns the order in which a table of objects begins: clusters by their expiry, and others by their size."""
    if all(row.type == CLUSTER or row.expires for row in found.objects):
        return "expires"
    # Of objects that were cut off, only the largest by `largest_by` are sure to be there.
    return f"-{_GPUS.key if found.cut else main_measure(row.running for row in found.objects)}"


def main_measure(amounts: Iterable[Mapping[str, int]]) -> str:
    """Returns the metric that best tells which is the largest: `cost` or `gpu` if any has that, and otherwise `cpu`."""
    metrics = {metric for each in amounts for metric, nanos in each.items() if nanos}
    return next((it for it in (COST, _GPUS.key) if any(counts_as(m, it) for m in metrics)), "cpu")


def largest_by(query: Mapping[str, str], key: str) -> str:
    """Returns the metric whose largest objects the table `key` needs: the one that it is sorted by.

    Otherwise it is `gpu`, since few objects have GPUs, and the table would lack their column.
    """
    column = query.get(f"{key}-sort", "").removeprefix("-")
    return canonical_metric(column.removeprefix(_PENDING)) or _GPUS.key


def amount_columns(
    rows: Sequence[T],
    amounts: Callable[[T], Mapping[str, int]],
    currency: str,
    total: Mapping[str, int] | None = None,
) -> list[TableColumn[T]]:
    """Returns columns for the usual measures, and then for the most common other metrics. Only the first are shown.

    With the server's `total`, the columns have a total to which their rows add up.
    """
    by_row = {id(row): amounts(row) for row in rows}
    metrics = Counter(metric for nanos in by_row.values() for metric in _own_metrics(nanos))
    usual = [measure for measure in _MEASURES if any(map(measure.covers, metrics))]
    others = [
        _Measure(metric, metric_title(metric, metrics))
        for metric, _ in metrics.most_common(_MAX_EXPORTED_METRICS)
        if not any(measure.covers(metric) for measure in usual)
    ]

    def column(number: int, measure: _Measure) -> TableColumn[T]:
        nanos = {key: measure.of(of_row) for key, of_row in by_row.items()}
        unit = replace(_unit_of(measure.key, nanos.values()), currency=currency)
        summed = None if total is None else measure.of(total)
        found = summed_column(
            measure.key, measure.title, unit, rows, lambda row: nanos[id(row)], summed
        )
        is_among_first = number < max(_MAX_SHOWN_AMOUNTS, len(usual))
        return replace(found, shown=is_among_first and not measure.key.startswith("limits."))

    others.sort(key=lambda measure: measure.key.startswith("limits."))
    return [column(number, measure) for number, measure in enumerate((*usual, *others))]


def pending_columns(
    rows: Sequence[T],
    amounts: Callable[[T], Mapping[str, int]],
    total: Mapping[str, int] | None = None,
) -> list[TableColumn[T]]:
    """Returns the columns for amounts that are reserved but not running. There is none for the cost, since those cost nothing."""
    usual = {measure.key for measure in _MEASURES}
    columns = [column for column in amount_columns(rows, amounts, "", total) if column.key != COST]
    return [
        replace(
            column,
            key=_PENDING + column.key,
            title=f"Pending {metric_noun(column.key)}",
            shown=column.key in usual and number < _MAX_SHOWN_PENDING,
            style="pending",
        )
        for number, column in enumerate(columns)
    ]


def main_metrics(metrics: Collection[str], restricted: Collection[str]) -> list[str]:
    """Returns the metrics that deserve a column, in the order of `amount_columns`.

    The usual measures always have one. If there are only a few of those, metrics with a limit or a budget follow.
    """
    usual = [metric for measure in _MEASURES for metric in metrics if measure.covers(metric)]
    others = [metric for metric in metrics if metric in restricted and metric not in usual]
    wanted = [*usual, *others] or list(metrics)
    return wanted[: max(_MAX_SHOWN_AMOUNTS, min(len(usual), _MAX_USUAL_METRICS))]


def _own_metrics(amounts: Iterable[str]) -> list[str]:
    """Leaves out the metrics that only count the object itself."""
    return [it for it in amounts if it not in _COUNTS and not it.startswith("count/")]


def _is_shown(metric: str, keys: set[str]) -> bool:
    return metric in keys or any(it.key in keys and it.covers(metric) for it in _MEASURES)


def _amount_text(metric: str, nanos: int) -> str:
    unit = _unit_of(metric, [nanos])
    return f"{metric_title(metric)}: {unit.text(nanos)} {unit.name}".strip()


def namespace_cell(name: str) -> Cell:
    return Cell(name, link=f"/namespaces/{name}")


def _unit_of(metric: str, amounts: Iterable[int]) -> PlainUnit:
    """Returns a metric's unit. A metric that the server does not know is a size if it comes in whole MiB."""
    in_bytes = "/" in metric and all(nanos % (2**20 * NANOS) == 0 for nanos in amounts)
    return PlainUnit.of(metric, in_bytes=in_bytes)
