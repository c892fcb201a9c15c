"""Installs and upgrades the chart with the real Helm, in a cluster that has no kubelet."""

import os
import shlex
import shutil
import subprocess
from pathlib import Path
from tempfile import TemporaryDirectory

import yaml

from apis.meta.values import Object
from hack.generate_chart import CHART, TEMPLATE
from tests.helpers.kubernetes.cluster import RealCluster

VALUES_FILE = "quotaapi-values.yaml"
RELEASE = "quotaapi hack/helm-chart -n quotaapi --no-hooks"
"""Without a kubelet, the Jobs of the chart's hooks would never finish."""
UPGRADE = f"helm upgrade {RELEASE}"


def add_values(file: Path, text: str) -> None:
    """Merges YAML into a values file, as a reader of the guides would."""
    file.write_text(yaml.safe_dump(_merged(yaml.safe_load(file.read_text()) or {}, yaml.safe_load(text))))


def _merged(old: Object, new: Object) -> Object:
    return old | {
        key: _merged(old.get(key) or {}, value) if isinstance(value, dict) else value for key, value in new.items()
    }


def run_helm(cluster: RealCluster, command: str) -> str:
    """Runs a Helm command, and returns its error, or an empty string if it succeeds.

    The chart lacks the roles and the Service, because uninstalling would take them from the server that all
    tests share.
    """
    with TemporaryDirectory() as folder:
        shutil.copytree(CHART, f"{folder}/hack/helm-chart", ignore=shutil.ignore_patterns(TEMPLATE.name))
        done = subprocess.run(
            shlex.split(command),
            cwd=folder,
            env={**os.environ, "KUBECONFIG": str(cluster.admin)},
            capture_output=True,
            text=True,
            timeout=120,
            check=False,
        )
    return done.stderr if done.returncode else ""
