"""The README's way to try it on one's own cluster: a stand-alone server, and a meter that only observes."""

import os
import re
import signal
import subprocess
from pathlib import Path

import pytest
import requests

from tests.builders import a_pod
from tests.documented import example
from tests.harness.demo import lay_out_clone
from tests.harness.server import ServerProcess

pytestmark = [pytest.mark.e2e, pytest.mark.timeout(600)]


def test_a_laptop_shows_what_the_namespaces_of_a_cluster_use(
    cluster, namespace, tmp_path: Path
) -> None:
    cluster.wait(lambda: cluster.get("serviceaccounts", "-n", namespace)["items"])
    cluster.apply(a_pod("web", namespace, {"cpu": "7"}))
    lay_out_clone(tmp_path)
    (tmp_path / ".kube").mkdir()
    (tmp_path / ".kube/config").symlink_to(cluster.admin)

    with (
        ServerProcess(tmp_path / "quotaapi.data"),
        subprocess.Popen(
            # A command that fails ends the meter too, which would otherwise keep the pipe open.
            ["bash", "-c", f"trap 'kill 0' ERR\n{example('README.md', 'observe')}"],
            cwd=tmp_path,
            env={**os.environ, "HOME": str(tmp_path)},
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            start_new_session=True,
        ) as shell,
    ):
        try:
            assert shell.stdout is not None
            printed = ""
            while not (address := re.search(r"http://\S+token=\S+", printed)):
                line = shell.stdout.readline()
                assert line, printed
                printed += line
            page = requests.Session()
            page.get(address[0], timeout=60)
            projects = page.get(address[0].partition("?")[0] + "projects", timeout=60)
        finally:
            os.killpg(shell.pid, signal.SIGKILL)

    assert re.search(rf"{namespace} .*\b7\b", printed), printed
    assert namespace in projects.text
