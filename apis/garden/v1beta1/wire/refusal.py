"""Static types for the JSON form of a Refusal."""

from typing import TypedDict

from apis.garden.v1beta1.wire.common import RawObject, RawQuotaRef


class RawExceeded(TypedDict, total=False):
    quotaRef: RawQuotaRef
    metric: str
    reason: str
    maxRequested: str


class RawRefusal(RawObject, total=False):
    date: str
    workload: str
    quotaRef: RawQuotaRef
    metric: str
    reason: str
    maxRequested: str
    alsoExceeded: list[RawExceeded]
    action: str
    count: int
    lastTime: str
    resolved: bool
