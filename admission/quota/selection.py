"""Quotas that select namespaces: which quotas apply to a namespace, and why their sums are exact.

Labels live in the cluster's etcd, so no transaction of ours can guard them. Admission therefore never
looks at labels. It looks at the *namespace's ledger*, a record with

* the sum of everything that is charged in the namespace,
* its `Selection`: the namespace's uid, its billing labels, and the quotas that select it, and
* its books, whose days belong to those quotas and labels (`books.py`).

Every charged write updates the sum, so it guards the selection, and it posts to the selected quotas in
the same transaction. The ledger is to a namespace what a binding and its ledger are to their objects.
The promises hold relative to it, and the cost of a write does not depend on the number of namespaces.

**A change of the selection** moves the whole sum from the quotas that leave to those that join, in one
transaction (`write_rules/namespace_change.py`). No limit refuses it, since the objects exist. The leader makes these
changes when labels or selectors change (`quotaapi.controllers.namespace_selection`), and then reports the
quota as `Ready` (`write_rules/readiness.py`).

**The first write** in a namespace cannot wait for the leader, or a namespace that is created and filled
at once would escape its quotas. If there is no ledger, or only that of an earlier namespace of the same
name, the write brings a new selection along. A ledger without charges, quotas and unrecorded days is not stored.

**Every new selection is current.** The server reads the stored selection first, and then the labels: from
the cluster and not from a cache, unless no quota has a selector. The transaction guards the stored
selection and one more key, `SELECTORS`, which is written whenever a selector is created, changed or
deleted. So once a selector is stored, no selection that ignores it can be committed, and one pass over the
ledgers makes all of them follow it.

**A deleted quota** does not wait for its namespaces. A selection names each quota with its uid, and so
does the QuotaUsage. An entry whose quota is gone or has another uid is *void*: writes skip it, a new quota
of that name treats the old QuotaUsage as empty, and the next change of the selection removes both.

**A child** selects only what all its ancestors select (`division.py`). Its reference to its parent cannot change,
and both have a selector, so `SELECTORS` is also written by every change of the tree.

**Too many quotas** would not fit into a transaction. The first `MAX_QUOTAS` by depth and then by age are charged,
and nothing in the namespace may grow until the others are gone. So no child can displace an ancestor, or any root.
"""

from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass
from functools import cached_property
from typing import Final

from admission.quota.books import Owners, OwningQuota
from admission.quota.charge_targets import ChargeTarget, usage_key
from admission.quota.division import arrange
from apis.garden.storage_keys import (
    namespace_ledger_key,
    namespace_of_ledger,
    object_key,
    resource_prefix,
    split_object_key,
)
from apis.garden.v1beta1.quota import QUOTA, Scope, parent_of
from apis.meta.encoding import codec
from apis.meta.storage.record import Record
from apis.meta.types.selectors import LabelSelector
from apis.meta.values import Object

MAX_QUOTAS: Final = 16
"""Quotas that may select one namespace. Replacing all of them takes up to 112 of a transaction's 128 operations."""


@dataclass(frozen=True, slots=True)
class SelectingQuota:
    """A quota with a selector. `key` is its storage key, and `parent` is that of its parent, or empty."""

    key: str
    uid: str
    scope: Scope
    parent: str = ""


@dataclass(frozen=True)
class Selection:
    """The quotas that a namespace is charged on.

    `uid` is the namespace's, or empty if it is unknown. `excess` is the number of further quotas that
    select the namespace. `labels` has the keys and values of its billing labels, sorted.
    """

    namespace: str
    uid: str = ""
    quotas: tuple[SelectingQuota, ...] = ()
    excess: int = 0
    labels: tuple[tuple[str, str], ...] = ()

    @classmethod
    def decode(cls, namespace: str, body: bytes) -> "Selection":
        stored = codec.decode_json(body).value
        quotas = tuple(
            SelectingQuota(quota["key"], quota["uid"], Scope(quota["scope"]), quota["parent"])
            for quota in stored["quotas"]
        )
        labels = tuple(stored["labels"].items())
        return cls(namespace, stored["uid"], quotas, stored["excess"], labels)

    @classmethod
    def of_record(cls, ledger: Record) -> "Selection":
        return cls.decode(namespace_of_ledger(ledger.key), ledger.body)

    @cached_property
    def body(self) -> bytes:
        """The body of the namespace's ledger."""
        quotas = [
            {"key": quota.key, "uid": quota.uid, "scope": quota.scope.value, "parent": quota.parent}
            for quota in self.quotas
        ]
        return codec.encode(
            {"uid": self.uid, "quotas": quotas, "excess": self.excess, "labels": dict(self.labels)}
        )

    @cached_property
    def owners(self) -> Owners:
        """The owners of a day that ends under this selection."""
        prefix = resource_prefix(QUOTA.plural)
        quotas = tuple(
            OwningQuota(
                quota.key.removeprefix(prefix), quota.uid, quota.parent.removeprefix(prefix)
            )
            for quota in self.quotas
        )
        return Owners(quotas, dict(self.labels))

    @cached_property
    def targets(self) -> Mapping[SelectingQuota, ChargeTarget]:
        """The keys of each quota and of its QuotaUsage."""
        return {
            quota: ChargeTarget(
                quota.key, usage_key(self.namespace, *split_object_key(quota.key)[1:]), quota.scope
            )
            for quota in self.quotas
        }

    @cached_property
    def exclusive(self) -> frozenset[str]:
        """The keys that a charge in the namespace writes."""
        targets = self.targets.values()
        usages = (t.usage for t in targets)
        totals = (t.quota for t in targets if t.has_total)
        return frozenset((namespace_ledger_key(self.namespace), *usages, *totals))

    @cached_property
    def shared(self) -> frozenset[str]:
        """The keys that a charge in the namespace only guards."""
        return frozenset(quota.key for quota in self.quotas) - self.exclusive


class Selectors:
    """The selectors of all quotas, as of the record `marker` under the key `SELECTORS`.

    `quotas` has them by depth and then by age, and a child's selector includes those of its ancestors. `detached` has
    the keys of the other children, which select nothing, each with the reason. `billing_labels` are the keys of the
    labels that a selection records.
    """

    def __init__(
        self, marker: Record | None, quotas: Iterable[Record], billing_labels: Collection[str] = ()
    ) -> None:
        self.marker = marker
        self._billing_labels = sorted(set(billing_labels))
        stored = [(record.key, record.object()) for record in quotas]
        stored.sort(key=lambda pair: (pair[1]["metadata"].get("creationTimestamp", ""), pair[0]))
        objects = {key: obj for key, obj in stored if "namespaceSelector" in obj["spec"]}
        parents = {key: _parent_key(obj) for key, obj in objects.items()}
        shared = {key for key, obj in objects.items() if obj["spec"]["scope"] == Scope.SHARED}
        attached, self.detached = arrange(parents, shared)
        self.quotas: dict[SelectingQuota, LabelSelector] = {}
        by_key: dict[str, LabelSelector] = {}
        for key in attached:
            uid = objects[key]["metadata"]["uid"]
            spec = objects[key]["spec"]
            selector = LabelSelector.of_object(spec["namespaceSelector"])
            if (parent := parents[key]) is not None:
                selector = by_key[parent].intersection(selector)
            by_key[key] = selector
            self.quotas[SelectingQuota(key, uid, Scope(spec["scope"]), parent or "")] = selector

    def matching(self, namespace: Object) -> Sequence[SelectingQuota]:
        """Returns all quotas that select a Namespace, by depth and then by age."""
        labels = namespace["metadata"].get("labels") or {}
        return [quota for quota, selector in self.quotas.items() if selector.matches(labels)]

    def select(self, name: str, namespace: Object | None, stored: Selection | None) -> Selection:
        """Returns the selection that a namespace should have.

        A Namespace that is gone keeps its `stored` billing labels, and those of its stored quotas that still exist.
        """
        if namespace is None:
            stored = stored or Selection(name)
            kept: dict[str, SelectingQuota] = {}
            for quota in stored.quotas:
                if quota in self.quotas and quota.parent in ("", *kept):
                    kept[quota.key] = quota
            return Selection(name, stored.uid, tuple(kept.values()), labels=stored.labels)
        quotas = self.matching(namespace)
        labels = namespace["metadata"].get("labels") or {}
        return Selection(
            name,
            namespace["metadata"].get("uid", ""),
            tuple(quotas[:MAX_QUOTAS]),
            len(quotas[MAX_QUOTAS:]),
            tuple((key, labels[key]) for key in self._billing_labels if key in labels),
        )

    def changed_since(self, earlier: "Selectors") -> "SelectorChanges":
        """Returns the quotas that were created, deleted or given another selector since `earlier`."""
        outdated = {
            quota
            for quota, selector in earlier.quotas.items()
            if self.quotas.get(quota) != selector
        }
        new = [
            selector
            for quota, selector in self.quotas.items()
            if earlier.quotas.get(quota) != selector
        ]
        return SelectorChanges(outdated, new)


@dataclass(frozen=True, slots=True)
class SelectorChanges:
    """The difference between two `Selectors`: `outdated` has the changed or deleted quotas, and `new` the changed or added selectors."""

    outdated: Collection[SelectingQuota]
    new: Sequence[LabelSelector]

    def affect(self, selection: Selection, namespace: Object | None) -> bool:
        """Reports whether a selection that was right before the changes may be wrong now."""
        if selection.excess or any(quota in self.outdated for quota in selection.quotas):
            return True
        if namespace is None:
            return False
        labels = namespace["metadata"].get("labels") or {}
        return any(selector.matches(labels) for selector in self.new)


def _parent_key(quota: Object) -> str | None:
    parent = parent_of(quota)
    return None if parent is None else object_key(QUOTA.plural, *parent)


@dataclass(frozen=True, slots=True)
class Resolution:
    """A new selection for a namespace, and what must still hold when it is stored.

    It `replaces` the stored selection, or None if the namespace has no ledger, and follows the selectors
    as of `marker`.
    """

    selection: Selection
    replaces: Selection | None
    marker: Record | None
