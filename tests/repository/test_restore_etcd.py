"""hack/restore-etcd stops etcd only if it can go on. tests/node has the restore itself."""

import os
import subprocess
from pathlib import Path

import pytest

from tests.helpers.server.process import ROOT

SNAPSHOT_BYTES = 4096 + 32


@pytest.mark.parametrize(
    ("size", "failing", "told", "stopped"),
    [
        (4096, "nothing", "not a complete snapshot", False),
        (SNAPSHOT_BYTES, "--for=create", "kubectl 1.31", False),
        (SNAPSHOT_BYTES, "exec", "run this script again", True),
    ],
)
def test_a_failure_says_what_to_do(tmp_path: Path, size: int, failing: str, told: str, stopped: bool) -> None:
    kubectl = tmp_path / "kubectl"
    snapshot = tmp_path / "snapshot.db"
    calls = tmp_path / "calls"
    kubectl.write_text(f'#!/bin/sh\necho "$*" >>{calls}\ncase "$*" in *" {failing}"*) exit 1;; esac\necho 3\n')
    kubectl.chmod(0o755)
    snapshot.write_bytes(bytes(size))
    calls.touch()

    done = subprocess.run(
        [ROOT / "hack/restore-etcd", snapshot],
        env={"PATH": f"{tmp_path}:{os.environ['PATH']}"},
        capture_output=True,
        text=True,
        timeout=60,
        check=False,
    )

    assert done.returncode == 1
    assert told in done.stderr
    assert ("--replicas=0" in calls.read_text()) is stopped
