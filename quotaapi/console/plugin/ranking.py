"""Sorts and prints the tables of `kubectl quota top`."""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Final

from apis.garden.v1beta1.amounts import in_one_unit
from apis.garden.v1beta1.metric_names import (
    CLAIM_COUNT,
    COST,
    DEVICES_OF_CLASS,
    SUPPORTED,
    canonical_metric,
    counts_as,
    is_fixed_name,
    measured,
)
from apis.meta.types.quantity import Quantity
from apis.meta.values import Object
from quotaapi.console.calls import ConsoleError
from quotaapi.console.charged import nanos_by_metric
from quotaapi.console.limits import AppliedLimit, applied_limits
from quotaapi.console.names import metric_named, metric_word
from quotaapi.console.plugin.view import Row, View
from quotaapi.console.plugin.words import nearest, suggestion

NAME: Final = "name"
"""The value of `--sort-by` that is not a metric."""

_LEADING: Final = (COST, "gpu", "cpu", "memory")
"""The metrics whose columns come first. `cpu` also stands for `requests.cpu`, and so on."""


@dataclass(frozen=True, slots=True)
class Consumer:
    """An object or a namespace. `cells` are its further columns, and `value` is what `-o` prints for it."""

    name: str
    amounts: Mapping[str, str]
    value: Object
    cells: Row = field(default_factory=dict)


@dataclass(frozen=True, slots=True)
class Ranking:
    """A table. `noun` heads the column of names. The AppliedQuotas of the rows tell which metrics matter, and their units.

    `currency` is for rows that may have no quota.
    """

    noun: str
    consumers: Sequence[Consumer]
    title: str = ""
    applied: Sequence[Object] = ()
    currency: str = ""

    def metrics(self) -> set[str]:
        return {metric for each in self.consumers for metric in each.amounts}


def sort_metric(word: str, rankings: Sequence[Ranking]) -> str:
    """Returns the metric that `--sort-by` names, or NAME. Raises KubeError if the word seems misspelt."""
    metric = metric_named(word)
    known = {it for each in rankings for it in each.metrics()}
    if metric == NAME or metric in known or is_fixed_name(metric):
        return metric
    shown = [NAME, *map(metric_word, known)]
    if canonical_metric(metric) and not nearest(word, shown):
        return metric
    unused = [nearest(word, (metric_word(name) for name in SUPPORTED if "<" not in name))]
    names = shown if nearest(word, shown) or not unused[0] else unused
    raise ConsoleError(f"Nothing here is charged {word}.{suggestion(word, names)}")


def in_order(metrics: Iterable[str], first: str = "") -> list[str]:
    """Returns metrics in the order of their columns: `first`, the leading ones, other amounts, counts, and limits."""

    def rank(metric: str) -> tuple[bool, int, bool, bool, str]:
        like = "gpu" if metric.endswith(DEVICES_OF_CLASS) else metric
        place = next((n for n, it in enumerate(_LEADING) if counts_as(like, it)), len(_LEADING))
        is_count = metric == CLAIM_COUNT or metric.startswith("count/")
        return not counts_as(metric, first), place, metric.startswith("limits."), is_count, metric

    return sorted(metrics, key=rank)


def leading(metrics: Iterable[str]) -> str:
    """Returns the metric by which a table is sorted unless the user chooses one."""
    return next(iter(in_order(metrics)), NAME)


def ordered(ranking: Ranking, metric: str = "") -> Ranking:
    """Sorts a table by a metric with the largest first, as the server does, and then by name."""
    metric = metric or leading(ranking.metrics())

    def key(each: Consumer) -> tuple[int, str]:
        return -measured(nanos_by_metric(each.amounts), metric), each.name

    return replace(ranking, consumers=sorted(ranking.consumers, key=key))


def print_rankings(view: View, rankings: Sequence[Ranking], first: str = "") -> None:
    """Prints the tables, beginning with the metric `first`. A narrow terminal keeps the metrics nearest to their limits."""
    for number, ranking in enumerate(rankings):
        if number and view.headers:
            view.line("")
        if ranking.title and view.headers:
            view.line(ranking.title, style="bold")
        by_percent = sorted(applied_limits(ranking.applied), key=lambda it: it.percent)
        consumers = ranking.consumers
        limits = {it.metric: it for it in by_percent}
        metrics = in_order(_distinct(ranking.metrics(), {first, *limits}), first)
        further = [name for name in consumers[0].cells if any(it.cells[name] for it in consumers)]
        # The key of a label may also be the name of a metric.
        noun = NAME if ranking.noun in map(metric_word, metrics) else ranking.noun
        columns = {noun: [each.name for each in consumers]}
        columns |= {name: [each.cells[name] or "-" for each in consumers] for name in further}
        columns |= {metric_word(it): _column(it, consumers, limits.get(it)) for it in metrics}
        rows = [
            dict(zip(columns, cells, strict=True)) for cells in zip(*columns.values(), strict=True)
        ]
        metrics.sort(key=lambda it: -limits[it].percent if it in limits else 1)
        view.narrowed(rows, keep=len(further) + 2, ranked=list(map(metric_word, metrics)))


def _distinct(metrics: set[str], wanted: set[str]) -> set[str]:
    """Leaves out the metrics that would repeat another column, unless they are `wanted`.

    Of twins such as `pods` and `count/pods`, one stays. The number of claims repeats that of metered objects, so it
    stays only if nothing else does.
    """
    for name in [it for it in metrics if f"count/{it}" in metrics]:
        metrics -= {f"count/{name}"} if f"count/{name}" not in wanted else {name} - wanted
    return metrics - ({CLAIM_COUNT} - wanted) or metrics


def _column(metric: str, consumers: Sequence[Consumer], limit: AppliedLimit | None) -> list[str]:
    """Formats the amounts of a metric in one unit. A limit tells that a name such as example.com/disk is in bytes."""
    amounts = [Quantity.parse(each.amounts.get(metric, "0")) for each in consumers]
    largest = max(amounts, key=lambda each: each.nanos)
    if limit and limit.limit.format == "BinarySI":
        largest = Quantity(largest.nanos, "BinarySI")
    return in_one_unit(metric, largest, *(each.nanos for each in amounts))[1:]
