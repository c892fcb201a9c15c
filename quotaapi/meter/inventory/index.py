"""Finds the keys of a Meter's objects by their namespace, or by another object that their claims depend on."""

from collections import defaultdict
from collections.abc import Collection

from admission.meter_pricing.keys import ObjectKey
from quotaapi.kube.keys import Key
from quotaapi.meter.inventory.evaluator import PricedObject
from quotaapi.meter.pricing.extended_resources import POD_RESOURCE


class ObjectIndex:
    """Indexes the cached objects of one Meter."""

    def __init__(self) -> None:
        self.keys_by_namespace: dict[str, set[Key]] = {}
        self.changed_namespaces: set[str] = set()
        """The namespaces whose objects have to be counted again for the Meter's status."""
        self._dependents: defaultdict[ObjectKey, set[Key]] = defaultdict(set)

    def dependents(self, reference: ObjectKey) -> Collection[Key]:
        """Returns the objects whose price or workload depends on another object."""
        return self._dependents.get(reference, ())

    def update(self, key: Key, before: PricedObject | None, after: PricedObject | None) -> None:
        """Records that an object was added, changed, repriced or removed."""
        self.changed_namespaces.add(key.namespace)
        keys = self.keys_by_namespace.setdefault(key.namespace, set())
        if after:
            keys.add(key)
        else:
            keys.discard(key)
        if not keys:
            del self.keys_by_namespace[key.namespace]
        for reference in _dependencies(before):
            self._dependents[reference].discard(key)
            if not self._dependents[reference]:
                del self._dependents[reference]
        for reference in _dependencies(after):
            self._dependents[reference].add(key)


def _dependencies(found: PricedObject | None) -> set[ObjectKey]:
    """Returns the other objects that an object's claim depends on."""
    if found is None:
        return set()
    keys = {key for key, _ in found.references}
    if found.owning_pod:
        keys.add(ObjectKey(POD_RESOURCE, *found.owning_pod))
    return keys
