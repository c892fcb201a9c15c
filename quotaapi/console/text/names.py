"""The names under which the web UI and the plugin display objects and metrics."""

from collections.abc import Mapping
from typing import Final

from apis.garden.v1beta1.common.fields import quota_of
from apis.garden.v1beta1.common.metric_names import canonical_name
from apis.meta.unstructured import own_namespace
from apis.meta.values import ReadOnlyObject

_METRICS: Final = {"shoots": "clusters", "quotaclaims": "claims"}


def namespace_and_name(obj: ReadOnlyObject) -> tuple[str, str]:
    """Returns the namespace and the name of an object."""
    return own_namespace(obj), obj["metadata"]["name"]


def full_name(obj: ReadOnlyObject) -> str:
    """Returns an object's `namespace/name`."""
    return "/".join(namespace_and_name(obj))


def quota_name_of(obj: ReadOnlyObject) -> str:
    """Returns the `namespace/name` of the quota in an object's `spec.quotaRef`."""
    return str(quota_of(obj))


def metric_word(metric: str) -> str:
    """Returns the display name of a metric, such as `clusters` for `shoots`."""
    return _METRICS.get(metric, metric)


def metric_named(word: str) -> str:
    """Returns the canonical name of a metric, given its display name or any of its aliases."""
    return next((name for name, shown in _METRICS.items() if shown == word), canonical_name(word))


def worded(amounts: Mapping[str, str]) -> dict[str, str]:
    """Returns the same amounts, keyed by the display names of their metrics."""
    return {metric_word(metric): amount for metric, amount in amounts.items()}
