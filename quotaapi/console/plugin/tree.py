"""Prints the tree of a divided quota."""

from collections.abc import Iterator
from datetime import datetime

from apis.garden.v1beta1.metric_names import COST
from quotaapi.console.division import Allotment, Branch, Tree
from quotaapi.console.limits import is_shared
from quotaapi.console.names import full_name, metric_word
from quotaapi.console.plugin.view import Row, View, note

_NOTHING = Allotment("<none>", "", 0, None, lambda _: "-")


def print_tree(view: View, tree: Tree, now: datetime) -> None:
    view.line(f"\nHow {full_name(tree.root)} is divided:")
    rows = [row for branch in tree.branches(now) for row in _rows(branch)]
    view.narrowed(rows, keep=3, ranked=("Limit", "Given away", "Too much"))
    if tree.currency and any(row["Metric"] in (COST, f"budget:{COST}") for row in rows):
        note(f"The cost is in {tree.currency} per hour, and its budget in {tree.currency}.")


def _rows(branch: Branch) -> Iterator[Row]:
    quota, depth = branch.quota, branch.depth
    # Without spaces, so that scripts can split the columns.
    name = ("│" * (depth - 1) + "├─" if depth else "") + full_name(quota)
    each = "" if is_shared(quota) else f" for each of {quota.get('namespaces', 0)}"
    for it in branch.allotments or [_NOTHING]:
        yield {
            "Quota": name,
            "Metric": ("budget:" if it.period else "") + metric_word(it.name),
            "Used": "-" if it.used is None else it.text(it.used),
            "Given away": "-" if it.given is None else it.text(it.given),
            "Too much": it.text(it.excess) if it.excess else "-",
            "Limit": it.text(it.hard) + each,
        }
