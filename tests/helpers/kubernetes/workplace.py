"""A folder in which a user runs deployment tools, with the commands of docs/gardener/git.md."""

import os
import shutil
import subprocess
from dataclasses import dataclass
from pathlib import Path
from typing import NoReturn

import pytest

from apis.meta.encoding.codec import encode_yaml
from tests.helpers.documented import example
from tests.helpers.kubernetes.cluster import Object

PAGE = "docs/gardener/git.md"


def missing(reason: str) -> NoReturn:
    """Skips the test, or fails it in CI."""
    assert not os.environ.get("CI"), reason
    pytest.skip(reason)


def require(program: str) -> None:
    if shutil.which(program) is None:
        missing(f"{program} is not on the PATH")


@dataclass(frozen=True, slots=True)
class Workplace:
    """A user's working and home directory. `namespace` replaces the namespace in the guide's commands."""

    folder: Path
    kubeconfig: Path
    namespace: str

    def commands(self, name: str) -> list[str]:
        return example(PAGE, name).replace("garden-blue", self.namespace).splitlines()

    def write(self, name: str, *objects: Object) -> Path:
        path = self.folder / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_bytes(b"---\n".join(map(encode_yaml, objects)))
        return path

    def run(self, command: str, *, status: int = 0) -> str:
        """Runs a shell command, checks its exit status, and returns all its output."""
        done = subprocess.run(
            ["bash", "-c", command],
            cwd=self.folder,
            env={
                "PATH": os.environ["PATH"],
                "GOGC": os.environ["GOGC"],  # set by tests/conftest.py
                "HOME": str(self.folder),
                "KUBECONFIG": str(self.kubeconfig),
                "KUBE_CONFIG_PATH": str(self.kubeconfig),  # read by Terraform's provider
                "CHECKPOINT_DISABLE": "1",  # Terraform would ask the internet for a newer version
                "TF_CLI_ARGS": "-no-color",
            },
            input="yes\n",  # Terraform asks before it changes anything
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            timeout=240,
            check=False,
        )
        assert done.returncode == status, f"{command}\n{done.stdout}"
        return done.stdout


FLUX_APPLY = "flux install --components=source-controller --manifests"
"""Applies a kustomization with Flux's applier: a dry run of all objects, then the writes.

The command first looks for Flux's CustomResourceDefinitions, and finally waits for the component's Deployment.
"""


def write_kustomization(user: Workplace, name: str, *objects: Object) -> None:
    user.write(f"{name}/objects.yaml", *objects)
    user.write(f"{name}/kustomization.yaml", {"resources": ["objects.yaml"]})
