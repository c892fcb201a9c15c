"""Prints a quota and its child quotas as a tree."""

from collections.abc import Iterator
from typing import Final

from apis.garden.v1beta1.common.fields import some_names
from apis.garden.v1beta1.common.metric_names import COST
from apis.garden.v1beta1.common.metric_nouns import metric_noun
from quotaapi.console.plugin.output.view import Row, View, note
from quotaapi.console.readers.division import Branch, DividedLimit, Tree
from quotaapi.console.text.names import metric_word

_AMOUNT_COLUMNS: Final = ("Used", "Allocated", "Overcommitted", "Limit")


def print_tree(view: View, tree: Tree) -> None:
    """Prints a row for each limit and budget of a quota and of its descendants."""
    view.line(f"\nChild quotas of {tree.root.name}:")
    rows = [row for branch in tree.branches for row in (*_rows(branch, view), *_outside_rows(branch, view))]
    if all(row["Overcommitted"] == "-" for row in rows) and view.is_terminal:
        rows = [{name: row[name] for name in row if name != "Overcommitted"} for row in rows]
    ranked = [name for name in ("Limit", "Allocated", "Overcommitted") if name in rows[0]]
    view.narrowed(rows, keep=3, ranked=ranked)
    for branch in tree.branches:
        if outside := branch.usage.outside_children:
            view.remark(f"No child quota of {branch.name} covers {outside.name}.")
    if stranded := [branch.name for branch in tree.branches if branch.is_stranded]:
        view.remark(f"Child quotas that apply to no namespace: {some_names(stranded)}.")
    if tree.currency and any(row["Metric"] in (COST, f"budget:{COST}") for row in rows):
        note(f"cost is in {tree.currency}/h, and budget:cost is in {tree.currency}.")


def _rows(branch: Branch, view: View) -> Iterator[Row]:
    name = _indented(branch.name, branch.depth)
    if not branch.limits:
        yield {"Quota": name, "Metric": "<none>", **dict.fromkeys(_AMOUNT_COLUMNS, "-")}
    for number, limit in enumerate(branch.limits):
        yield {
            # A script needs the name in every row, but people find a quota faster if it appears once.
            "Quota": "│" * branch.depth if number and view.is_terminal else name,
            "Metric": ("budget:" if limit.period else "") + _metric_text(limit, branch, view),
            "Used": "-" if limit.used is None else limit.text(limit.used),
            "Allocated": "-" if limit.given is None else limit.text(limit.given),
            "Overcommitted": limit.text(limit.overcommitted_by) if limit.overcommitted_by else "-",
            "Limit": _limit_text(limit, branch.namespaces),
        }


def _outside_rows(branch: Branch, view: View) -> Iterator[Row]:
    """Yields a row for each of a quota's limits that is used in namespaces without a child quota."""
    outside = branch.usage.outside_children
    for limit in branch.limits:
        if outside and not limit.period and (used := outside.used.get(limit.key[0])):
            names = {"Quota": _indented("<none>", branch.depth + 1), "Metric": _metric_text(limit, branch, view)}
            yield names | dict.fromkeys(_AMOUNT_COLUMNS, "-") | {"Used": limit.text(used)}


def _indented(name: str, depth: int) -> str:
    # The prefix has no spaces, so that scripts can split the columns.
    return ("│" * (depth - 1) + "├─" if depth else "") + name


def _metric_text(limit: DividedLimit, branch: Branch, view: View) -> str:
    if view.is_terminal:
        return metric_noun(limit.metric, [other.metric for other in branch.limits])
    return metric_word(limit.metric)


def _limit_text(limit: DividedLimit, namespaces: int) -> str:
    if limit.per_namespace is None:
        return limit.text(limit.limit.nanos)
    text = f"{limit.text(limit.per_namespace.nanos)} for each of {namespaces}"
    return f"{text}, plus {limit.text(limit.granted)} granted" if limit.granted else text
