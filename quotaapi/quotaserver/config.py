"""The options that `quotaapi serve` adds to those of the generic server, and the names of its admission plugins."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Final

from quotaapi.apiserver.options.config import Config, ConfigError

OPTIONAL_PLUGINS: Final = (
    "CreatedBy",
    "DeletionConfirmation",
    "LimitRanger",
    "MutatingAdmissionWebhook",
    "NamespaceLifecycle",
    "ProtectedFinalizers",
    "QuotaRemovalWarnings",
    "ResourceQuota",
    "StorageLimits",
    "UnknownTypeWarnings",
    "OmittedQuotaWarnings",
    "EnforcementWarnings",
    "WhenSpentWarnings",
    "ValidatingAdmissionPolicy",
    "ValidatingAdmissionWebhook",
)
"""The admission plugins that --disable-admission-plugins accepts. All are on by default."""

REQUIRED_PLUGINS: Final[Mapping[str, str]] = {
    "ChildQuotas": "whoever may divide a quota could store any number of children",
    "ClaimOwners": "a meter would keep creating the claims that the server releases",
    "ClaimRights": "a claimant could free what still exists in a cluster",
    "EvictionRights": "anyone who may write a quota could get pods evicted",
    "ExpirationAnnotation": "clusters would outlive what their quotas allow",
    "NamespaceSelectors": "any sponsor could block any namespace",
    "QuotaAdmission": "it stores every object together with its charge",
    "QuotaRequests": "requests could be granted without the right to approve them",
    "ReferenceManager": "projects could use the quotas and secrets of others",
    "SharedGrants": "one project could take away what others rely on",
}
"""The plugins that cannot be disabled, each with the reason."""


@dataclass(frozen=True, slots=True)
class QuotaConfig(Config):
    """Everything that an operator can choose. `quotaapi serve --help` explains each option."""

    resync_interval_seconds: float = 300.0
    lifetime_grace_seconds: float = 24 * 3600.0
    quota_workers: int = 5
    quota_cache_size: int = 100
    require_deletion_confirmation: bool = False
    max_objects_per_namespace: int = 500
    max_claims_per_namespace: int = 5000
    protected_finalizers: Sequence[str] = ("gardener",)
    metrics_per_project: int = 100
    currency: str = ""
    billing_labels: Sequence[str] = ("team", "department", "cost-center")


def validate_plugins(config: QuotaConfig) -> None:
    """Raises ConfigError if options name an unknown plugin, or disable one that is needed."""
    known = sorted((*OPTIONAL_PLUGINS, *REQUIRED_PLUGINS))
    enabled = list(config.enable_admission_plugins)
    for name in (*enabled, *config.disable_admission_plugins):
        if name not in known:
            raise ConfigError(
                f"there is no admission plugin {name}; choose from {', '.join(known)}"
            )
    if config.require_deletion_confirmation:
        enabled.append("DeletionConfirmation")
    for name in config.disable_admission_plugins:
        if name in REQUIRED_PLUGINS:
            raise ConfigError(
                f"admission plugin {name} cannot be disabled: {REQUIRED_PLUGINS[name]}"
            )
        if name in enabled:
            raise ConfigError(
                f"admission plugin {name} is disabled, but another option asks for it"
            )
