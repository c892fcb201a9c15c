"""Builds pods from a short notation for requests and limits, and prices objects with the built-in Meters."""

from apis.meta.types.units import Nanos
from apis.meta.values import Object
from quotaapi.meter.pricing.price import Price
from quotaapi.meter.pricing.pricer import Pricer
from tests.helpers.objects.builders import a_meter
from tests.helpers.objects.prices import lookup_in, nanos

DONGLE = "example.com/dongle"
INFEASIBLE = [{"type": "PodResizePending", "status": "True", "reason": "Infeasible"}]


def resources(**amounts: object) -> Object:
    """Returns requests and limits, which are written `request/limit` or `request`."""
    found: Object = {"requests": {}, "limits": {}}
    names = {"dongle": DONGLE, "disk": "ephemeral-storage", "pages": "hugepages-2Mi"}
    for name, text in amounts.items():
        for side, amount in zip(found, str(text).split("/"), strict=False):
            if amount:
                found[side][names.get(name, name)] = amount
    return found


def container(name: str = "a", **amounts: object) -> Object:
    return {"name": name, "resources": resources(**amounts)}


def pod(*containers: Object, init=(), status: Object | None = None, **spec: object) -> Object:
    spec = {"containers": list(containers), "initContainers": list(init), **spec}
    return {"metadata": {"resourceVersion": "1"}, "spec": spec, "status": status or {}}


def running(**amounts: object) -> dict[str, Nanos]:
    sides = resources(**amounts)
    return nanos({"pods": 1} | {f"{s}.{name}": n for s in sides for name, n in sides[s].items()})


def price(name: str, obj: Object, now: float = 0, shoot: Object | None = None) -> Price:
    return Pricer(a_meter(name), shoot).price(obj, now, lookup_in())
