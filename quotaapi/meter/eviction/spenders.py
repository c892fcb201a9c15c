"""Finds the running pods that spend a budget. A pod's spending includes the ResourceClaims that it uses."""

from collections import defaultdict
from collections.abc import Container, Iterator, Mapping
from typing import NamedTuple

from admission.quota.model.usage import Usage
from apis.garden.v1beta1.metering.meter import DENY, PODS, RESOURCE_CLAIMS
from apis.meta.values import Object
from quotaapi.kube.keys import Key
from quotaapi.meter.cluster.live_reads import read
from quotaapi.meter.eviction.notices import Target
from quotaapi.meter.inventory.cache import Inventory
from quotaapi.meter.inventory.config import MeterConfig
from quotaapi.meter.inventory.evaluator import PricedObject


class Spender(NamedTuple):
    """A running pod, and the metrics that it spends. Metrics are given by their canonical names, never by aliases."""

    pod: Key
    uid: str
    metrics: frozenset[str]


class Spenders:
    """Finds the pods that spend budgets. It only considers Meters whose action is `Deny`.

    A Meter is ignored if its action is `Warn` or `Observe`. All Meters are ignored while the emergency switch
    is on.
    """

    def __init__(self, inventories: Mapping[str, Inventory]) -> None:
        denying = {name: found for name, found in inventories.items() if found.config.action == DENY}
        self._pods = denying.get(PODS)
        self._devices = denying.get(RESOURCE_CLAIMS)
        self._reserved: defaultdict[str, list[Key]] = defaultdict(list)
        for key, claim in self._devices.objects.values.items() if self._devices else ():
            for uid in claim.reserved_for:
                self._reserved[uid].append(key)

    def charged_in(self, pod: Key) -> str:
        """Returns the hub's namespace whose budgets a pod spends."""
        return self._pods.charged_in(pod) if self._pods else pod.namespace

    def cached(self, namespaces: Container[str]) -> Iterator[Spender]:
        """Yields the running pods that are charged to the given namespaces of the hub, according to the caches."""
        if self._pods is None:
            return
        for key, pod in self._pods.objects.values.items():
            if self.charged_in(key) in namespaces and (own := _cached_spending(self._pods, key)):
                metrics = set(own)
                for claim in self._reserved.get(pod.version.uid, ()):
                    metrics.update(_cached_spending(self._devices, claim))
                yield Spender(key, pod.version.uid, frozenset(metrics))

    async def confirm(self, target: Target) -> Object | None:
        """Reads a target's pod from the cluster, and returns it if it still spends from the exhausted budget.

        Raises KubeError.
        """
        found = await _read_spending(self._pods, target.pod)
        if found is None or found.priced.version.uid != target.uid:
            return None
        if target.cause.metric in found.spending:
            return found.obj
        for key in self._reserved.get(target.uid, ()):
            claim = await _read_spending(self._devices, key)
            is_reserved = claim is not None and target.uid in claim.priced.reserved_for
            if claim and is_reserved and target.cause.metric in claim.spending:
                return found.obj
        return None


class _Reading(NamedTuple):
    obj: Object
    priced: PricedObject
    spending: Usage


def _cached_spending(inventory: Inventory | None, key: Key) -> Usage:
    if inventory is None or not inventory.is_selected(key):
        return {}
    return _spending(inventory, inventory.config, key, inventory.objects.values[key])


async def _read_spending(inventory: Inventory | None, key: Key) -> _Reading | None:
    """Reads an object from the cluster, and returns it together with its price and its spending.

    Returns None unless the object is running, its namespace is metered, and the cached Meter and `charge-to`
    label are up to date.
    """
    if inventory is None:
        return None
    context = inventory.context
    meter = await context.read_meter(inventory.name)
    config = inventory.config
    if meter != config.meter:
        return None
    labels = await context.namespaces.read_labels(key.namespace)
    if not config.scope.selects(key.namespace, labels, has_claim=False):
        return None
    if context.namespaces.charged_to(key.namespace, labels) != context.namespaces.charged_to(key.namespace):
        return None
    obj, now_seconds = await read(context.cluster, inventory.resource, key)
    if obj is None:
        return None
    priced = await config.evaluator.confirmed(obj, now_seconds, trust_cache=False)
    spending = _spending(inventory, config, key, priced)
    return _Reading(obj, priced, spending) if spending else None


def _spending(inventory: Inventory, config: MeterConfig, key: Key, priced: PricedObject) -> Usage:
    claim = inventory.claims.values.get(key)
    return config.charges.running(priced, claim, inventory.context.limited)
