"""Prices objects with Meters, and reads the Meters that are shipped."""

from collections.abc import Mapping

import yaml

from admission.meter_pricing.keys import ObjectKey
from admission.meter_pricing.references import Lookup
from apis.meta.types.quantity import nanos_of
from apis.meta.values import Object
from quotaapi.meter.pricing.pricer import Pricer
from tests.harness.server import ROOT

SHIPPED = {
    path.stem: list(yaml.safe_load_all(path.read_text()))
    for path in sorted((ROOT / "hack" / "meter-catalog").glob("*.yaml"))
}
"""The objects of each file."""


def shipped_meters() -> dict[str, Object]:
    found = (each for objects in SHIPPED.values() for each in objects if each["kind"] == "Meter")
    return {meter["metadata"]["name"]: meter for meter in found}


def lookup_in(*objects: Object) -> Lookup:
    """Returns a lookup of the objects. The plural of a kind is its name with an s."""

    def lookup(key: ObjectKey) -> Object | None:
        for obj in objects:
            metadata = obj["metadata"]
            identity = f"{obj['kind'].lower()}s", metadata.get("namespace", ""), metadata["name"]
            if identity == (key.resource.resource, key.namespace, key.name):
                return obj
        return None

    return lookup


def nanos(amounts: Mapping[str, object]) -> dict[str, int]:
    return {metric: nanos_of(str(amount)) for metric, amount in amounts.items()}


def cost_of(meter: Object, obj: Object, *others: Object) -> dict[str, int]:
    """Returns the usage of an object, without the count that every object has."""
    usage = dict(Pricer(meter).price(obj, 0, lookup_in(*others)).usage)
    assert usage.pop(f"count/{meter['metadata']['name']}") == nanos_of("1")
    return usage
