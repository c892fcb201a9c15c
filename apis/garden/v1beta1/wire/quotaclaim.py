"""Static types for the JSON form of a QuotaClaim."""

from typing import Required, TypedDict

from apis.garden.v1beta1.wire.common import RawAmounts, RawObject, RawQuotaRef


class RawBindingRef(TypedDict):
    kind: str
    name: str


class RawObjectRef(TypedDict, total=False):
    cluster: str
    member: bool
    group: str
    resource: str
    namespace: str
    name: str
    uid: str
    workload: str
    labels: dict[str, str]


class RawShootRef(TypedDict):
    name: str
    uid: str


class RawQuotaClaimSpec(TypedDict, total=False):
    metrics: RawAmounts
    secretBindingRef: RawBindingRef
    objectRef: RawObjectRef
    shootRef: RawShootRef
    expirationTime: str


class RawNodeLabel(TypedDict, total=False):
    key: Required[str]
    value: str


class RawNode(TypedDict, total=False):
    podUID: str
    labels: list[RawNodeLabel]


class RawLineItem(TypedDict, total=False):
    metric: Required[str]
    quantity: Required[str]
    perHour: Required[str]
    per: str
    nodeLabels: dict[str, str]


class RawEviction(TypedDict):
    quotaRef: RawQuotaRef
    metric: str
    scheduledTime: str


class RawQuotaClaimStatus(TypedDict, total=False):
    observed: RawAmounts
    running: RawAmounts
    lineItems: list[RawLineItem]
    node: RawNode
    eviction: RawEviction
    charged: RawAmounts


class RawQuotaClaim(RawObject, total=False):
    spec: Required[RawQuotaClaimSpec]
    status: RawQuotaClaimStatus
