"""Defines the name of an object's QuotaClaim, and how a `ClaimState` is stored in the claim.

The API requests that were admitted, but may not have completed yet, are stored in an annotation:

    [{"id": "5f0c…", "uid": "…", "resourceVersion": "4711", "metrics": {"pods": "1"}}]
"""

import hashlib
import sys
from datetime import datetime
from typing import Final, NamedTuple, cast

from admission.meter_pricing.claim_items import parts_in
from admission.quota.model.usage import decode, encode
from apis.garden.v1beta1.metering.claim_owners import METER_FINALIZER, RESERVATIONS, metered_name
from apis.garden.v1beta1.wire.quotaclaim import RawEviction, RawNode, RawNodeLabel, RawQuotaClaim, RawQuotaClaimStatus
from apis.group import GROUP
from apis.meta.encoding import codec
from apis.meta.types.times import format_rfc3339, parse_rfc3339
from apis.meta.unstructured import is_terminating, text_at
from apis.meta.values import Object, valueclass
from quotaapi.kube.keys import Key
from quotaapi.meter.api_resources import ApiResource
from quotaapi.meter.claims.rule import AdmittedRequest, ClaimState, NodeRecord, Version, maximum
from quotaapi.meter.workloads.attribution import Attribution, stored_attribution

REPLACES: Final = f"quota.{GROUP}/replaces"
"""The annotation with the namespace and resourceVersion of the claim that was last merged into this one."""

LABELS: Final = {"velero.io/exclude-from-backup": "true"}
"""The labels of every claim. Backup tools should skip the claims, because restored objects get new ones."""


class ShownEviction(NamedTuple):
    """A claim's `status.eviction`, which tells users when the pod will be evicted. Instances sort by time."""

    time: datetime
    quota: Key
    metric: str

    def status(self) -> RawEviction:
        return {
            "quotaRef": {"namespace": self.quota.namespace, "name": self.quota.name},
            "metric": self.metric,
            "scheduledTime": format_rfc3339(self.time),
        }


@valueclass
class Claim:
    """A QuotaClaim that was read from the server, reduced to the fields that the meter uses."""

    namespace: str
    uid: str
    resource_version: str
    state: ClaimState
    finalizers: tuple[str, ...]
    terminating: bool
    attribution: Attribution
    eviction: ShownEviction | None

    @property
    def is_protected(self) -> bool:
        """Whether the claim can be left as it is, without adding the meter's finalizer.

        That is the case if the claim already has the finalizer. It is also the case if the claim is being
        deleted, because finalizers can't be added then.
        """
        return METER_FINALIZER in self.finalizers or self.terminating

    @property
    def is_released(self) -> bool:
        """Whether the meter has released the claim, by deleting it and removing the meter's finalizer.

        Such a claim still exists only because it has other finalizers.
        """
        return self.terminating and METER_FINALIZER not in self.finalizers


def claim_name(cluster: str, resource: ApiResource, key: Key) -> str:
    """Returns the name of an object's claim, such as `metered.pods-web-0-<digest>`."""
    return metered_name(cluster, resource.group, resource.plural, *key)


def parse_claim(obj: Object) -> Claim:
    claim = cast("RawQuotaClaim", obj)
    metadata = claim["metadata"]
    status = claim.get("status", {})
    asked = decode(claim["spec"].get("metrics", {}))
    observed = decode(status.get("observed", {}))
    text = (metadata.get("annotations") or {}).get(RESERVATIONS, "")
    try:
        requests = tuple(map(_parse_reservation, codec.decode_json(text.encode()).value)) if text else ()
    except codec.DecodeError, AttributeError, KeyError, TypeError, ValueError:
        # Someone has edited the annotation. Replace it with a single reservation for the whole charge: by the
        # time that expires, any requests that the annotation recorded have ended.
        requests = (AdmittedRequest(hashlib.sha256(text.encode()).hexdigest(), None, maximum(asked, observed)),)
    running = decode(status.get("running", {}))
    uid = claim["spec"].get("objectRef", {}).get("uid", "")
    parts = parts_in(status.get("lineItems", ()))
    return Claim(
        sys.intern(metadata["namespace"]),
        metadata.get("uid", ""),
        metadata["resourceVersion"],
        ClaimState(asked, observed, requests, running, _parse_node(status), uid, parts),
        tuple(metadata.get("finalizers") or ()),
        is_terminating(obj),
        stored_attribution(claim),
        _parse_eviction(status),
    )


def _parse_eviction(status: RawQuotaClaimStatus) -> ShownEviction | None:
    if not (eviction := status.get("eviction")):
        return None
    quota = Key(eviction["quotaRef"]["namespace"], eviction["quotaRef"]["name"])
    return ShownEviction(parse_rfc3339(eviction["scheduledTime"]), quota, eviction["metric"])


def _parse_node(status: RawQuotaClaimStatus) -> NodeRecord | None:
    if not (node := status.get("node")):
        return None
    labels = {label["key"]: label.get("value") for label in node.get("labels", ())}
    return NodeRecord(node.get("podUID", ""), labels)


def node_status(node: NodeRecord) -> RawNode:
    """Converts a NodeRecord to the value of a claim's `status.node`."""
    labels: list[RawNodeLabel] = [
        {"key": key} if value is None else {"key": key, "value": value} for key, value in node.labels.items()
    ]
    return {"podUID": node.pod_uid, "labels": labels}


def _parse_reservation(entry: Object) -> AdmittedRequest:
    uid = text_at(entry, "uid")
    base = Version(uid, text_at(entry, "resourceVersion")) if uid else None
    return AdmittedRequest(str(entry["id"]), base, decode(entry["metrics"]), for_pod=text_at(entry, "forPod"))


def reservations_annotation(requests: tuple[AdmittedRequest, ...]) -> str | None:
    """Returns the value of the `RESERVATIONS` annotation, or None if `requests` is empty."""
    entries = []
    for request in requests:
        base = request.base or Version("", "")
        entry = {"id": request.id, "uid": base.uid, "resourceVersion": base.resource_version, "forPod": request.for_pod}
        non_empty = {field: value for field, value in entry.items() if value}
        entries.append(non_empty | {"metrics": encode(request.amounts)})
    return codec.encode(entries).decode() if entries else None
