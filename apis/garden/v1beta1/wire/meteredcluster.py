"""Static types for the JSON form of a MeteredCluster."""

from typing import Required, TypedDict

from apis.garden.v1beta1.wire.common import RawCondition, RawObject, RawQuotaRef
from apis.garden.v1beta1.wire.meter import RawMeterEntry


class RawShootReference(TypedDict):
    namespace: str
    name: str


class RawMeteredClusterSpec(TypedDict, total=False):
    action: Required[str]
    namespaces: list[str]
    shootRef: RawShootReference


class RawMemberNamespace(TypedDict, total=False):
    name: Required[str]
    chargedTo: Required[str]
    reason: Required[str]
    quotaRef: RawQuotaRef


class RawMeteredClusterStatus(TypedDict, total=False):
    conditions: list[RawCondition]
    observedGeneration: int
    clusterUID: str
    version: str
    meters: list[RawMeterEntry]
    namespaces: list[RawMemberNamespace]
    allocatable: dict[str, str]


class RawMeteredCluster(RawObject, total=False):
    spec: RawMeteredClusterSpec
    status: RawMeteredClusterStatus
