"""Divided quotas: which children are attached to the tree of their parents. `division_sums.py` adds them up.

A child applies where its own selector and those of all its ancestors match. Its ancestors go on applying, with their
own ledgers, so admission knows nothing of the tree: a child is one more quota in a namespace's selection
(`selection.py`), and can only narrow what its parent allows.

A reference is by name, and no write checks it, because deployment tools create and delete in any order. Instead the
tree is derived from all quotas whenever a selector changes. A child that is not attached to a root selects nothing.
"""

from collections import Counter
from collections.abc import Mapping, Set
from enum import StrEnum

from apis.garden.v1beta1.quota import MAX_CHILDREN, MAX_DEPTH


class Detachment(StrEnum):
    """The reasons why a child selects nothing, as its condition `Ready` has them."""

    PARENT_NOT_FOUND = "ParentNotFound"
    TOO_MANY_CHILDREN = "TooManyChildren"
    TOO_DEEP = "TooDeep"
    PARENT_DETACHED = "ParentDetached"


def arrange(
    parents: Mapping[str, str | None], shared: Set[str]
) -> tuple[list[str], dict[str, Detachment]]:
    """Returns the attached quotas by depth and then by age, and why each of the others is detached.

    `parents` has all quotas with a selector, oldest first, each with its parent or None. `shared` has the quotas
    of scope `shared`. All quotas are given by their keys.
    """
    detached: dict[str, Detachment] = {}
    links: dict[str, str] = {}
    siblings = Counter[str]()
    for key, parent in parents.items():
        if parent is None:
            continue
        siblings[parent] += 1
        if parent not in shared:
            detached[key] = Detachment.PARENT_NOT_FOUND
        elif siblings[parent] > MAX_CHILDREN:
            detached[key] = Detachment.TOO_MANY_CHILDREN
        else:
            links[key] = parent
    depths = {key: 1 for key, parent in parents.items() if parent is None}
    for depth in range(1, MAX_DEPTH):
        depths |= {key: depth + 1 for key, parent in links.items() if depths.get(parent) == depth}
    for key in links.keys() - depths.keys():
        detached[key] = Detachment.TOO_DEEP if links[key] in depths else Detachment.PARENT_DETACHED
    return list(depths), detached
