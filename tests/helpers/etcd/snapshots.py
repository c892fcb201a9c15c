"""Saves and restores snapshots with etcdctl."""

import os
import shutil
import subprocess
from pathlib import Path

from tests.helpers.etcd.process import EtcdProcess


def save_snapshot(etcd: EtcdProcess, backup: Path) -> None:
    _etcdctl(etcd, "snapshot", "save", str(backup))


def restore_snapshot(etcd: EtcdProcess, backup: Path) -> None:
    etcd.kill()
    shutil.rmtree(etcd.data_directory)
    _etcdctl(
        etcd,
        *("snapshot", "restore", str(backup)),
        *("--data-dir", str(etcd.data_directory), "--name", "test"),
        *("--initial-cluster", f"test={etcd.peer_url}"),
        *("--initial-advertise-peer-urls", etcd.peer_url),
    )
    etcd.start()


def _etcdctl(etcd: EtcdProcess, *arguments: str) -> None:
    subprocess.run(
        [etcd.tool, f"--endpoints={etcd.endpoint}", *arguments],
        env={**os.environ, "ETCDCTL_API": "3"},
        capture_output=True,
        check=True,
        timeout=60,
    )
