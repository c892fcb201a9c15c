"""Renders the Helm chart, for tests that need its manifests."""

import os
import shutil
import subprocess
import sys
from collections.abc import Mapping
from pathlib import Path
from typing import Any

import pytest
import yaml

from hack.generate_chart import CHART

Object = dict[str, Any]
Objects = Mapping[tuple[str, str], Object]
"""Objects by kind and name."""

TRIAL = {"etcd": {"members": 1}}
EVERYTHING: Object = {
    "etcd": {"members": 3},
    "backup": {"claim": "snapshots"},
    "meter": {"enabled": True},
    "monitoring": {"enabled": True},
    "ui": {"enabled": True, "url": "https://quota.example.com:8443", "ingress": {"className": "a"}},
}


def run(program: str, *arguments: str, stdin: str = "") -> subprocess.CompletedProcess[str]:
    """Runs a program. If the program isn't installed, the test is skipped locally and fails in CI."""
    binary = shutil.which(program, path=f"{Path(sys.executable).parent}:{os.environ['PATH']}")
    if binary is None:
        assert not os.environ.get("CI"), f"{program} is not there"
        pytest.skip(f"{program} is not there")
    return subprocess.run([binary, *arguments], input=stdin, capture_output=True, text=True, timeout=60, check=False)


def helm(values: Object, *options: str, namespace: str = "quotaapi") -> subprocess.CompletedProcess[str]:
    """Runs `helm template` with exactly these values."""
    release = ("quotaapi", str(CHART), "--namespace", namespace)
    return run("helm", "template", *release, "--values=-", *options, stdin=yaml.safe_dump(values))


def by_name(text: str) -> Objects:
    objects = [found for found in yaml.safe_load_all(text) if found]
    return {(obj["kind"], obj["metadata"]["name"]): obj for obj in objects}


def rendered(values: Object, *, namespace: str = "quotaapi", only: str = "") -> Objects:
    """Renders the chart and returns its objects. Set `only` to render a single template.

    Unless `values` configures etcd, the chart uses the single-member etcd from `TRIAL`.
    """
    options = [f"--show-only=templates/{only}"] if only else []
    done = helm({**TRIAL, **values}, *options, namespace=namespace)
    assert done.returncode == 0, done.stderr
    return by_name(done.stdout)


def hooks_of(obj: Object) -> list[str]:
    """Returns the Helm hooks in which an object is created. The list is empty for an ordinary object."""
    value: str = obj["metadata"].get("annotations", {}).get("helm.sh/hook", "")
    return value.split(",") if value else []


def registration_job(objects: Objects) -> Object:
    """Returns the Job that runs `quotaapi register`, whose name depends on the values."""
    (job,) = (obj for (kind, _), obj in objects.items() if kind == "Job" and not hooks_of(obj))
    return job
