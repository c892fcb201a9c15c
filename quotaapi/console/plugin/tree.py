"""Prints the tree of a divided quota."""

from collections.abc import Iterator
from typing import Final

from apis.garden.v1beta1.metric_names import COST
from quotaapi.console.division import Branch, DividedLimit, Tree
from quotaapi.console.names import metric_word
from quotaapi.console.plugin.view import Row, View, note

_AMOUNT_COLUMNS: Final = ("Used", "Given away", "Overcommitted", "Limit")


def print_tree(view: View, tree: Tree) -> None:
    view.line(f"\nHow {tree.root.name} is divided:")
    rows = [row for branch in tree.branches for row in _rows(branch)]
    view.narrowed(rows, keep=3, ranked=("Limit", "Given away", "Overcommitted"))
    if tree.currency and any(row["Metric"] in (COST, f"budget:{COST}") for row in rows):
        note(f"The cost is in {tree.currency} per hour, and its budget in {tree.currency}.")


def _rows(branch: Branch) -> Iterator[Row]:
    # Without spaces, so that scripts can split the columns.
    name = ("│" * (branch.depth - 1) + "├─" if branch.depth else "") + branch.name
    if not branch.limits:
        yield {"Quota": name, "Metric": "<none>", **dict.fromkeys(_AMOUNT_COLUMNS, "-")}
    for limit in branch.limits:
        yield {
            "Quota": name,
            "Metric": ("budget:" if limit.period else "") + metric_word(limit.metric),
            "Used": "-" if limit.used is None else limit.text(limit.used),
            "Given away": "-" if limit.given is None else limit.text(limit.given),
            "Overcommitted": limit.text(limit.overcommitted_by) if limit.overcommitted_by else "-",
            "Limit": _limit_text(limit, branch.namespaces),
        }


def _limit_text(limit: DividedLimit, namespaces: int) -> str:
    if limit.per_namespace is None:
        return limit.text(limit.limit.nanos)
    text = f"{limit.text(limit.per_namespace.nanos)} for each of {namespaces}"
    return f"{text}, plus {limit.text(limit.granted)} granted" if limit.granted else text
