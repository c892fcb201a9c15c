"""Sorts and prints the tables of `kubectl quota top` and `quotaapi observe`.

The resource columns only include what is running. Pending pods are counted in a separate column, and the
resources that they request are summarised below the table.

The columns for GPUs, CPUs and memory include both pods and the machines of Gardener clusters (Shoots). This
doesn't count anything twice, because the server never lists a Shoot's machines together with the pods that
run on them.
"""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Final

from apis.garden.v1beta1.common.amounts import PlainUnit, rounded_parts
from apis.garden.v1beta1.common.metric_names import (
    CLAIM_COUNT,
    COST,
    OTHER_ACCELERATORS,
    SUPPORTED,
    canonical_metric,
    counts_as,
    is_fixed_name,
    measured,
)
from apis.garden.v1beta1.common.metric_nouns import amount_phrase, metric_noun
from apis.meta.values import ReadOnlyObject
from quotaapi.console.client.calls import ConsoleError
from quotaapi.console.model.report_values import Amounts
from quotaapi.console.plugin.output.view import Row, View
from quotaapi.console.plugin.output.words import nearest, suggestion
from quotaapi.console.text.names import metric_named, metric_word

NAME: Final = "name"
"""The value of `--sort-by` that sorts by name rather than by a metric."""

TOTAL: Final = "(total)"

_HARDWARE: Final = ("gpu", "cpu", "memory")
"""The columns that combine several metrics. For example, `cpu` includes `requests.cpu`."""

_LEADING: Final = (COST, "gpu", *OTHER_ACCELERATORS, "cpu", "memory", "pods")


@dataclass(frozen=True, slots=True)
class Consumer:
    """One row of a ranking: a namespace, a group of objects, or a single object. Amounts are in nanos.

    `value` represents the row in `-o json`. `cells` are additional text columns, such as the state of a pod.
    """

    name: str
    amounts: Amounts
    value: ReadOnlyObject = field(default_factory=dict)
    pending_count: int = 0
    cells: Row = field(default_factory=dict)


@dataclass(frozen=True, slots=True)
class Ranking:
    """A table that ranks consumers by their usage.

    * `noun` is the heading of the name column.
    * `remainder` is a row that sums up the consumers that aren't listed.
    * `total`, if set, is the sum of the consumers and the remainder.
    * `pending` contains the resources of the objects that are waiting to run.
    * `units` contains each metric's unit, as the server reported it.
    """

    noun: str
    consumers: Sequence[Consumer]
    title: str = ""
    remainder: Consumer | None = None
    total: Consumer | None = None
    pending: Amounts = field(default_factory=dict)
    units: Mapping[str, PlainUnit] = field(default_factory=dict)
    currency: str = ""

    def metrics(self) -> set[str]:
        rows = [self.total] if self.total else self.consumers
        return {metric for row in rows for metric in row.amounts}

    def unit(self, metric: str) -> PlainUnit:
        return self.units.get(metric) or PlainUnit.of(metric)


def sort_metric(word: str, in_use: Iterable[str]) -> str:
    """Converts the value of `--sort-by` to a metric name, or to `NAME` for sorting by name.

    If the value is empty, the most important of the metrics in `in_use` is chosen. Raises ConsoleError if the
    value seems to be misspelled.
    """
    known = set(in_use)
    if not word:
        return next(iter(column_order(known)), NAME)
    metric = metric_named(word)
    if metric == NAME or metric in known or is_fixed_name(metric):
        return metric
    shown = [NAME, *map(metric_word, known)]
    if canonical_metric(metric) and not nearest(word, shown):
        return metric
    unused = [nearest(word, (metric_word(name) for name in SUPPORTED if "<" not in name))]
    names = shown if nearest(word, shown) or not unused[0] else unused
    raise ConsoleError(f"Can't sort by {word}, because nothing here uses it.{suggestion(word, names)}")


def column_order(metrics: Iterable[str], first: str = "") -> list[str]:
    """Returns the table columns for a set of metrics, most important first.

    If `first` is given, its column comes first.
    """
    columns = set(map(_column_of, metrics))
    # Object counts mostly repeat another column, such as `pods`.
    columns -= {f"count/{name}" for name in columns} - {first}
    columns = columns - ({CLAIM_COUNT} - {first}) or columns

    def rank(column: str) -> tuple[bool, int, bool, str]:
        place = _LEADING.index(column) if column in _LEADING else len(_LEADING)
        return column != _column_of(first), place, column.startswith(("limits.", "count/")), column

    return sorted(columns, key=rank)


def _column_of(metric: str) -> str:
    return next((column for column in _HARDWARE if counts_as(metric, column)), metric)


def print_rankings(view: View, rankings: Sequence[Ranking], first: str = "") -> None:
    """Prints the rankings as tables. `first` is the metric to show in the first column of amounts."""
    for number, ranking in enumerate(rankings):
        if number and view.headers:
            view.line("")
        if ranking.title and view.headers:
            view.line(ranking.title, style="bold")
        _print_ranking(view, ranking, first)
        if summary := pending_summary(ranking):
            view.remark(summary)


def _print_ranking(view: View, ranking: Ranking, first: str) -> None:
    parts = [*ranking.consumers, *filter(None, [ranking.remainder])]
    total = ranking.total if len(parts) > 1 and view.headers else None
    rows = [*parts, *filter(None, [total])]
    metrics = column_order(ranking.metrics(), first)
    titles = [_title(metric, metrics, ranking.currency) for metric in metrics]
    # The key of a label may also be the heading of a metric.
    noun = NAME if ranking.noun.lower() in map(str.lower, titles) else ranking.noun
    columns = {noun: [row.name for row in rows]}
    for name in parts[0].cells:
        if any(row.cells.get(name) for row in rows):
            columns[name] = [row.cells.get(name) or "-" for row in rows]
    keep = len(columns) + 1
    for title, metric in zip(titles, metrics, strict=True):
        columns[title] = amount_column(parts, total, metric, ranking.unit(metric))
    important = titles[:3]
    if any(row.pending_count for row in rows):
        columns["Pending"] = [str(row.pending_count) for row in rows]
        important.append("Pending")
    lines = [dict(zip(columns, cells, strict=True)) for cells in zip(*columns.values(), strict=True)]
    view.narrowed(lines, keep=keep, ranked=[*important, *titles[3:]])


def _title(metric: str, among: Sequence[str], currency: str) -> str:
    return f"{currency or COST}/hour" if metric == COST else metric_noun(metric, among)


def amount_column(parts: Sequence[Consumer], total: Consumer | None, metric: str, unit: PlainUnit) -> list[str]:
    """Formats the cells of a metric's column.

    There is one cell for each row in `parts`. If `total` is given, it gets the last cell. The rounding
    ensures that the amounts still add up to the total.
    """
    amounts = [measured(row.amounts, metric) for row in parts]
    if total:
        amounts = [*rounded_parts(amounts, unit.nanos // 100), measured(total.amounts, metric)]
    return [_amount_text(nanos, unit) for nanos in amounts]


def _amount_text(nanos: int, unit: PlainUnit) -> str:
    """Formats an amount without commas, so that scripts can read it."""
    text = unit.text(nanos).replace(",", "")
    return f"{text}Gi" if unit.is_size and nanos else text


def pending_summary(ranking: Ranking) -> str:
    """Returns a sentence about the objects that are waiting to run, or an empty string if there are none."""
    # Gated pods still count as objects, and a running pod may cost less than was reserved for it.
    waiting = [name for name in ranking.pending if name not in (COST, CLAIM_COUNT) and not name.startswith("count/")]
    if not (metrics := column_order(waiting)):
        return ""
    amounts = ", ".join(
        amount_phrase(metric, _amount_text(measured(ranking.pending, metric), ranking.unit(metric)))
        for metric in metrics[: len(_HARDWARE) + 1]
    )
    return f"Pending, and not counted above: {amounts}."
