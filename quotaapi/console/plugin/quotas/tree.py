"""Prints a quota and its child quotas as a tree."""

from collections.abc import Iterator
from typing import Final

from apis.garden.v1beta1.common.metric_names import COST
from apis.garden.v1beta1.common.metric_nouns import metric_noun
from quotaapi.console.plugin.output.view import Row, View, note
from quotaapi.console.readers.division import Branch, DividedLimit, Tree
from quotaapi.console.text.names import metric_word

_AMOUNT_COLUMNS: Final = ("Used", "Allocated", "Overcommitted", "Limit")


def print_tree(view: View, tree: Tree) -> None:
    """Prints a row for each limit and budget of a quota and of its descendants."""
    view.line(f"\nChild quotas of {tree.root.name}:")
    rows = [row for branch in tree.branches for row in _rows(branch, view)]
    if all(row["Overcommitted"] == "-" for row in rows) and view.is_terminal:
        rows = [{name: row[name] for name in row if name != "Overcommitted"} for row in rows]
    ranked = [name for name in ("Limit", "Allocated", "Overcommitted") if name in rows[0]]
    view.narrowed(rows, keep=3, ranked=ranked)
    if tree.currency and any(row["Metric"] in (COST, f"budget:{COST}") for row in rows):
        note(f"cost is in {tree.currency}/h, and budget:cost is in {tree.currency}.")


def _rows(branch: Branch, view: View) -> Iterator[Row]:
    # The prefix has no spaces, so that scripts can split the columns.
    name = ("│" * (branch.depth - 1) + "├─" if branch.depth else "") + branch.name
    if not branch.limits:
        yield {"Quota": name, "Metric": "<none>", **dict.fromkeys(_AMOUNT_COLUMNS, "-")}
    metrics = [limit.metric for limit in branch.limits]
    for limit in branch.limits:
        word = metric_noun(limit.metric, metrics) if view.is_terminal else metric_word(limit.metric)
        yield {
            "Quota": name,
            "Metric": ("budget:" if limit.period else "") + word,
            "Used": "-" if limit.used is None else limit.text(limit.used),
            "Allocated": "-" if limit.given is None else limit.text(limit.given),
            "Overcommitted": limit.text(limit.overcommitted_by) if limit.overcommitted_by else "-",
            "Limit": _limit_text(limit, branch.namespaces),
        }


def _limit_text(limit: DividedLimit, namespaces: int) -> str:
    if limit.per_namespace is None:
        return limit.text(limit.limit.nanos)
    text = f"{limit.text(limit.per_namespace.nanos)} for each of {namespaces}"
    return f"{text}, plus {limit.text(limit.granted)} granted" if limit.granted else text
