"""Ranks the objects of a project, and the projects of a sponsor's quotas, for `kubectl quota top`."""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Final

from apis.garden.v1beta1.amounts import in_one_unit
from apis.garden.v1beta1.metric_names import COST, SUPPORTED, canonical_metric, is_fixed_name
from apis.meta.types.quantity import Quantity, nanos_of
from apis.meta.unstructured import dict_at
from apis.meta.values import Object
from quotaapi.console.calls import ConsoleError
from quotaapi.console.display import used_limits
from quotaapi.console.names import canonical, full_name, metric_named, metric_word
from quotaapi.console.plugin.charges import CLAIM, CLUSTER, Charged, read_charged
from quotaapi.console.plugin.overview import elsewhere, place, warn_of_unready
from quotaapi.console.plugin.own_quotas import items_of, own_quotas
from quotaapi.console.plugin.session import Session
from quotaapi.console.plugin.view import Row, View, note
from quotaapi.console.plugin.words import nearest, suggestion

NAME: Final = "name"
"""The value of `--sort-by` that is not a metric."""

_LEADING: Final = (COST, "cpu", "gpu", "memory", "requests.cpu", "requests.memory")
"""The metrics that come first, and so stay on a narrow terminal."""
_ONE_EACH: Final = ("shoots", "quotaclaims", "pods")


@dataclass(frozen=True, slots=True)
class Consumer:
    """An object or a project. `cells` are its further columns, and `value` is what `-o` prints for it."""

    name: str
    amounts: Mapping[str, str]
    value: Object
    cells: Row = field(default_factory=dict)


@dataclass(frozen=True, slots=True)
class Ranking:
    """A table. `noun` heads the column of names, and the metrics that are `limited` come first."""

    noun: str
    consumers: Sequence[Consumer]
    title: str = ""
    limited: frozenset[str] = frozenset()

    def metrics(self) -> set[str]:
        return {metric for each in self.consumers for metric in each.amounts}


async def read_rankings(session: Session, only: tuple[str, str] | None) -> list[Ranking]:
    """Reads the objects in the session's namespace, and the projects of the quotas in it, or of `only` one quota."""
    quotas = await own_quotas(session, only)
    objects = None
    if not only and (session.namespace or quotas is None):
        objects = await read_charged(session)
    if quotas is None and objects is None:
        raise ConsoleError(f"You may not see usage in {place(session)}. {elsewhere(session)}")
    warn_of_unready(quotas or ())
    rankings = of_objects(objects or (), session.namespace)
    for quota in quotas or ():
        rankings.append(of_projects(quota, await items_of(session, [quota], "projects")))
    return [each for each in rankings if each.consumers]


def of_objects(objects: Sequence[Charged], here: str) -> list[Ranking]:
    """Returns a table for each kind, since kinds have different metrics."""
    rankings = []
    for kind in sorted({each.kind for each in objects}, key=lambda it: (it != CLUSTER, it)):
        group = [each for each in objects if each.kind == kind]
        several = len({each.in_cluster for each in group}) > 1
        consumers = [
            Consumer(
                each.name(here) if kind in (CLUSTER, CLAIM) else f"{kind}/{each.name(here)}",
                each.amounts,
                each.item,
                {"In cluster": each.in_cluster} if several else {},
            )
            for each in group
        ]
        rankings.append(Ranking(kind if kind in (CLUSTER, CLAIM) else "object", consumers))
    return rankings


def of_projects(quota: Object, projects: Iterable[Object]) -> Ranking:
    """Returns the table of a Quota, given the `projects` of its UsageReport."""
    name, consumers = full_name(quota), []
    for project in filter(lambda it: "applied" in it, projects):
        limits = used_limits(project["applied"], quota["spec"])
        # Beyond a shared limit, only those who use the metric are part of the excess.
        over = [it.metric for it in limits if it.level == "over"]
        over = [metric_word(it) for it in over if canonical(it) in project["charged"]]
        value = {"quota": name, "project": project["name"], "charged": project["charged"]}
        cells = {"Over": ",".join(over)}
        consumers.append(Consumer(project["name"], project["charged"], value, cells))
    limited = frozenset(map(canonical, dict_at(quota, "spec", "metrics")))
    return Ranking("project", consumers, name, limited)


def sort_metric(word: str, rankings: Sequence[Ranking]) -> str:
    """Returns the metric that `--sort-by` names, or NAME. Raises KubeError if the word seems misspelt."""
    metric, known = metric_named(word), {it for each in rankings for it in each.metrics()}
    if metric == NAME or metric in known or is_fixed_name(metric):
        return metric
    shown = [NAME, *map(metric_word, known)]
    if canonical_metric(metric) and not nearest(word, shown):
        return metric
    unused = [nearest(word, (name for name in SUPPORTED if "<" not in name))]
    names = shown if nearest(word, shown) or not unused[0] else unused
    raise ConsoleError(f"Nothing here is charged {word}.{suggestion(word, names)}")


def ordered(ranking: Ranking, metric: str) -> Ranking:
    """Sorts a table by a metric with the largest first, and then by name."""

    def key(each: Consumer) -> tuple[int, str]:
        return -nanos_of(each.amounts.get(metric, "0")), each.name

    return replace(ranking, consumers=sorted(ranking.consumers, key=key))


def print_rankings(view: View, rankings: Sequence[Ranking], first: str = NAME) -> None:
    """Prints the tables with a column for each metric that fits, beginning with the metric `first`."""
    complete = True
    for number, ranking in enumerate(rankings):
        if number:
            view.line("")
        if ranking.title:
            view.line(ranking.title, style="bold")
        consumers = ranking.consumers
        further = [name for name in consumers[0].cells if any(it.cells[name] for it in consumers)]
        columns = {ranking.noun: [each.name for each in consumers]}
        columns |= {name: [each.cells[name] or "-" for each in consumers] for name in further}
        columns |= {metric_word(it): _column(it, consumers) for it in _metrics(ranking, first)}
        rows = [
            dict(zip(columns, cells, strict=True)) for cells in zip(*columns.values(), strict=True)
        ]
        complete &= view.narrowed(rows, keep=len(further) + 2)
    if not complete:
        note("More metrics do not fit. --sort-by puts one first, and a pipe gets all.")


def _metrics(ranking: Ranking, first: str) -> list[str]:
    def rank(metric: str) -> tuple[bool, bool, bool, int, str]:
        counts = not ranking.title and (metric in _ONE_EACH or metric.startswith("count/"))
        place = _LEADING.index(metric) if metric in _LEADING else len(_LEADING)
        return metric != first, counts, metric not in ranking.limited, place, metric

    return sorted(ranking.metrics(), key=rank)


def _column(metric: str, consumers: Sequence[Consumer]) -> list[str]:
    """Formats the amounts of a metric in one unit."""
    amounts = [Quantity.parse(each.amounts.get(metric, "0")) for each in consumers]
    largest = max(amounts, key=lambda each: each.nanos)
    return in_one_unit(metric, largest, *(each.nanos for each in amounts))[1:]
