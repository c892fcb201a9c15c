"""Helpers to compute an object's usage with a Meter, and to load the Meters in hack/meter-catalog."""

from collections.abc import Mapping

import yaml

from admission.meter_pricing.keys import ObjectKey
from admission.meter_pricing.references import Lookup
from apis.meta.types.quantity import nanos_of
from apis.meta.types.units import Nanos
from apis.meta.values import Object
from quotaapi.meter.pricing.price import Price
from quotaapi.meter.pricing.pricer import Pricer
from tests.helpers.objects.builders import a_meter, a_pod
from tests.helpers.server.process import ROOT

SHIPPED = {
    path.stem: list(yaml.safe_load_all(path.read_text()))
    for path in sorted((ROOT / "hack" / "meter-catalog").glob("*.yaml"))
}
"""The objects in each file of the catalog, keyed by the file name without its extension."""


def shipped_meters() -> dict[str, Object]:
    found = (obj for objects in SHIPPED.values() for obj in objects if obj["kind"] == "Meter")
    return {meter["metadata"]["name"]: meter for meter in found}


def lookup_in(*objects: Object) -> Lookup:
    """Returns a function that looks up the given objects by key. It forms the plural of a kind by appending "s"."""

    def lookup(key: ObjectKey) -> Object | None:
        for obj in objects:
            metadata = obj["metadata"]
            identity = f"{obj['kind'].lower()}s", metadata.get("namespace", ""), metadata["name"]
            if identity == (key.resource.resource, key.namespace, key.name):
                return obj
        return None

    return lookup


def nanos(amounts: Mapping[str, object]) -> dict[str, Nanos]:
    return {metric: nanos_of(str(amount)) for metric, amount in amounts.items()}


def cost_of(meter: Object, obj: Object, *others: Object) -> dict[str, Nanos]:
    """Returns the usage that a Meter computes for an object, without the `count/` metric that every object gets."""
    usage = dict(Pricer(meter).price(obj, 0, lookup_in(*others)).usage)
    assert usage.pop(f"count/{meter['metadata']['name']}") == nanos_of("1")
    return usage


STARTED = {"startTime": "2030-01-01T00:00:00Z"}


def pod_price(requests: dict[str, str], status: Object, **spec: object) -> Price:
    pod = a_pod("web", "dev", requests) | {"status": status}
    return Pricer(a_meter("pods", **spec)).price(pod, 0, lookup_in())
