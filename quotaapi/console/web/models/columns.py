"""Defines the columns for tables of objects that count against quotas.

The columns that show amounts, such as CPUs and memory, are also used by other tables.
"""

from collections import Counter
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from dataclasses import replace
from functools import lru_cache
from typing import Final

from apis.garden.v1beta1.common.amounts import PlainUnit
from apis.garden.v1beta1.common.metric_names import COST, OTHER_ACCELERATORS, canonical_metric, counts_as, measured
from apis.garden.v1beta1.common.metric_nouns import main_metrics_in, metric_noun, metric_title
from apis.meta.types.quantity import NANOS
from quotaapi.console.model.charged import CLUSTER, ChargedObject
from quotaapi.console.readers.object_reader import ChargedObjects
from quotaapi.console.web.models.tables import Cell, TableColumn, summed_column

NO_QUOTA: Final = "(no quota)"

_PENDING: Final = "pending:"
_MAX_SHOWN_AMOUNTS: Final = 4
_MAX_SHOWN_PENDING: Final = 2
_MAX_USUAL_METRICS: Final = 8
_MAX_EXPORTED_METRICS: Final = 64
_COUNTS: Final = ("shoots", "quotaclaims", "pods", "services", "persistentvolumeclaims")

_GPUS: Final = "gpu"
_MEASURES: Final = (COST, _GPUS, *OTHER_ACCELERATORS, "cpu", "memory", "requests.storage")
"""The resources that get one column each, although several metrics may measure them.

For example, the column `cpu` covers a Shoot's `cpu` and a pod's `requests.cpu`.
"""
_BINDING: Final = TableColumn[ChargedObject]("binding", "Binding", lambda row: Cell(row.binding), shown=False)


def charged_columns(
    rows: Sequence[ChargedObject], currency: str = "", *, show_namespace: bool = True
) -> list[TableColumn[ChargedObject]]:
    """Returns the columns for a table of objects that count against quotas.

    The name of an object's cluster is only shown if the objects are spread over several clusters.
    """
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
        if row.type != CLUSTER and not any(_is_shown(metric, shown) for metric in row.amounts):
            about += [_amount_text(metric, row.amounts[metric]) for metric in _own_metrics(row.amounts)]
        return Cell(row.name, link=row.link, note=" · ".join(about))

    return [
        TableColumn("name", "Name", name),
        TableColumn("type", "Type", lambda row: Cell(row.type), shown=False),
        TableColumn("namespace", "Namespace", lambda row: namespace_cell(row.namespace), shown=show_namespace),
        TableColumn("owner", "Creator", lambda row: Cell(row.owner)),
        TableColumn("place", "In", lambda row: Cell(row.place), shown=False),
        *([_BINDING] if not rows or any(row.binding for row in rows) else ()),
        *amounts,
        TableColumn("expires", "Expires", lambda row: Cell(row.expires, note=row.ends_early), "expiry"),
    ]


def first_order(found: ChargedObjects) -> str:
    """Returns the default sort order for a table of objects.

    Clusters are sorted by expiration, and anything else by size.
    """
    if all(row.type == CLUSTER or row.expires for row in found.objects):
        return "expires"
    # If the list was truncated, only the largest objects by the metric from `largest_by` are certain to be in
    # it.
    return f"-{_GPUS if found.cut else main_measure(row.running for row in found.objects)}"


def main_measure(amounts: Iterable[Mapping[str, int]]) -> str:
    """Chooses the metric by which to rank objects.

    That is `cost` if any object has a cost. Otherwise it is `gpu` if any object uses GPUs, and `cpu` if none
    does.
    """
    metrics = {metric for by_metric in amounts for metric, nanos in by_metric.items() if nanos}
    return next((key for key in (COST, _GPUS) if any(counts_as(metric, key) for metric in metrics)), "cpu")


def largest_by(query: Mapping[str, str], key: str) -> str:
    """Chooses the metric by which the server ranks objects, in case there are too many to read them all.

    Only the objects that use the most of this metric are then read. If the user has sorted the table named
    `key` by a metric, that metric is chosen.

    The default is `gpu`. Few objects have GPUs, so with another metric they might all be left out, and the
    table would lose its GPU column.
    """
    column = query.get(f"{key}-sort", "").removeprefix("-")
    return canonical_metric(column.removeprefix(_PENDING)) or _GPUS


def amount_columns[T](
    rows: Sequence[T], amounts: Callable[[T], Mapping[str, int]], currency: str, total: Mapping[str, int] | None = None
) -> list[TableColumn[T]]:
    """Returns a table column for each metric that the rows use.

    The standard resources, such as CPUs and memory, come first, followed by the most common other metrics.
    Only the first few columns are displayed, and the rest appear only in the CSV export. If you pass the
    `total` that the server computed, each column shows a total too.
    """
    by_row = {id(row): amounts(row) for row in rows}
    metrics = Counter(metric for nanos in by_row.values() for metric in _own_metrics(nanos))
    usual = [measure for measure in _MEASURES if any(counts_as(metric, measure) for metric in metrics)]
    others = [
        metric
        for metric, _ in metrics.most_common(_MAX_EXPORTED_METRICS)
        if not any(counts_as(metric, measure) for measure in usual)
    ]

    def column(number: int, measure: str) -> TableColumn[T]:
        nanos = {key: measured(of_row, measure) for key, of_row in by_row.items()}
        unit = replace(_unit_of(measure, nanos.values()), currency=currency)
        summed = None if total is None else measured(total, measure)
        title = metric_title(measure, () if measure in usual else metrics)
        found = summed_column(measure, title, unit, rows, lambda row: nanos[id(row)], summed)
        is_among_first = number < max(_MAX_SHOWN_AMOUNTS, len(usual))
        return replace(found, shown=is_among_first and not measure.startswith("limits."))

    others.sort(key=lambda measure: measure.startswith("limits."))
    return [column(number, measure) for number, measure in enumerate((*usual, *others))]


def pending_columns[T](
    rows: Sequence[T], amounts: Callable[[T], Mapping[str, int]], total: Mapping[str, int] | None = None
) -> list[TableColumn[T]]:
    """Returns the columns for the usage of pending objects.

    These objects count against quotas, but aren't running yet.

    There is no cost column, because pending objects cost nothing.
    """
    columns = [column for column in amount_columns(rows, amounts, "", total) if column.key != COST]
    return [
        replace(
            column,
            key=_PENDING + column.key,
            title=f"Pending {metric_noun(column.key)}",
            shown=column.key in _MEASURES and number < _MAX_SHOWN_PENDING,
            style="pending",
        )
        for number, column in enumerate(columns)
    ]


def main_metrics(metrics: Collection[str], restricted: Collection[str]) -> list[str]:
    """Chooses the metrics that get a column in a bill, most important first.

    The standard resources, such as CPUs and memory, always get a column. If that leaves space, it is filled
    with metrics from `restricted`. These are the metrics that have a limit or a budget.
    """
    usual = main_metrics_in(metrics)
    if "requests.storage" in metrics:
        usual.append("requests.storage")
    others = [metric for metric in metrics if metric in restricted and metric not in usual]
    wanted = [*usual, *others] or list(metrics)
    return wanted[: max(_MAX_SHOWN_AMOUNTS, min(len(usual), _MAX_USUAL_METRICS))]


def _own_metrics(amounts: Iterable[str]) -> list[str]:
    """Returns the names of the metrics in `amounts`. Object counts, such as `pods`, are left out."""
    return [metric for metric in amounts if metric not in _COUNTS and not metric.startswith("count/")]


def _is_shown(metric: str, keys: set[str]) -> bool:
    return metric in keys or any(measure in keys and counts_as(metric, measure) for measure in _MEASURES)


@lru_cache(maxsize=1024)  # A search formats the amounts of thousands of pods, and replicas have the same ones.
def _amount_text(metric: str, nanos: int) -> str:
    unit = _unit_of(metric, [nanos])
    return f"{metric_title(metric)}: {unit.text(nanos)} {unit.name}".strip()


def pending_note(nanos: int, text: str) -> str:
    """Returns the note below an amount of which `nanos` are pending, or "" if none are. `text` is that part."""
    return f"of which {text} pending" if nanos else ""


def namespace_cell(name: str) -> Cell:
    return Cell(name, link=f"/namespaces/{name}")


def _unit_of(metric: str, amounts: Iterable[int]) -> PlainUnit:
    """Returns the display unit of a metric.

    An unknown metric is treated as a size if all of its amounts are whole MiB.
    """
    in_bytes = "/" in metric and all(nanos % (2**20 * NANOS) == 0 for nanos in amounts)
    return PlainUnit.of(metric, in_bytes=in_bytes)
