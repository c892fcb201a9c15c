"""Ranks objects, groups of them, and the projects of a sponsor's quotas, for `kubectl quota top`."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Final

from apis.garden.v1beta1.amounts import PlainUnit, in_one_unit
from apis.garden.v1beta1.common import quota_of
from apis.garden.v1beta1.metric_names import (
    COST,
    SUPPORTED,
    canonical_metric,
    counts_as,
    is_fixed_name,
    measured,
)
from apis.garden.v1beta1.usagereport import GROUPS, LABEL_PREFIX
from apis.meta.types.quantity import Quantity
from apis.meta.unstructured import own_namespace
from apis.meta.values import Object
from quotaapi.console import reader
from quotaapi.console.calls import ConsoleError
from quotaapi.console.charged import CLAIM, CLUSTER, ChargedObject, nanos_by_metric, of_report_item
from quotaapi.console.limits import applied_limits
from quotaapi.console.names import (
    canonical,
    key_of,
    metric_named,
    metric_word,
    quota_name_of,
)
from quotaapi.console.plugin.overview import elsewhere, place, warn_of_unenforced
from quotaapi.console.plugin.scope import charged_here, chosen_quotas, warn_of_unread
from quotaapi.console.plugin.session import Session
from quotaapi.console.plugin.view import Row, View, note
from quotaapi.console.plugin.words import nearest, suggestion
from quotaapi.console.usage_reports import applied_in, usage_path

NAME: Final = "name"
"""The value of `--sort-by` that is not a metric."""

OBJECT: Final = "object"
"""The value of `--by` that groups nothing."""

DEFAULT_LIMIT: Final = 50

_LEADING: Final = (COST, "cpu", "gpu", "memory", "requests.cpu", "requests.memory")
"""The metrics that come first, and so stay on a narrow terminal."""
_ONE_EACH: Final = ("quotaclaims", "pods")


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


@dataclass(frozen=True, slots=True)
class Largest:
    """Asks the server for the first `limit` objects or groups, sorted by the word `sort_by`."""

    by: str
    sort_by: str
    limit: int

    async def read(self, session: Session, path: str) -> list[Ranking]:
        """Returns the tables of the UsageReport at `path`. Raises KubeError."""
        asked = {
            "limit": str(self.limit),
            "sortBy": canonical_metric(metric_named(self.sort_by)) or "",
        }
        asked |= {"include": "objects"} if self.by == OBJECT else {"groupBy": self.by}
        report = await session.read(path, asked)
        name = quota_name_of(report)
        if "continue" in report:
            note(f"These are the first {self.limit} of {name}. --limit shows more.")
        if self.by == OBJECT:
            return of_objects([*map(of_report_item, report["objects"])], session.namespace)
        groups = [
            Consumer(
                it["name"] or "<none>",
                it["charged"],
                {"quota": name, **it},
                {"Count": str(it["count"])},
            )
            for it in report[GROUPS]
        ]
        return [Ranking(self.by.removeprefix(LABEL_PREFIX), groups)]


async def read_largest(
    session: Session, only: tuple[str, str] | None, largest: Largest
) -> list[Ranking]:
    """Reads `only` one quota, or those that are in the session's namespace or apply to it.

    Each quota has tables of its own, since several may count the same objects.
    """
    if only:
        paths = {only: usage_path(*only)}
    else:
        paths = await reader.member_paths(session, session.namespace) or {}
        paths = await _covering(session, paths) or paths
        paths |= {key_of(it): usage_path(*key_of(it)) for it in await reader.own_quotas(session)}
    if not paths:
        raise ConsoleError(
            f"--by needs a quota, and you see none in {place(session)}. {elsewhere(session)}"
        )
    return [
        replace(ranking, title="/".join(quota))
        for quota, path in paths.items()
        for ranking in await largest.read(session, path)
        if ranking.consumers
    ]


async def _covering(
    session: Session, paths: Mapping[reader.QuotaKey, str] | None
) -> dict[reader.QuotaKey, str]:
    """Returns the first of the reports whose quota has a selector, if any. It has all objects of the namespace."""
    for quota, path in (paths or {}).items():
        if (await session.read(path, {"include": "projects", "days": "1"}))["selectsNamespaces"]:
            return {quota: path}
    return {}


async def read_rankings(
    session: Session, only: tuple[str, str] | None, largest: Largest
) -> list[Ranking]:
    """Reads the objects in the session's namespace, and the projects of the quotas in it, or of `only` one quota.

    If the objects are sorted by a metric and a quota selects the namespace, only the `largest` are read.
    """
    quotas = await chosen_quotas(session, only)
    rankings = None
    if not only and (session.namespace or quotas is None):
        rankings = await _objects_here(session, largest)
    if quotas is None and rankings is None:
        raise ConsoleError(f"You may not see usage in {place(session)}. {elsewhere(session)}")
    warn_of_unenforced(quotas or ())
    reports = await reader.reports(session, map(key_of, quotas or ()), include="projects")
    warn_of_unread(quotas or (), set(map(quota_of, reports)))
    return [each for each in (*(rankings or ()), *map(of_projects, reports)) if each.consumers]


async def _objects_here(session: Session, largest: Largest) -> list[Ranking] | None:
    if largest.sort_by != NAME:
        paths = await reader.member_paths(session, session.namespace)
        for path in (await _covering(session, paths)).values():
            return await largest.read(session, path)
    objects = await charged_here(session)
    return None if objects is None else of_objects(objects, session.namespace)


def of_objects(objects: Sequence[ChargedObject], here: str) -> list[Ranking]:
    """Returns a table for each kind, since kinds have different metrics."""
    rankings = []
    for kind in sorted({each.kind for each in objects}, key=lambda it: (it != CLUSTER, it)):
        group = [each for each in objects if each.kind == kind]
        several = len({each.in_cluster for each in group}) > 1
        consumers = [
            Consumer(
                each.name_from(here)
                if kind in (CLUSTER, CLAIM)
                else f"{kind}/{each.name_from(here)}",
                # A column that says 1 for every cluster would only take room.
                {name: text for name, text in each.item["charged"].items() if name != "shoots"},
                each.item,
                {"In cluster": each.in_cluster if several else "", "State": each.not_running},
            )
            for each in group
        ]
        rankings.append(Ranking(kind if kind in (CLUSTER, CLAIM) else "object", consumers))
    return rankings


def of_projects(report: Object) -> Ranking:
    """Returns the table of the `projects` of a UsageReport."""
    name, consumers = quota_name_of(report), []
    charges = {each["name"]: each["charged"] for each in report["projects"]}
    for applied in applied_in(report):
        project = own_namespace(applied)
        # Beyond a shared limit, only those who use the metric are part of the excess.
        limits = (it for it in applied_limits([applied]) if it.metric in charges[project])
        cells = {"Over": ",".join(metric_word(it.name) for it in limits if it.level == "over")}
        value = {"quota": name, "project": project, "charged": charges[project]}
        consumers.append(Consumer(project, charges[project], value, cells))
    return Ranking("project", consumers, name, frozenset(map(canonical, report["spec"]["metrics"])))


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
    """Sorts a table by a metric with the largest first, as the server does, and then by name."""

    def key(each: Consumer) -> tuple[int, str]:
        return -measured(nanos_by_metric(each.amounts), metric), each.name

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


def note_missing_label(by: str, rankings: Sequence[Ranking]) -> None:
    """Explains tables by a label that no object has. Most likely no Meter keeps it."""
    groups = (each.value for it in rankings for each in it.consumers)
    if by.startswith(LABEL_PREFIX) and not any(each["name"] for each in groups):
        key = by.removeprefix(LABEL_PREFIX)
        note(f"No object shows the label {key}. A Meter keeps only those in its spec.labels.")


async def note_currency(session: Session, rankings: Sequence[Ranking]) -> None:
    """Names the unit of `cost` after the tables. Their headings stay single words, for scripts."""
    if any(COST in it.metrics() for it in rankings) and (
        currency := await reader.currency(session)
    ):
        note(f"The cost is in {PlainUnit.of(COST, currency=currency).name}.")


def _metrics(ranking: Ranking, first: str) -> list[str]:
    def rank(metric: str) -> tuple[bool, bool, bool, int, str]:
        counts = ranking.noun != "project" and (metric in _ONE_EACH or metric.startswith("count/"))
        place = _LEADING.index(metric) if metric in _LEADING else len(_LEADING)
        return not counts_as(metric, first), counts, metric not in ranking.limited, place, metric

    return sorted(ranking.metrics(), key=rank)


def _column(metric: str, consumers: Sequence[Consumer]) -> list[str]:
    """Formats the amounts of a metric in one unit."""
    amounts = [Quantity.parse(each.amounts.get(metric, "0")) for each in consumers]
    largest = max(amounts, key=lambda each: each.nanos)
    return in_one_unit(metric, largest, *(each.nanos for each in amounts))[1:]
