"""Prices the objects of one Meter, like a quota evaluator of kube-apiserver, and fetches the objects that they refer to."""

import contextlib
import logging
from collections.abc import Callable, Container, Sequence
from typing import Final, NamedTuple

from admission.meter_pricing.expression import Unpriceable
from admission.meter_pricing.keys import ObjectKey, ReferencedResource
from admission.meter_pricing.references import Lookup
from admission.quota.usage import Usage
from apis.meta.encoding import codec
from apis.meta.unstructured import text_at
from apis.meta.values import Object, valueclass
from quotaapi.kube.errors import NotFound
from quotaapi.kube.informer import Informer, without_managed_fields
from quotaapi.kube.keys import Key, key_of
from quotaapi.meter.attribution import Attribution, attribution_of
from quotaapi.meter.context import MeterContext
from quotaapi.meter.keys import ApiResource
from quotaapi.meter.live_reads import read
from quotaapi.meter.nodes import Nodes
from quotaapi.meter.pricing.pricer import Price, Pricer
from quotaapi.meter.rule import Version
from quotaapi.meter.slow_start import Workload, workload_of

_log = logging.getLogger(__name__)

MAX_CACHED_BYTES: Final = 32 * 1024
"""A larger referenced object in a namespace is not kept, but read from the cluster whenever a price needs it."""


@valueclass
class PricedObject:
    """The version, the controller, the attribution and the price of an object, which is all that the meter keeps of it.

    If the object cannot be priced, `problem` says why, and `price` has only its count and its built-in amounts.
    `references` has the resourceVersion of each referenced object, or an empty string if that object was missing.
    `is_final` is true if no write can change the price any more. `terminating_on` is the node of a pod that is being
    deleted, and `node_is_lost` says whether the price assumes that this node is lost. `reserved_for` has the uids of the
    pods that use a ResourceClaim.
    """

    version: Version
    workload: Workload | None
    attribution: Attribution
    price: Price
    problem: str
    references: tuple[tuple[ObjectKey, str], ...]
    is_final: bool
    terminating_on: str
    node_is_lost: bool
    reserved_for: tuple[str, ...]

    def amounts(self, limited: Container[str]) -> Usage | str:
        """Returns the object's charge, or a text that says why it has no price.

        `limited` has the metrics that any quota names.
        """
        if self.problem:
            return self.problem
        try:
            return self.price.charged(limited)
        except Unpriceable as error:
            return str(error)


def version_of(obj: Object) -> Version:
    return Version(text_at(obj, "metadata", "uid"), text_at(obj, "metadata", "resourceVersion"))


class _Referenced(NamedTuple):
    """The resourceVersion of an object that prices may refer to, and the object, its JSON, or None if it is too large."""

    version: str
    content: Object | bytes | None


def _reduced(obj: Object) -> _Referenced:
    """Bounds the memory of an object in a namespace, which tenants may write. Decoded, it can be 25 times its JSON."""
    obj = without_managed_fields(obj)
    if not key_of(obj).namespace:
        return _Referenced(_version(obj), obj)
    data = codec.encode(obj)
    return _Referenced(_version(obj), data if len(data) <= MAX_CACHED_BYTES else None)


class Evaluator:
    """Prices objects, and follows the resources that they refer to.

    `labels` are the keys of the labels to keep.
    `changed` is called with the key of each object of those resources that changes.
    """

    def __init__(
        self,
        context: MeterContext,
        pricer: Pricer,
        nodes: Nodes,
        labels: Sequence[str],
        changed: Callable[[ObjectKey], None],
    ) -> None:
        self._context = context
        self._cluster = context.cluster
        self._pricer = pricer
        self._labels = labels
        self._changed = changed
        self._nodes = nodes
        self.informers = {resource: self._informer(resource) for resource in pricer.resources}

    def cached(self, obj: Object, now_seconds: float) -> PricedObject:
        """Prices an object at `now_seconds`, in seconds since 1970, with references from the cache.

        A referenced object that is too large for the cache counts as missing, and the result is then not current.
        """
        return self._evaluate(obj, now_seconds, self._lookup, self._is_on_lost_node(obj))

    async def current(self, obj: Object, now_seconds: float) -> PricedObject:
        """Prices an object as `cached` does, but reads the referenced objects that are too large. Raises KubeError."""
        priced = self.cached(obj, now_seconds)
        if self.is_current(priced):
            return priced
        return await self.confirmed(obj, now_seconds, trust_cache=True)

    def is_current(self, priced: PricedObject) -> bool:
        """Reports whether the cache still agrees with the node and the referenced objects that a price depends on."""
        node = priced.terminating_on
        if node and priced.node_is_lost != self._nodes.is_lost(node):
            return False
        return all(self._entry(key).version == was for key, was in priced.references)

    async def confirmed(
        self, obj: Object, now_seconds: float, *, trust_cache: bool
    ) -> PricedObject:
        """Prices an object, and reads the objects that it refers to from the cluster. Raises KubeError.

        If `trust_cache` is set, it reads only the objects that the cache lacks, since they may be new.
        """
        node_is_lost = self._is_on_lost_node(obj)
        if node_is_lost and not trust_cache:
            node_is_lost = await self._nodes.read_is_lost(self._pricer.terminating_on(obj))
        known: dict[ObjectKey, Object | None] = {}
        while True:
            priced = self._evaluate(
                obj, now_seconds, lambda key: known.get(key, self._lookup(key)), node_is_lost
            )
            unconfirmed = [
                key
                for key, version in priced.references
                if key not in known and not (trust_cache and version) and self._is_possible(key)
            ]
            if not unconfirmed:
                return priced
            for key in unconfirmed:
                known[key] = await self._read(key)

    def _is_on_lost_node(self, obj: Object) -> bool:
        node = self._pricer.terminating_on(obj)
        return bool(node) and self._nodes.is_lost(node)

    def _evaluate(
        self, obj: Object, now_seconds: float, lookup: Lookup, node_is_lost: bool
    ) -> PricedObject:
        problem = ""
        try:
            try:
                price = self._pricer.price(obj, now_seconds, lookup, node_is_lost=node_is_lost)
                used = price.read
            except Unpriceable as error:
                price = self._pricer.least_price(
                    obj, now_seconds, self._context.limited, node_is_lost=node_is_lost
                )
                problem = str(error)
                used = error.read
        # Tenants write these objects. One that trips the pricer must not stop the meter for all.
        except Exception:  # noqa: BLE001
            _log.exception("cannot price %s", key_of(obj))
            price = Price({})
            problem = "internal error in the meter; see its log for details"
            used = frozenset()
        references = tuple((key, _version(lookup(key))) for key in sorted(used))
        attribution = attribution_of(obj, self._labels)
        is_final = not problem and self._pricer.is_final(obj)
        return PricedObject(
            version_of(obj),
            workload_of(obj),
            attribution,
            price,
            problem,
            references,
            is_final,
            self._pricer.terminating_on(obj),
            node_is_lost,
            self._pricer.reserved_for(obj),
        )

    def _informer(self, resource: ReferencedResource) -> Informer[_Referenced]:
        return Informer(
            self._cluster,
            ApiResource(*resource).path(),
            _reduced,
            lambda key, _before: self._changed(ObjectKey(resource, *key)),
        )

    def _entry(self, key: ObjectKey) -> _Referenced:
        values = self.informers[key.resource].values
        return values.get(Key(key.namespace, key.name), _Referenced("", None))

    def _lookup(self, key: ObjectKey) -> Object | None:
        content = self._entry(key).content
        return codec.decode_leniently(content) if isinstance(content, bytes) else content

    def _is_possible(self, key: ObjectKey) -> bool:
        """Reports whether an object can have this key: all objects of a resource have a namespace, or none has."""
        other = next(iter(self.informers[key.resource].values), None)
        return other is None or bool(other.namespace) == bool(key.namespace)

    async def _read(self, key: ObjectKey) -> Object | None:
        with contextlib.suppress(NotFound):
            resource = ApiResource(*key.resource)
            found = (await read(self._cluster, resource, Key(key.namespace, key.name))).obj
            return found and without_managed_fields(found)
        return None


def _version(obj: Object | None) -> str:
    return text_at(obj, "metadata", "resourceVersion")
