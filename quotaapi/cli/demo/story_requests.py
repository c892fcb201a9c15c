"""Builds the API requests that users and a meter would send. This module doesn't send them."""

from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, replace
from datetime import date, datetime
from typing import Final

from admission.meter_pricing.claim_items import line_items_status
from admission.meter_pricing.price_list import CostPart
from apis.garden.v1beta1.metering.claim_owners import METER_FINALIZER
from apis.garden.v1beta1.register import RESOURCES
from apis.group import GARDEN_V1BETA1
from apis.meta.types.times import format_rfc3339
from apis.meta.user import service_account
from apis.meta.values import Object
from quotaapi import __version__
from quotaapi.cli.demo.company import ALLOCATABLE, HUB, MEMBER, MEMBER_NAMESPACES
from quotaapi.console.client.calls import path_of
from quotaapi.kube.keys import Key
from quotaapi.meter.api_resources import ApiResource
from quotaapi.meter.claims.claim_format import claim_name

METER_USER: Final = service_account("quotaapi", "quotaapi-meter").name

_PLURALS: Final = {resource.kind: resource.plural for resource in RESOURCES}


@dataclass(frozen=True, slots=True)
class StoryRequest:
    """An API request in the demo's history, with its time and the user who sends it.

    A PATCH is always a merge patch. If `is_refused` is set, the request is expected to fail with a 403.
    """

    at: datetime
    user: str
    method: str
    path: str
    body: Object | None = None
    is_refused: bool = False


def _collection_of(obj: Object) -> str:
    return path_of(_PLURALS[obj["kind"]], obj["metadata"].get("namespace", ""))


def _path_of(obj: Object) -> str:
    return f"{_collection_of(obj)}/{obj['metadata']['name']}"


def create(at: datetime, user: str, obj: Object) -> StoryRequest:
    return StoryRequest(at, user, "POST", _collection_of(obj), {"apiVersion": str(GARDEN_V1BETA1), **obj})


def patch(at: datetime, user: str, obj: Object, changes: Object) -> StoryRequest:
    return StoryRequest(at, user, "PATCH", _path_of(obj), changes)


def lifetime(start: datetime, end: datetime | None, user: str, obj: Object) -> Iterator[StoryRequest]:
    """Yields the request that creates an object and, if `end` is given, the request that deletes it."""
    yield create(start, user, obj)
    if end is not None:
        yield StoryRequest(end, user, "DELETE", _path_of(obj))


def _object(kind: str, namespace: str, name: str, **fields: object) -> Object:
    return {"kind": kind, "metadata": {"namespace": namespace, "name": name}, **fields}


def request(namespace: str, name: str, quota: str, reason: str, **terms: object) -> Object:
    """Builds a QuotaRequest object. `quota` has the form NAMESPACE/NAME."""
    reference = dict(zip(("namespace", "name"), quota.split("/"), strict=True))
    spec = {"quotaRef": reference, "reason": reason, **terms}
    return _object("QuotaRequest", namespace, name, spec=spec)


def decide(at: datetime, user: str, asked: Object, decision: str, message: str) -> StoryRequest:
    body = {"decision": decision, "message": message}
    return StoryRequest(at, user, "PATCH", f"{_path_of(asked)}/approval", body)


def correction(name: str, namespace: str, day: date, metrics: Mapping[str, str], reason: str) -> Object:
    spec = {"namespace": namespace, "date": day.isoformat(), "metrics": metrics, "reason": reason}
    return {"kind": "Correction", "metadata": {"name": name}, "spec": spec}


def metered(resource: ApiResource, key: Key, metrics: Mapping[str, str]) -> Object:
    """Builds the claim that a meter would create for an object, but without the meter's finalizer."""
    cluster = MEMBER if key.namespace in MEMBER_NAMESPACES else HUB
    reference = {"cluster": cluster, "member": cluster == MEMBER, "group": resource.group, "resource": resource.plural}
    spec = {
        "objectRef": {name: text for name, text in (reference | key._asdict()).items() if text},
        "metrics": {f"count/{resource.plural}.{resource.group}".rstrip("."): "1", **metrics},
    }
    return _object("QuotaClaim", key.namespace, claim_name(cluster, resource, key), spec=spec)


def admit(start: datetime, end: datetime | None, claim: Object) -> Iterator[StoryRequest]:
    """Yields the API request that creates a meter's claim at `start`.

    If `end` is given, a second request deletes the claim at that time.

    The claim's object is pending at first. Use `set_running` to start it.

    If `end` is given, the claim is created without the meter's finalizer. This saves the request that would
    have to remove the finalizer.
    """
    if end is None:
        claim = {**claim, "metadata": {**claim["metadata"], "finalizers": [METER_FINALIZER]}}
    return lifetime(start, end, METER_USER, claim)


def refuse(at: datetime, claim: Object) -> StoryRequest:
    """Returns a request that tries to create a meter's claim.

    The server is expected to refuse it for exceeding a quota.
    """
    return replace(create(at, METER_USER, claim), is_refused=True)


def set_running(
    at: datetime,
    claim: Object,
    metrics: Mapping[str, str] | None,
    node_labels: Mapping[str, str] | None = None,
    parts: Iterable[CostPart] = (),
) -> StoryRequest:
    """Returns the API request that sets a claim's `status.running`.

    That field contains the amounts that are billed. `parts` become the claim's line items.

    If `metrics` is None, the field is removed, and the claim stops spending.
    """
    status: Object = {"running": metrics, "lineItems": line_items_status(parts) or None}
    if node_labels:
        status["node"] = {"labels": [{"key": key, "value": value} for key, value in node_labels.items()]}
    return StoryRequest(at, METER_USER, "PATCH", f"{_path_of(claim)}/status", {"status": status})


def run(
    start: datetime,
    end: datetime | None,
    claim: Object,
    node_labels: Mapping[str, str] | None = None,
    parts: Iterable[CostPart] = (),
) -> Iterator[StoryRequest]:
    """Yields the requests for a metered claim whose object runs from `start` to `end`."""
    yield from admit(start, end, claim)
    yield set_running(start, claim, claim["spec"]["metrics"], node_labels, parts)


def metered_cluster(name: str) -> Object:
    return {"kind": "MeteredCluster", "metadata": {"name": name}}


def report(at: datetime, since: datetime, cluster: str, objects: Mapping[str, int]) -> StoryRequest:
    """Returns the request that marks the cluster's Meters as ready since the time `since`.

    `objects` maps each Meter's name to the number of its objects.
    """
    ready = {
        "type": "Ready",
        "status": "True",
        "lastTransitionTime": format_rfc3339(since),
        "reason": "Charged",
        "message": "all existing objects have been counted",
    }
    entries = [
        {"name": meter, "observedGeneration": 1, "conditions": [ready], "objects": count}
        for meter, count in objects.items()
    ]
    status = {"observedGeneration": 1, "version": __version__, "meters": entries, "allocatable": ALLOCATABLE[cluster]}
    return StoryRequest(at, METER_USER, "PATCH", f"{_path_of(metered_cluster(cluster))}/status", {"status": status})
