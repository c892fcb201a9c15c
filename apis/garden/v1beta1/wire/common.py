"""Static types for the JSON structures that several kinds share."""

from typing import Required, TypedDict

RawAmounts = dict[str, str]
"""Maps metric names to quantities."""


class RawMetadata(TypedDict, total=False):
    """The fields of Kubernetes' ObjectMeta that clients read."""

    namespace: str
    name: str
    uid: str
    resourceVersion: str
    generation: int
    creationTimestamp: str
    deletionTimestamp: str
    labels: dict[str, str]
    annotations: dict[str, str]
    finalizers: list[str]


class RawObject(TypedDict, total=False):
    """The fields that every kind has."""

    apiVersion: str
    kind: str
    metadata: RawMetadata


class RawCondition(TypedDict, total=False):
    type: Required[str]
    status: Required[str]
    observedGeneration: int
    lastTransitionTime: Required[str]
    lastUpdateTime: str
    reason: Required[str]
    message: Required[str]


class RawSelectorRequirement(TypedDict, total=False):
    key: Required[str]
    operator: Required[str]
    values: list[str]


class RawLabelSelector(TypedDict, total=False):
    matchLabels: dict[str, str]
    matchExpressions: list[RawSelectorRequirement]


class RawQuotaRef(TypedDict):
    namespace: str
    name: str
