"""Static types for the JSON form of a Meter."""

from typing import Required, TypedDict

from apis.garden.v1beta1.wire.common import RawCondition, RawLabelSelector, RawObject, RawQuotaRef


class RawPrice(TypedDict, total=False):
    metric: Required[str]
    perHour: Required[str]
    per: str
    cluster: str
    nodeLabels: dict[str, str]


class RawReferencedResource(TypedDict, total=False):
    apiVersion: Required[str]
    resource: Required[str]
    kind: str


class RawReference(TypedDict, total=False):
    name: Required[str]
    resources: Required[list[RawReferencedResource]]
    objectKind: str
    objectNamespace: str
    objectName: Required[str]
    optional: bool


class RawVariable(TypedDict):
    name: str
    expression: str


class RawCharge(TypedDict, total=False):
    forEach: str
    times: str
    metrics: Required[str]


class RawMeterSpec(TypedDict, total=False):
    version: Required[str]
    action: Required[str]
    failurePolicy: Required[str]
    namespaceSelector: Required[RawLabelSelector]
    labels: list[str]
    prices: list[RawPrice]
    gpuWeights: dict[str, str]
    references: list[RawReference]
    variables: list[RawVariable]
    charges: list[RawCharge]
    pausedIf: str


class RawUnpricedObject(TypedDict, total=False):
    namespace: str
    name: Required[str]
    message: Required[str]


class RawUncontrolledMetric(TypedDict):
    metric: str
    objects: int


class RawUncountedNamespace(TypedDict, total=False):
    name: Required[str]
    labels: dict[str, str]


class RawMeterEntry(TypedDict, total=False):
    name: Required[str]
    uid: str
    observedGeneration: int
    conditions: list[RawCondition]
    sendsHeartbeats: bool
    mayEvict: bool
    overdueEvictions: list[RawQuotaRef]
    deviceClassMetrics: list[str]
    excludedNamespaces: list[str]
    uncountedNamespaces: list[RawUncountedNamespace]
    objects: int
    unpricedObjects: int
    unpriced: list[RawUnpricedObject]
    uncontrolled: list[RawUncontrolledMetric]


class RawMeterStatus(TypedDict, total=False):
    conditions: list[RawCondition]
    observedGeneration: int
    reportingClusters: int
    readyClusters: int
    skippedClusters: int
    objects: int
    unpricedObjects: int
    uncontrolled: list[RawUncontrolledMetric]


class RawMeter(RawObject, total=False):
    spec: Required[RawMeterSpec]
    status: RawMeterStatus
