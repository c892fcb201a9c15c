"""Decides which of a Meter's objects the controller has to look at after a change, and how urgently.

**Bulk work gives way.** Lists, edits, and changes to labels, limits or nodes can affect every object. The controller
handles their keys after those of the objects that are starting or ending.

The backlog doesn't give way, because reviews wait for it (see `backlog`).
"""

import math
import time
from collections.abc import Callable, Iterable
from itertools import chain
from typing import Protocol

from admission.meter_pricing.keys import ObjectKey
from apis.garden.v1beta1.common.metric_names import COST
from quotaapi.kube.informer import Informer
from quotaapi.kube.keys import Key
from quotaapi.meter.claims.cache import ClaimCache
from quotaapi.meter.claims.claim_format import Claim
from quotaapi.meter.cluster.context import MeterContext
from quotaapi.meter.inventory.backlog import Backlog
from quotaapi.meter.inventory.changed_keys import Changes
from quotaapi.meter.inventory.config import MeterConfig
from quotaapi.meter.inventory.evaluator import PricedObject
from quotaapi.meter.inventory.index import ObjectIndex


class Caches(Protocol):
    """The parts of an `Inventory` that the dispatcher reads."""

    config: MeterConfig
    objects: Informer[PricedObject]
    claims: ClaimCache
    index: ObjectIndex

    def is_selected(self, key: Key) -> bool: ...


class Dispatcher:
    """Adds keys to `changes` and `backlog`. For each key in the backlog, it calls `enqueue_backlog` with the namespace.

    `is_listed` says whether the objects have been listed, and `first_listed_at` is the monotonic time of that list.
    """

    def __init__(self, context: MeterContext, caches: Caches, changes: Changes, backlog: Backlog) -> None:
        self._context = context
        self._caches = caches
        self._changes = changes
        self._backlog = backlog
        self.enqueue_backlog: Callable[[str], None] = lambda _namespace: None
        self.is_listed = False
        self.first_listed_at = math.inf

    def enqueue(self, key: Key, *, bulk: bool = False) -> None:
        """Queues a key for the controller. An object that has ended or is ending is never bulk work."""
        if key in self._backlog and not self._lacks_claim(key) and not self._grown_metrics(key):
            self._backlog.discard(key)
        if not self.is_listed:
            return  # The first list queues all keys when it is complete.
        found = self._caches.objects.values.get(key)
        if not bulk or found is None or found.terminating_on:
            self._changes.add(key)
            return
        self._changes.add(key, bulk=True)
        # An old price makes no gap in the bill, but an object or a metric that isn't being billed does.
        claim = self._claim(key)
        billed = claim.state.running if claim else {}
        if found.price.spends(self._context.limited).keys() - {COST} != billed.keys() - {COST}:
            self._changes.mark_out_of_sync(key)

    def objects_listed(self) -> None:
        """Queues every key after the first list of objects. Later lists only report what has changed."""
        if not self.is_listed:
            self.is_listed = True
            for key in self._caches.objects.values.keys() | self._caches.claims.values.keys():
                self.enqueue(key, bulk=True)
                self._changes.mark_out_of_sync(key)
            self.first_listed_at = time.monotonic()
            self.find_backlog_after_list()

    def relabelled(self, namespace: str) -> None:
        """Queues the objects of a namespace whose labels have changed."""
        keys = self._caches.index.keys_by_namespace.get(namespace, ())
        self._caches.index.changed_namespaces.add(namespace)
        self.find_backlog(keys)
        for key in {*keys, *self._changes.dirty_in(namespace)}:
            self.enqueue(key, bulk=True)

    def limits_changed(self) -> None:
        """Queues the objects with metrics that are only charged while a quota names them."""
        self._caches.index.changed_namespaces.update(self._caches.index.keys_by_namespace)
        for key, found in self._caches.objects.values.items():
            if not found.price.dynamic:
                continue
            self.enqueue(key, bulk=True)
            # If this counted as a backlog, a department admin's new limit could get other teams' pods refused.
            claim = self._caches.claims.values.get(key)
            if claim and (found.price.dynamic & self._context.limited) - claim.state.charged.keys():
                self._changes.newly_limited.setdefault(key, time.monotonic())

    def reference_changed(self, reference: ObjectKey, *, bulk: bool = True) -> None:
        """Queues the objects whose claims depend on another object."""
        for key in self._caches.index.dependents(reference):
            self.enqueue(key, bulk=bulk)

    def nodes_changed(self, has_changed: Callable[[str], bool]) -> None:
        """Queues the objects whose price depends on a node that has changed."""
        for key, found in self._caches.objects.values.items():
            if (node := found.price.node or found.terminating_on) and has_changed(node):
                self.enqueue(key, bulk=True)

    def knows_backlog(self, key: Key) -> bool:
        """Reports whether the inventory has already looked for uncharged objects in the object's namespace.

        Until it has, `backlog` might be missing some of them. For example, a namespace gets a label that the
        Meter selects. kube-apiserver starts calling the webhook at once, possibly before this replica has
        seen the label.
        """
        has_tried = self.is_listed or self._caches.objects.missing or self._caches.objects.forbidden
        return has_tried and self._caches.claims.is_verified and self._caches.is_selected(key)

    def find_backlog(self, keys: Iterable[Key]) -> None:
        """Adds the objects among `keys` that have no claim to the backlog."""
        for key in filter(self._lacks_claim, keys):
            amounts = self._caches.objects.values[key].amounts(self._context.limited)
            if not isinstance(amounts, str):
                self._add_to_backlog(key, amounts)

    def find_backlog_after_list(self) -> None:
        """Finds the objects whose claims are missing or too small, because any list may follow a restore."""
        self.find_backlog(self._caches.objects.values)
        for key in self._caches.objects.values:
            if metrics := self._grown_metrics(key):
                self._add_to_backlog(key, metrics)

    def end_backlog(self, key: Key) -> None:
        """Removes a key from the backlog, so that the controller handles it like any other key from now on."""
        self._backlog.discard(key)
        self.enqueue(key, bulk=True)

    def _add_to_backlog(self, key: Key, metrics: Iterable[str]) -> None:
        self._backlog.add(key, metrics)
        self._changes.mark_out_of_sync(key)
        self.enqueue_backlog(key.namespace)

    def _lacks_claim(self, key: Key) -> bool:
        claim = self._claim(key)
        is_charged = claim is not None and any(chain(claim.state.asked.values(), claim.state.observed.values()))
        return not is_charged and key in self._caches.objects.values and self._caches.is_selected(key)

    def _grown_metrics(self, key: Key) -> set[str]:
        found = self._caches.objects.values.get(key)
        claim = self._claim(key)
        if found is None or claim is None:
            return set()
        metrics = self._caches.config.charges.grown_metrics(found, claim, self._context.limited)
        return metrics if metrics and self._caches.is_selected(key) else set()

    def _claim(self, key: Key) -> Claim | None:
        """Returns an object's claim in the hub's namespace where it belongs."""
        return self._caches.claims.stored_in(self._context.namespaces.charged_to(key.namespace), key)
