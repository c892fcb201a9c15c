"""Static types for the JSON form of a MeteredCluster's `status.namespaces`."""

from typing import Required, TypedDict

from apis.garden.v1beta1.wire.common import RawQuotaRef


class RawMemberNamespace(TypedDict, total=False):
    name: Required[str]
    chargedTo: Required[str]
    reason: Required[str]
    quotaRef: RawQuotaRef
