"""Wires the source of webhook configurations, policies, params and namespaces: the cluster, or a folder."""

from collections.abc import Callable, Coroutine, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import TYPE_CHECKING, Any

from prometheus_client.registry import Collector

from admission.policy.registration.configuration_source import ConfigurationSource
from quotaapi.apiserver.admission_sources.manifest_folder import ManifestFolder, ManifestSource
from quotaapi.apiserver.admission_sources.stored_params import WithStoredParams
from quotaapi.apiserver.composition.secure_serving import ClusterTasks
from quotaapi.apiserver.options.config import Config
from quotaapi.quotaserver.namespace_resolver import NamespaceSource
from storage.interface import Reader

if TYPE_CHECKING:
    from quotaapi.apiserver.admission_sources.cluster_source import ClusterResourceQuotas
    from quotaapi.apiserver.auth.delegated import DelegatedAuth


@dataclass(frozen=True, slots=True)
class Sources:
    """The objects that configure admission, with the tasks, /readyz checks and metrics of their source."""

    configuration: ConfigurationSource
    namespaces: NamespaceSource
    running: Mapping[str, Callable[[], Coroutine[Any, Any, None]]] = field(default_factory=dict)
    checks: Mapping[str, Callable[[], str]] = field(default_factory=dict)
    collectors: Sequence[Collector] = ()
    resource_quotas: "ClusterResourceQuotas | None" = None
    """None without a cluster, or if the plugin is disabled."""
    exist: bool = True
    """False if there is neither a cluster nor a folder, and so no webhook or policy."""


def build_sources(
    config: Config, reader: Reader, cluster: "DelegatedAuth | None", tasks: ClusterTasks
) -> Sources:
    """Chooses the source. Raises ConfigFileError if the folder is invalid."""
    if cluster is not None:
        return _of_cluster(config, reader, cluster, tasks)
    source = ManifestSource()
    configuration = WithStoredParams(source, reader)
    if config.admission_manifests_dir is None:
        return Sources(configuration, source, exist=False)
    folder = ManifestFolder(config.admission_manifests_dir, source)
    return Sources(configuration, source, {"admission manifests": folder.run}, collectors=[folder])


def _of_cluster(
    config: Config, reader: Reader, cluster: "DelegatedAuth", tasks: ClusterTasks
) -> Sources:
    # Imported here, so that a stand-alone server does not load the kubernetes client.
    from quotaapi.apiserver.admission_sources.cluster_source import (
        RESOURCE_QUOTAS,
        ClusterResourceQuotas,
        ClusterSource,
    )

    source = ClusterSource(cluster.client, tasks.spawn)
    sources = Sources(
        WithStoredParams(source, reader),
        cluster.namespaces,
        checks={"admission-configuration": source.check},
        collectors=[source],
    )
    if not config.enables("ResourceQuota"):
        return sources
    quotas = source.require(RESOURCE_QUOTAS)
    return replace(
        sources,
        resource_quotas=ClusterResourceQuotas(quotas, cluster.health.check),
    )
