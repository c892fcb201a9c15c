"""Sets up the sources of webhook configurations, admission policies, their parameter objects and namespaces.

These are read from the cluster or, on a stand-alone server, from a folder of manifests.
"""

from collections.abc import Callable, Coroutine, Mapping, Sequence
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any

from prometheus_client.registry import Collector

from admission.policy.registration.configuration_source import ConfigurationSource
from apis.meta.resource import Resource
from quotaapi.apiserver.admission_sources.manifest_folder import ManifestFolder, ManifestSource
from quotaapi.apiserver.admission_sources.namespaces import NamespaceSource
from quotaapi.apiserver.admission_sources.stored_params import WithStoredParams
from quotaapi.apiserver.composition.secure_serving import ClusterTasks
from quotaapi.apiserver.options.config import Config
from storage.interface import Reader

if TYPE_CHECKING:
    from quotaapi.apiserver.admission_sources.cluster_source import ClusterSource
    from quotaapi.apiserver.auth.delegated import DelegatedAuth


@dataclass(frozen=True, slots=True)
class Sources:
    """The sources of admission configuration, along with their background tasks, /readyz checks and metrics."""

    configuration: ConfigurationSource
    namespaces: NamespaceSource
    running: Mapping[str, Callable[[], Coroutine[Any, Any, None]]] = field(default_factory=dict)
    checks: Mapping[str, Callable[[], str]] = field(default_factory=dict)
    collectors: Sequence[Collector] = ()
    cluster: ClusterSource | None = None
    """Lets plugins watch additional collections in the cluster. This is None for a stand-alone server."""
    exist: bool = True
    """False if there is neither a cluster nor a manifest folder, in which case there can be no webhooks or policies."""


def build_sources(
    config: Config, served: Sequence[Resource], reader: Reader, cluster: DelegatedAuth | None, tasks: ClusterTasks
) -> Sources:
    """Builds the sources of admission configuration.

    They read from the cluster or, on a stand-alone server, from the manifest folder.

    Raises ConfigFileError if the folder is invalid.
    """
    if cluster is not None:
        return _of_cluster(served, reader, cluster, tasks)
    source = ManifestSource()
    configuration = WithStoredParams(source, reader, served)
    if config.admission_manifests_dir is None:
        return Sources(configuration, source, exist=False)
    folder = ManifestFolder(config.admission_manifests_dir, source, served)
    return Sources(configuration, source, {"admission manifests": folder.run}, collectors=[folder])


def _of_cluster(served: Sequence[Resource], reader: Reader, cluster: DelegatedAuth, tasks: ClusterTasks) -> Sources:
    # Imported here, so that a stand-alone server does not load the kubernetes client.
    from quotaapi.apiserver.admission_sources.cluster_source import ClusterSource

    source = ClusterSource(cluster.client, tasks.spawn)
    return Sources(
        WithStoredParams(source, reader, served),
        cluster.namespaces,
        checks={"admission-configuration": source.check},
        collectors=[source],
        cluster=source,
    )
