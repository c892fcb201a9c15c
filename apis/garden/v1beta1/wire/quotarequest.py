"""Static types for the JSON form of a QuotaRequest."""

from typing import Required, TypedDict

from apis.garden.v1beta1.wire.common import RawAmounts, RawCondition, RawObject, RawQuotaRef


class RawAddedBudget(TypedDict):
    metrics: RawAmounts


class RawQuotaRequestSpec(TypedDict, total=False):
    quotaRef: Required[RawQuotaRef]
    metrics: RawAmounts
    budget: RawAddedBudget
    additionalLifetimeDays: int
    expirationTime: str
    reason: Required[str]


class RawGrant(TypedDict, total=False):
    metrics: RawAmounts
    budget: RawAddedBudget
    additionalLifetimeDays: int
    expirationTime: str


class RawQuotaRequestStatus(TypedDict, total=False):
    phase: str
    conditions: list[RawCondition]
    requestedBy: str
    granted: RawGrant
    endedGrant: RawGrant
    decidedBy: str
    decisionTime: str
    message: str


class RawQuotaRequest(RawObject, total=False):
    spec: Required[RawQuotaRequestSpec]
    status: RawQuotaRequestStatus
