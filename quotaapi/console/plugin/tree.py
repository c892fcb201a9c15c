"""Shows divided quotas: what each parent has, what it has given away, and what is used.

All of it comes from the parents' UsageReports, since the head of a department may not read her parent itself.
"""

from collections import Counter
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from datetime import datetime

from apis.garden.v1beta1.amounts import in_one_unit
from apis.garden.v1beta1.budget import Period
from apis.garden.v1beta1.common import quota_of
from apis.garden.v1beta1.quota import Scope, parent_of
from apis.garden.v1beta1.usagereport import DESCENDANTS
from apis.meta.types.quantity import nanos_of
from apis.meta.unstructured import text_at
from apis.meta.values import Object
from quotaapi.console import reader
from quotaapi.console.limits import (
    AppliedBudget,
    AppliedLimit,
    applied_budgets,
    applied_limits,
    as_whole,
    declared_budgets,
    is_shared,
)
from quotaapi.console.names import full_name, key_of, metric_word
from quotaapi.console.plugin.session import Session
from quotaapi.console.plugin.view import Row, View


@dataclass(frozen=True, slots=True)
class Tree:
    """A Quota, and the `descendants` of its UsageReport."""

    root: Object
    descendants: Sequence[Object]


@dataclass(frozen=True, slots=True)
class _Amount:
    """A limit or a budget, in nanos. `used` is None if it is unknown. `text` formats any amount of it."""

    word: str
    hard: int
    used: int | None
    text: Callable[[int], str]


async def read_trees(session: Session, quotas: Sequence[Object]) -> list[Tree]:
    """Returns the trees of the Quotas and of their parents, as far as the user may read them. Raises KubeError."""
    known = {key_of(each): each for each in quotas}
    keys = set(filter(None, map(parent_of, quotas)))
    # In a list of all namespaces, the children have named every parent.
    if not session.everywhere or len(quotas) == 1:
        keys.update(key for key, each in known.items() if each["spec"]["scope"] == Scope.SHARED)
    reports = await reader.reports(session, sorted(keys), include=DESCENDANTS)
    found = {quota_of(each): each[DESCENDANTS] for each in reports if each.get(DESCENDANTS)}
    below = {key_of(each) for descendants in found.values() for each in descendants}
    return [
        Tree(root, descendants)
        for key, descendants in found.items()
        if key not in below and (root := known.get(key) or await reader.from_report(session, key))
    ]


def print_tree(view: View, tree: Tree, now: datetime) -> None:
    view.line(f"\nHow {full_name(tree.root)} is divided:")
    view.columns(list(_rows(tree, tree.root, 0, now)))


def _rows(tree: Tree, quota: Object, depth: int, now: datetime) -> Iterator[Row]:
    children = [each for each in tree.descendants if parent_of(each) == key_of(quota)]
    given = Counter[tuple[str, str]]()
    for child in children:
        times = 1 if is_shared(child) else child["namespaces"]
        given.update({key: it.hard * times for key, it in _amounts(child, now).items()})
    # Without spaces, so that scripts can split the columns.
    name = ("│" * (depth - 1) + "├─" if depth else "") + full_name(quota)
    each = "" if is_shared(quota) else f" for each of {quota.get('namespaces', 0)}"
    amounts = _amounts(quota, now) or {("", ""): _Amount("<none>", 0, None, lambda _: "-")}
    for key, it in amounts.items():
        yield {
            "Quota": name,
            "Metric": it.word,
            "Used": "-" if it.used is None else it.text(it.used),
            "Given away": it.text(given[key]) if children else "-",
            "Too much": it.text(given[key] - it.hard) if given[key] > it.hard else "-",
            "Limit": it.text(it.hard) + each,
        }
    for child in children:
        yield from _rows(tree, child, depth + 1, now)


def _amounts(quota: Object, now: datetime) -> dict[tuple[str, str], _Amount]:
    """Returns the limits and budgets by metric and period, which is "" for a limit. Only equal keys can be added."""
    whole, period = as_whole(quota), text_at(quota, "spec", "budget", "period") or Period.MONTH
    counted = applied_budgets([whole], now)
    return {(it.metric, ""): _limit(it, quota) for it in applied_limits([whole])} | {
        (it.metric, period): _budget(it, is_counted=bool(counted))
        for it in counted or declared_budgets(whole, now)
    }


def _limit(it: AppliedLimit, quota: Object) -> _Amount:
    used = it.used_nanos if it.shared else nanos_of(text_at(quota, "charged", it.metric) or "0")
    word, limit = metric_word(it.name), it.limit
    return _Amount(word, limit.nanos, used, lambda nanos: in_one_unit(it.name, limit, nanos)[1])


def _budget(it: AppliedBudget, *, is_counted: bool) -> _Amount:
    spent = it.use.spent if is_counted else None
    return _Amount(f"budget:{metric_word(it.name)}", it.use.hard, spent, it.use.unit.text)
