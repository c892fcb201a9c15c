"""Quotas that select namespaces: which quotas apply to a namespace, and why their sums are exact.

Labels live in the cluster's etcd, so no transaction of ours can guard them. Admission therefore never
looks at labels. It looks at the *namespace's ledger*, a record with

* the sum of everything that is charged in the namespace, and
* its `Selection`: the namespace's uid, and the quotas that select it.

Every charged write updates the sum, so it guards the selection, and it posts to the selected quotas in
the same transaction. The ledger is to a namespace what a binding and its ledger are to their objects.
The promises hold relative to it, and the cost of a write does not depend on the number of namespaces.

**A change of the selection** moves the whole sum from the quotas that leave to those that join, in one
transaction (`write_rules/namespace_change.py`). No limit refuses it, since the objects exist. The leader makes these
changes when labels or selectors change (`quotaapi.controllers.namespace_selection`), and then reports the
quota as `Ready` (`write_rules/readiness.py`).

**The first write** in a namespace cannot wait for the leader, or a namespace that is created and filled
at once would escape its quotas. If there is no ledger, or only that of an earlier namespace of the same
name, the write brings a new selection along. A ledger without charges and quotas is not stored.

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

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from functools import cached_property
from typing import Final

from admission.quota.charge_targets import ChargeTarget, usage_key
from admission.quota.division import arrange
from apis.garden.storage_keys import (
    namespace_ledger_key,
    namespace_of_ledger,
    object_key,
    split_object_key,
)
from apis.garden.v1beta1.quota import QUOTA, Scope, parent_of
from apis.meta.encoding import codec
from apis.meta.storage.record import Record
from apis.meta.types.selectors import LabelSelector
from apis.meta.values import Object

MAX_QUOTAS: Final = 16
"""Quotas that may select one namespace. Replacing all of them takes 96 of a transaction's 128 operations."""


@dataclass(frozen=True, slots=True)
class SelectingQuota:
    """A quota with a selector. `key` is its storage key."""

    key: str
    uid: str
    scope: Scope


@dataclass(frozen=True)
class Selection:
    """The quotas that a namespace is charged on.

    `uid` is the namespace's, or empty if it is unknown. `excess` is the number of further quotas that
    select the namespace.
    """

    namespace: str
    uid: str = ""
    quotas: tuple[SelectingQuota, ...] = ()
    excess: int = 0

    @classmethod
    def decode(cls, namespace: str, body: bytes) -> "Selection":
        stored = codec.decode_json(body).value
        quotas = (SelectingQuota(q["key"], q["uid"], Scope(q["scope"])) for q in stored["quotas"])
        return cls(namespace, stored["uid"], tuple(quotas), stored["excess"])

    @classmethod
    def of_record(cls, ledger: Record) -> "Selection":
        return cls.decode(namespace_of_ledger(ledger.key), ledger.body)

    @cached_property
    def body(self) -> bytes:
        """The body of the namespace's ledger."""
        quotas = [{"key": q.key, "uid": q.uid, "scope": q.scope.value} for q in self.quotas]
        return codec.encode({"uid": self.uid, "quotas": quotas, "excess": self.excess})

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
        usages, totals = (t.usage for t in targets), (t.quota for t in targets if t.has_total)
        return frozenset((namespace_ledger_key(self.namespace), *usages, *totals))

    @cached_property
    def shared(self) -> frozenset[str]:
        """The keys that a charge in the namespace only guards."""
        return frozenset(quota.key for quota in self.quotas) - self.exclusive


class Selectors:
    """The selectors of all quotas, as of the record `marker` under the key `SELECTORS`.

    `quotas` has them by depth and then by age, and a child's selector includes those of its ancestors. `detached` has
    the keys of the other children, which select nothing, each with the reason.
    """

    def __init__(self, marker: Record | None, quotas: Iterable[Record]) -> None:
        self.marker = marker
        stored = [(record.key, record.object()) for record in quotas]
        stored.sort(key=lambda each: (each[1]["metadata"].get("creationTimestamp", ""), each[0]))
        objects = {key: obj for key, obj in stored if "namespaceSelector" in obj["spec"]}
        self._parents = {key: _parent_key(obj) for key, obj in objects.items()}
        shared = {key for key, obj in objects.items() if obj["spec"]["scope"] == Scope.SHARED}
        attached, self.detached = arrange(self._parents, shared)
        self.quotas: dict[SelectingQuota, LabelSelector] = {}
        by_key: dict[str, LabelSelector] = {}
        for key in attached:
            metadata, spec = objects[key]["metadata"], objects[key]["spec"]
            selector = LabelSelector.of_object(spec["namespaceSelector"])
            if (parent := self._parents[key]) is not None:
                selector = by_key[parent].intersection(selector)
            by_key[key] = selector
            self.quotas[SelectingQuota(key, metadata["uid"], Scope(spec["scope"]))] = selector

    def matching(self, namespace: Object) -> Sequence[SelectingQuota]:
        """Returns all quotas that select a Namespace, by depth and then by age."""
        labels = namespace["metadata"].get("labels") or {}
        return [quota for quota, selector in self.quotas.items() if selector.matches(labels)]

    def select(self, name: str, namespace: Object | None, stored: Selection | None) -> Selection:
        """Returns the selection that a namespace should have.

        If the Namespace is gone, the objects that it has left behind stay on their `stored` quotas.
        """
        if namespace is None:
            stored = stored or Selection(name)
            kept: dict[str, SelectingQuota] = {}
            for quota in stored.quotas:
                if quota in self.quotas and self._parents[quota.key] in (None, *kept):
                    kept[quota.key] = quota
            return Selection(name, stored.uid, tuple(kept.values()))
        quotas, uid = self.matching(namespace), namespace["metadata"].get("uid", "")
        return Selection(name, uid, tuple(quotas[:MAX_QUOTAS]), len(quotas[MAX_QUOTAS:]))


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
