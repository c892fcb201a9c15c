"""Static types for the JSON form of a UsageReport."""

from typing import Required, TypedDict

from apis.garden.v1beta1.wire.bill import RawBill, RawGroup, RawSumOfGroups
from apis.garden.v1beta1.wire.common import RawAmounts, RawMetadata, RawObject, RawQuotaRef
from apis.garden.v1beta1.wire.quota import (
    RawAppliedQuota,
    RawAppliedQuotaSpec,
    RawAppliedQuotaStatus,
    RawQuota,
    RawQuotaSpec,
    RawQuotaStatus,
)
from apis.garden.v1beta1.wire.quotaclaim import RawEviction, RawObjectRef, RawShootRef
from apis.garden.v1beta1.wire.quotarequest import RawQuotaRequest
from apis.garden.v1beta1.wire.refusal import RawRefusal


class RawNamespaceUsage(TypedDict, total=False):
    name: str
    charged: RawAmounts
    rate: RawAmounts
    applied: RawAppliedQuotaStatus


class RawBindingTarget(TypedDict, total=False):
    namespace: str
    name: Required[str]


class RawBinding(TypedDict, total=False):
    kind: str
    metadata: RawMetadata
    secretRef: RawBindingTarget
    quotas: list[RawBindingTarget]


class RawSum(TypedDict, total=False):
    metric: Required[str]
    period: str
    limit: Required[str]
    limitPerNamespace: str
    granted: str
    used: str
    givenToChildren: str
    overcommittedBy: str


class RawDescendant(TypedDict, total=False):
    metadata: RawMetadata
    spec: RawQuotaSpec
    status: RawQuotaStatus
    namespaces: int
    charged: RawAmounts
    sums: list[RawSum]


class RawChargedObject(TypedDict, total=False):
    kind: str
    metadata: RawMetadata
    createdBy: str
    binding: str
    charged: RawAmounts
    running: RawAmounts
    state: str
    expirationTime: str
    eviction: RawEviction
    objectRef: RawObjectRef
    shootRef: RawShootRef


# The class syntax cannot declare a field whose name is a Python keyword.
_Keywords = TypedDict("_Keywords", {"continue": str}, total=False)


class RawUsageReport(RawObject, _Keywords, total=False):
    quotaRef: RawQuotaRef
    scope: str
    selectsNamespaces: bool
    spec: RawAppliedQuotaSpec
    observedTime: str
    projects: list[RawNamespaceUsage]
    appliedQuotas: list[RawAppliedQuota]
    quota: RawQuota
    requests: list[RawQuotaRequest]
    bindings: list[RawBinding]
    sums: list[RawSum]
    descendants: list[RawDescendant]
    objects: list[RawChargedObject]
    groups: list[RawGroup]
    groupsTotal: RawSumOfGroups
    groupsRemainder: RawSumOfGroups
    bill: RawBill
    refusals: list[RawRefusal]
