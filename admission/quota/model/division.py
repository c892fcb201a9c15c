"""Arranges quotas in a tree of parents and children, and finds the child quotas that are not attached to it.

A child quota applies to a namespace if its own selector matches, and the selectors of all its ancestors match
too. The ancestors still apply to that namespace, and each of them counts its own usage. So admission needn't
know about the tree. It treats a child as one more quota that selects the namespace (`selection.py`), which
means that a child can only add restrictions. `division_sums.py` adds up the children's limits.

A child refers to its parent by name. The reference is not checked when a quota is created, because deployment
tools create and delete objects in any order. Instead, the tree is derived from all quotas whenever a selector
changes. A child that is not attached to a top-level quota selects no namespaces.
"""

from collections import Counter
from collections.abc import Mapping, Set
from enum import StrEnum

from apis.garden.v1beta1.quotas.quota_fields import MAX_CHILDREN, MAX_DEPTH


class Detachment(StrEnum):
    """The reasons why a child quota selects no namespaces, as reported in its `Ready` condition."""

    PARENT_NOT_FOUND = "ParentNotFound"
    TOO_MANY_CHILDREN = "TooManyChildren"
    TOO_DEEP = "TooDeep"
    PARENT_DETACHED = "ParentDetached"


def arrange(parents: Mapping[str, str | None], shared: Set[str]) -> tuple[list[str], dict[str, Detachment]]:
    """Builds the tree of parent and child quotas, and finds the children that can't be placed in it.

    `parents` maps each quota to its parent, or to None. It contains every quota that has a selector, oldest
    first. `shared` contains the quotas with `scope: shared`. All quotas are identified by their storage keys.

    Returns two values: the quotas in the tree, sorted by depth and then by age, and a map from each remaining
    quota to the reason why it was left out.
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
