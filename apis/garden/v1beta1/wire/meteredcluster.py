"""Static types for the JSON form of a MeteredCluster."""

from typing import Required, TypedDict

from apis.garden.v1beta1.wire.common import RawCondition, RawObject
from apis.garden.v1beta1.wire.meter import RawMeterEntry


class RawShootReference(TypedDict):
    namespace: str
    name: str


class RawMeteredClusterSpec(TypedDict, total=False):
    action: Required[str]
    shootRef: RawShootReference


class RawMeteredClusterStatus(TypedDict, total=False):
    conditions: list[RawCondition]
    observedGeneration: int
    clusterUID: str
    version: str
    meters: list[RawMeterEntry]
    allocatable: dict[str, str]


class RawMeteredCluster(RawObject, total=False):
    spec: RawMeteredClusterSpec
    status: RawMeteredClusterStatus
