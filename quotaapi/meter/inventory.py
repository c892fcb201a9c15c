"""The objects of one Meter and their claims, as the watches show them."""

import asyncio
import time
from collections import OrderedDict, defaultdict
from collections.abc import Callable, Collection, Container, Iterable, Iterator
from dataclasses import replace
from typing import Any, Final

from admission.meter_pricing.keys import ObjectKey
from admission.quota.usage import Usage
from apis.garden.v1beta1.meter import OBSERVE, PODS, count_metric, fails_closed, group_and_resource
from apis.garden.v1beta1.quotaclaim_fields import MAX_CLAIMED_METRICS
from apis.meta.types.quantity import NANOS
from apis.meta.types.selectors import LabelSelector
from apis.meta.values import Object
from quotaapi.kube.informer import Informer
from quotaapi.kube.keys import Key
from quotaapi.meter import rule
from quotaapi.meter.backlog import Backlog
from quotaapi.meter.claim_format import Claim, parse_claim
from quotaapi.meter.claims import ClaimStore
from quotaapi.meter.context import Labels, MeterContext
from quotaapi.meter.evaluator import Evaluator, PricedObject
from quotaapi.meter.keys import ApiResource
from quotaapi.meter.node_prices import NodePrices
from quotaapi.meter.nodes import Nodes
from quotaapi.meter.pricing.pricer import Pricer
from quotaapi.meter.slow_start import SlowStart

_RELEASE_MARGIN: Final = 1.1
"""A claim is released a little after its hold. Until then its create must count as pending."""

_GRANT: Final = (
    ": grant the meter list and watch; if it is installed in the cluster, by a ClusterRole with the "
    'label quota.garden.sapcloud.io/aggregate-to-meter: "true"'
)


class Inventory:
    """Follows the objects and claims of one generation of a Meter, and knows which of them differ.

    Its caches may lag, so they suffice only for `without_read` and `unclaimed`. It calls `enqueue(key)` if a claim may
    need the controller, and the key is then *unsettled* until the controller calls `settled`. It calls
    `enqueue_backlog(namespace)` if `backlog` has grown.
    """

    def __init__(self, meter: Object, context: MeterContext) -> None:
        self.meter = meter
        self.context = context
        self.shoot = context.shoot
        self.is_emergency = context.is_emergency
        self.name: str = meter["metadata"]["name"]
        settings = context.settings
        spec = meter["spec"]
        group, plural = group_and_resource(self.name)
        self.resource = ApiResource(group, spec["version"], plural)
        self.action: str = OBSERVE if context.only_observes else spec["action"]
        self.fails_closed = fails_closed(spec) and not context.only_observes
        self.enqueue: Callable[[Key], None] = lambda _key: None
        self.enqueue_backlog: Callable[[str], None] = lambda _namespace: None
        self.backlog = Backlog()
        self.slow_start = SlowStart(settings.hold_seconds * _RELEASE_MARGIN)
        self._is_listed = False
        self._selector = LabelSelector.of_object(spec["namespaceSelector"])
        self._unsettled: defaultdict[str, set[Key]] = defaultdict(set)
        self._departed: OrderedDict[str, float] = OrderedDict()
        """The uids of deleted objects, each with the monotonic time until which it is kept."""
        self._news: dict[Key, str] = {}
        """For unsettled keys, the uid in the last event of the watch, until `without_read` has used it."""

        self.store = ClaimStore(context.controller_batcher, settings, self.resource, self.shoot)
        self.review_store = ClaimStore(context.review_batcher, settings, self.resource, self.shoot)
        self.labels: list[str] = spec.get("labels", [])
        self.pricer = pricer = Pricer(meter, self.shoot)
        self.nodes = Nodes(context.cluster, pricer.prices.keys, self._nodes_changed)
        self.node_prices = NodePrices(self.nodes, pricer)
        self.evaluator = Evaluator(
            context, pricer, self.nodes, self.labels, self._reference_changed
        )
        self.objects = Informer(
            context.cluster,
            self.resource.path(),
            lambda obj: self.evaluator.cached(obj, settings.unix_time()),
            self._object_changed,
            listed=self._objects_listed,
        )
        self.claims = Informer(
            context.server,
            self.store.collection,
            parse_claim,
            lambda key, _before: self._touch(key),
            listed=lambda: self._find_backlog(self.objects.values),
            selector=self.store.selector,
            key=self.store.key_of,
        )

    async def run(self) -> None:
        async with asyncio.TaskGroup() as tasks:
            references: list[Informer[Any]] = [*self.evaluator.informers.values()]
            if self.name == PODS:
                references.append(self.nodes.informer)
            tasks.create_task(self.claims.run())
            for informer in references:
                tasks.create_task(informer.run())
            for informer in references:
                await informer.tried.wait()  # or every object would be priced twice
            await self.claims.synced.wait()
            await self.objects.run()

    @property
    def fault(self) -> str:
        """The reason why the inventory is incomplete or may be stale, or an empty string if it is current."""
        optional = (each for each in self.evaluator.informers.values() if not each.missing)
        faults = [each.fault for each in (*self.context.informers, self.claims)]
        nodes = [self.nodes.informer] if self.pricer.prices.keys else []
        in_cluster: list[Informer[Any]] = [*optional, *nodes, self.objects]
        faults += (each.fault + (_GRANT if each.forbidden else "") for each in in_cluster)
        return next(filter(None, faults), "")

    def selects(self, namespace: str, labels: Labels | None, *, has_claim: bool) -> bool:
        """Reports whether the objects of a namespace are charged.

        If the namespace's labels are unknown, an object is charged only if it has a claim already.
        """
        settings = self.context.settings
        if settings.shoot:
            return self.shoot is not None
        if not namespace or namespace in settings.excluded_namespaces:
            return False
        return has_claim if labels is None else self._selector.matches(labels)

    def is_selected(self, key: Key) -> bool:
        labels = self.context.labels(key.namespace)
        return self.selects(key.namespace, labels, has_claim=key in self.claims.values)

    def cost(self, found: PricedObject, claim: Claim | None, limited: Container[str]) -> Usage:
        """Returns what a selected object is charged.

        An object without a price is charged its count and its built-in amounts, and no less than before.
        """
        found = self.node_prices.priced(found, claim)
        amounts = found.amounts(limited)
        if not isinstance(amounts, str):
            return amounts
        charged = claim.holding.charged if claim else {}
        own = rule.maximum({count_metric(self.name): NANOS}, found.price.counted(limited))
        amounts = rule.maximum(own, charged) if found.problem else own

        # Tenants invent dynamic names, and department admins can make them count. Those must not displace others.
        def priority(metric: str) -> tuple[bool, bool, bool, str]:
            is_built_in = metric in own and metric not in found.price.dynamic
            return not is_built_in, metric not in charged, metric not in own, metric

        kept = sorted(amounts, key=priority)[:MAX_CLAIMED_METRICS]
        return {metric: amounts[metric] for metric in kept}

    def running(self, found: PricedObject, claim: Claim | None, limited: Container[str]) -> Usage:
        """Returns what a selected object spends. One that loses its price while it runs spends no less than before."""
        running = self.node_prices.priced(found, claim).price.spends(limited)
        if running and claim and found.problem:
            running = rule.maximum(running, claim.holding.running)
        if len(running) > MAX_CLAIMED_METRICS:
            charged = self.cost(found, claim, limited)
            return {metric: nanos for metric, nanos in running.items() if metric in charged}
        return running

    def settle(
        self,
        claim: Claim | None,
        found: PricedObject | None,
        over: Collection[str],
        limited: Container[str],
        *,
        is_selected: bool,
    ) -> rule.Holding:
        """Applies `rule.settle` to a claim and its object, which is None if it does not exist."""
        holding = claim.holding if claim else rule.NOTHING
        version = found.version if found else None
        if found is None or not is_selected:
            return rule.settle(holding, version, {}, {}, over)
        cost = self.cost(found, claim, limited)
        running = self.running(found, claim, limited)
        after = rule.settle(holding, version, cost, running, over)
        node = self.node_prices.record(found, claim)
        return after if after.node == node else replace(after, node=node)

    def without_read(self, key: Key) -> rule.Holding | None:
        """Returns what the cached claim should hold after its object's start or end, or None if that needs a read.

        Each event serves once. A restore of the cluster's etcd can undo an end, and until this replica has listed
        again, it must not keep lowering a claim that another one raises.
        """
        uid = self._news.pop(key, "")
        claim = self.claims.values.get(key)
        found = self.objects.values.get(key)
        if not (uid and claim and self.objects.is_watching):
            return None
        if found is None:
            return rule.end(claim.holding, uid, {})
        if not (cost := self.cached_cost(key)) or self._is_stale(found):
            return None
        if found.is_final:
            return rule.end(claim.holding, uid, cost)
        running = self.running(found, claim, self.context.limited)
        started = rule.start(claim.holding, uid, cost, running)
        return started and replace(started, node=self.node_prices.record(found, claim))

    def cached_cost(self, key: Key) -> Usage:
        found = self.objects.values.get(key)
        if found is None or not self.is_selected(key):
            return {}
        return self.cost(found, self.claims.values.get(key), self.context.limited)

    def landed(self, key: Key, claim: Claim | None) -> set[str]:
        """Returns the ids of the creates in a claim whose objects this replica has seen."""
        found = self.objects.values.get(key)
        present = (found.version.uid,) if found else ()
        writes = claim.holding.writes if claim else ()
        return {each.id for each in writes if each.created(present) or each.created(self._departed)}

    def is_waiting(self, key: Key) -> bool:
        """Reports whether the claim has writes that may still land."""
        claim = self.claims.values.get(key)
        found = self.objects.values.get(key)
        version = found.version if found else None
        return bool(claim and rule.pending(claim.holding, version, self.landed(key, claim)))

    def differs(self, key: Key) -> bool:
        """Reports whether the claim seems to need a write, or the object a new price."""
        claim = self.claims.values.get(key)
        found = self.objects.values.get(key)
        cost = self.cached_cost(key)
        if found and cost and self._is_stale(found):
            return True
        if claim is None:
            return bool(cost)
        landed = self.landed(key, claim)
        limited = self.context.limited
        holding = self.settle(claim, found, landed, limited, is_selected=bool(cost))
        if not holding.charged:
            return not claim.is_released
        if found and found.attribution != claim.attribution:
            return True
        return holding is not claim.holding or not claim.is_protected

    def repriced(self, key: Key, found: PricedObject) -> None:
        """Replaces the cached price of an object, unless the cache has another version of the object."""
        if (cached := self.objects.values.get(key)) and cached.version == found.version:
            self.objects.values[key] = found

    def settled(self, key: Key) -> None:
        self._news.pop(key, None)
        self._unsettled[key.namespace].discard(key)
        if not self._unsettled[key.namespace]:
            del self._unsettled[key.namespace]

    def unsettled(self) -> Iterator[Key]:
        for keys in self._unsettled.values():
            yield from keys

    def has_pending_creates(self, namespace: str, count: int) -> bool:
        """Reports whether at least `count` objects were admitted in a namespace and have not been seen."""
        keys = self._unsettled.get(namespace, ())
        creates = (key not in self.objects.values and self.is_waiting(key) for key in keys)
        return len(keys) >= count and sum(creates) >= count

    def surplus(self, key: Key) -> Usage:
        """Returns what a claim holds beyond the cost of its object."""
        claim = self.claims.values.get(key)
        return rule.excess(claim.holding.charged, self.cached_cost(key)) if claim else {}

    def relabelled(self, namespace: str) -> None:
        keys = [key for key in self.objects.values if key.namespace == namespace]
        self._find_backlog(keys)
        for key in keys:
            self._touch(key)

    def knows_backlog(self, key: Key) -> bool:
        """Reports whether the inventory has looked for a backlog in the namespace of an object under review.

        kube-apiserver sends reviews for a namespace as soon as it has the label, which may not be seen here yet.
        """
        has_tried = self._is_listed or self.objects.missing or self.objects.forbidden
        return has_tried and self.claims.is_watching and self.is_selected(key)

    def unclaimed(self, key: Key) -> PricedObject | None:
        """Returns an object of the backlog whose claim can be created from the cache, or None."""
        if (
            key not in self.backlog
            or key in self.claims.values
            or self.meter["spec"].get("charges")
        ):
            return None
        found = self.objects.values[key]
        return found if self.objects.is_watching and not self._is_stale(found) else None

    def end_backlog(self, key: Key) -> None:
        """Takes a key out of the backlog, and leaves it to the controller's ordinary work."""
        self.backlog.discard(key)
        self._touch(key)

    def _objects_listed(self) -> None:
        if not self._is_listed:
            self._is_listed = True
            self._find_backlog(self.objects.values)

    def _find_backlog(self, keys: Iterable[Key]) -> None:
        for key in filter(self._lacks_claim, keys):
            amounts = self.objects.values[key].amounts(self.context.limited)
            if not isinstance(amounts, str):
                self.backlog.add(key, amounts)
                self.enqueue_backlog(key.namespace)

    def _lacks_claim(self, key: Key) -> bool:
        claim = self.claims.values.get(key)
        is_charged = claim is not None and bool(claim.holding.charged)
        return not is_charged and key in self.objects.values and self.is_selected(key)

    def limits_changed(self) -> None:
        for key, found in self.objects.values.items():
            if found.price.dynamic:
                self._touch(key)

    def _reference_changed(self, reference: ObjectKey) -> None:
        for key, found in self.objects.values.items():
            if any(used == reference for used, _ in found.references):
                self._touch(key)

    def _nodes_changed(self, has_changed: Callable[[str], bool]) -> None:
        for key, found in self.objects.values.items():
            if (node := found.price.node or found.terminating_on) and has_changed(node):
                self._touch(key)

    def _object_changed(self, key: Key, before: PricedObject | None) -> None:
        found = self.objects.values.get(key)
        if self._is_listed and (last := found or before):
            self._news[key] = last.version.uid
        if (before and before.version.uid) != (found and found.version.uid):
            if before:
                self._remember(before.version.uid)
            if found and found.workload and self._is_listed:
                self.slow_start.landed(found.workload, key.name, time.monotonic())
        self._touch(key)

    def _remember(self, uid: str) -> None:
        """Remembers the uid of a deleted object for one hold, since the watch of claims may show its create later."""
        instant = time.monotonic()
        departed = self._departed
        while departed and next(iter(departed.values())) < instant:
            departed.popitem(last=False)
        departed[uid] = instant + self.context.settings.hold_seconds

    def _touch(self, key: Key) -> None:
        if key in self.backlog and not self._lacks_claim(key):
            self.backlog.discard(key)
        self._unsettled[key.namespace].add(key)
        self.enqueue(key)

    def _is_stale(self, found: PricedObject) -> bool:
        now_seconds = self.context.settings.unix_time()
        is_past = found.price.changes_at is not None and found.price.changes_at < now_seconds
        return is_past or not self.evaluator.is_current(found)
