"""Reads Kubernetes' own ResourceQuotas, for `kubectl quota why` and "Would it fit?"."""

from collections.abc import Iterable, Sequence
from dataclasses import dataclass

from admission.meter_pricing.gpu_slices import DEFAULT_WEIGHTS
from admission.meter_pricing.pod_resources import amounts
from admission.quota.model.usage import QuotaLimit, Usage
from apis.garden.v1beta1.common.metric_names import ACCELERATORS, DEVICES_OF_CLASS, format_of
from apis.meta.types.units import Nanos
from apis.meta.unstructured import at, dict_at, text_at
from apis.meta.values import Object, ReadOnlyObject
from quotaapi.console.model.estimates import resource_quota_metric


@dataclass(frozen=True, slots=True)
class ResourceQuota:
    """The limits and the usage of a ResourceQuota, by the names of our metrics."""

    name: str
    limits: Sequence[QuotaLimit[Nanos]]
    used: Usage
    has_scopes: bool

    @classmethod
    def of(cls, quota: Object, used: ReadOnlyObject) -> ResourceQuota:
        """Reads a ResourceQuota whose `status.used` is `used`. Raises ValueError for an invalid quantity."""
        hard = amounts(dict_at(quota, "spec", "hard"))
        metrics = {name: resource_quota_metric(name) for name in hard}
        return cls(
            text_at(quota, "metadata", "name"),
            [QuotaLimit(name, metric, hard[name], format_of(metric)) for name, metric in metrics.items()],
            {resource_quota_metric(name): nanos for name, nanos in amounts(used).items()},
            has_scopes=bool(at(quota, "spec", "scopes") or at(quota, "spec", "scopeSelector")),
        )

    @property
    def uncounted(self) -> set[str]:
        """The limited metrics whose usage Kubernetes hasn't counted yet."""
        return {limit.metric for limit in self.limits} - self.used.keys()

    def condition(self, metric: str, needed: Iterable[str]) -> str:
        """Says when the limit on `metric` applies to objects that use the `needed` metrics, or "" if it always does.

        The text follows the word "if". Unlike the meter, a ResourceQuota doesn't count slices as GPUs.
        """
        is_sliced = (DEFAULT_WEIGHTS.weight(name) or name.endswith(DEVICES_OF_CLASS) for name in needed)
        if metric in ACCELERATORS and any(is_sliced):
            return "that ResourceQuota counts slices and ResourceClaims"
        return "the objects are in that ResourceQuota's scopes" if self.has_scopes else ""
