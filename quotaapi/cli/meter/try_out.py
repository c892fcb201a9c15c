"""Implements `quotaapi meter --try`, which reads objects from files and prints their charges.

It needs neither a cluster nor a server.
"""

import sys
from collections.abc import Iterator, Sequence
from pathlib import Path

from admission.meter_pricing.charged_metrics import charged_metrics
from admission.meter_pricing.expression import Unpriceable
from admission.meter_pricing.keys import ObjectKey
from admission.meter_pricing.pod_resources import with_default_requests
from admission.meter_pricing.program import Program
from admission.plugins.metering.meter_expressions import counted_twice, unused_prices
from apis.garden.v1beta1.common.amounts import shown_amount
from apis.garden.v1beta1.common.metric_names import COST
from apis.garden.v1beta1.metering.meter import METER, PODS, group_and_resource
from apis.meta.encoding import codec
from apis.meta.unstructured import dict_at, group_of, list_at, own_namespace, text_at
from apis.meta.values import Object
from quotaapi.meter.pricing.price import Price
from quotaapi.meter.pricing.pricer import Pricer


class InvalidFile(Exception):
    """Raised when an input file can't be used. The message says why."""


def try_out(meter_file: Path, object_files: Sequence[Path], cluster: str = "") -> int:
    """Prints how much quota each object would use, at the prices of `cluster`.

    The objects are read from `object_files`, and the Meters from `meter_file`.

    Returns the exit code, which is 1 if an object can't be priced, and 0 otherwise. If a price depends on
    another object, such as a pod's node, that object is looked up in the same files.
    Raises InvalidFile or OSError.
    """
    meters = _read_meters(meter_file)
    objects = [obj for file in object_files for obj in _read(file)]
    metered = [
        (meter, obj)
        for obj in objects
        for meter in meters
        if _is_of(obj, *group_and_resource(meter["metadata"]["name"]))
    ]
    if not metered:
        names = " or ".join(meter["metadata"]["name"] for meter in meters)
        raise InvalidFile(f"none of the objects belongs to the resource {names}")
    pods = next((meter["spec"] for meter in meters if meter["metadata"]["name"] == PODS), None)
    code = 0
    for meter, obj in metered:
        print(f"{obj['kind']} {text_at(obj, 'metadata', 'name')}".strip())
        try:
            usage = _price(meter, pods, obj, objects, cluster).usage
        except Unpriceable as error:
            print(f"  cannot be priced: {error}")
            code = 1
        else:
            if not usage:
                print("  has finished, so it is not counted")
            width = max(map(len, usage), default=0)
            for metric, nanos in sorted(usage.items()):
                unit = " an hour" if metric == COST else ""
                print(f"  {metric:{width}}  {shown_amount(metric, nanos)}{unit}")
    return code


def _price(meter: Object, pods: Object | None, obj: Object, objects: Sequence[Object], cluster: str) -> Price:
    def find(group: str, resource: str, namespace: str, name: str) -> Object | None:
        named = (candidate for candidate in objects if text_at(candidate, "metadata", "name") == name)
        found = (candidate for candidate in named if own_namespace(candidate) == namespace)
        return next((candidate for candidate in found if _is_of(candidate, group, resource)), None)

    def lookup(key: ObjectKey) -> Object | None:
        return find(key.resource.group, key.resource.resource, key.namespace, key.name)

    pricer = Pricer(meter, cluster=cluster, pods=pods)
    obj = {"metadata": {}, **obj}
    version = text_at(obj, "apiVersion").rpartition("/")[2]
    if version != meter["spec"]["version"]:
        raise Unpriceable(f"the object must use the Meter's version, {meter['spec']['version']}")
    try:
        if meter["metadata"]["name"] == PODS:
            obj["spec"] = with_default_requests(obj.get("spec") or {})
        price = pricer.price(obj, 0, lookup)
    except (AttributeError, KeyError, TypeError, ValueError) as error:
        # The object comes from a file, so kube-apiserver hasn't validated it.
        raise Unpriceable(f"it is not a valid {obj['kind']}: {error}") from None
    node = find("", "nodes", "", price.node) if price.node else None
    return price if node is None else pricer.on_node(price, dict_at(node, "metadata", "labels"))


def _is_of(obj: Object, group: str, resource: str) -> bool:
    """Reports whether an object belongs to an API resource, such as `pods`.

    There is no cluster to ask for the resource's name, so it is guessed from the object's kind.
    """
    kind = text_at(obj, "kind").lower()
    plurals = (kind, f"{kind}s", f"{kind}es", f"{kind[:-1]}ies")
    return group_of(obj) == group and resource in plurals


def _read_meters(file: Path) -> list[Object]:
    """Reads the Meters in a file, applies their defaults, and prints the warnings that the server would return."""
    meters = [document for document in _read(file) if document.get("kind") == METER.kind]
    if not meters:
        raise InvalidFile(f"{file} contains no Meter; the first file must contain the Meters")
    warnings = []
    for meter in meters:
        # Warn before validating, because a misspelled field is often the reason why the Meter is invalid.
        for path in METER.schema.prune(meter):
            print(f"Warning: {METER.schema.unknown_field(path)}", file=sys.stderr)
        METER.schema.default(meter)
        METER.defaults(meter)
        errors = [*METER.schema.validate(meter), *METER.rules(meter, None)]
        if errors := errors or Program(meter["spec"]).errors:
            raise InvalidFile(f"{file}: the Meter is invalid: {'; '.join(map(str, errors))}")
        warnings += [*METER.warnings(meter, None), *unused_prices(meter)]
    warnings += (text for meter in meters for text in counted_twice(meter, map(charged_metrics, meters)))
    for text in dict.fromkeys(warnings):
        print(f"Warning: {text}", file=sys.stderr)
    return meters


def _read(file: Path) -> Iterator[Object]:
    """Yields the objects in a file. A List, as printed by `kubectl get -o yaml`, is expanded into its items."""
    try:
        values = [document.value for document in codec.decode_yaml_stream(file.read_bytes())]
    except codec.DecodeError as error:
        raise InvalidFile(f"{file}: {error}") from None
    for value in filter(None, values):
        for obj in list_at(value, "items") if text_at(value, "kind") == "List" else [value]:
            if not text_at(obj, "kind"):
                raise InvalidFile(f"{file}: each document must be an object with a kind")
            yield obj
