"""Helpers for following the guide "Meter several clusters"."""

from collections.abc import Mapping
from pathlib import Path

import yaml

from tests.helpers.documented import example


def commands(name: str) -> str:
    """Returns one of the guide's examples."""
    return example("docs/tasks/clusters.md", name)


def write_contexts(path: Path, kubeconfigs: Mapping[str, Path], hub: Mapping[str, str]) -> None:
    """Combines kubeconfigs into one with a context for each of them. `hub` overrides fields of the hub's address."""
    loaded = {name: yaml.safe_load(file.read_text()) for name, file in kubeconfigs.items()}
    loaded["hub"]["clusters"][0]["cluster"].update(hub)
    combined = {
        "apiVersion": "v1",
        "kind": "Config",
        "clusters": [config["clusters"][0] | {"name": name} for name, config in loaded.items()],
        "users": [config["users"][0] | {"name": name} for name, config in loaded.items()],
        "contexts": [{"name": name, "context": {"cluster": name, "user": name}} for name in loaded],
    }
    path.write_text(yaml.safe_dump(combined))
