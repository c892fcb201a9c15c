"""Sets up where admission gets webhook configurations, policies, params and namespaces from."""

from collections.abc import Callable, Coroutine, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

from admission.registration.configuration_source import ConfigurationSource, Namespaces
from quotaapi.admission_sources.manifest_folder import ManifestFolder, ManifestSource
from quotaapi.admission_sources.stored_params import WithStoredParams
from quotaapi.metrics.metric import Collector
from quotaapi.options.config import Config
from storage.interface import Reader


@dataclass(frozen=True, slots=True)
class Sources:
    """`running`: tasks by name, which the server runs as long as it serves. `checks`: for /readyz, by name."""

    configuration: ConfigurationSource
    namespaces: Namespaces
    running: Mapping[str, Callable[[], Coroutine[Any, Any, None]]] = field(default_factory=dict)
    checks: Mapping[str, Callable[[], str]] = field(default_factory=dict)
    collectors: Sequence[Collector] = ()


def build_sources(config: Config, reader: Reader) -> Sources:
    """Raises ConfigFileError."""
    source = ManifestSource()
    configuration = WithStoredParams(source, reader)
    if config.admission_manifests_dir is None:
        return Sources(configuration, source)
    folder = ManifestFolder(config.admission_manifests_dir, source)
    return Sources(configuration, source, {"admission manifests": folder.run}, collectors=[folder])
