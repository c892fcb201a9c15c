"""The CI jobs of docs/tasks/claims.md take two licences, and return them whether the build succeeds or fails."""

import os
import shutil
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

from apis.meta.encoding import codec
from tests.helpers.clients.api import have
from tests.helpers.documented import example
from tests.helpers.objects.builders import a_claim
from tests.helpers.server.process import ServerProcess

pytestmark = pytest.mark.skipif(shutil.which("curl") is None, reason="there is no curl")

PAGE = "docs/tasks/claims.md"
LICENSES = "example.com/licenses"
QUOTA = "namespaces/platform/quotas/licenses"
JOBS = {"curl": "sh", "python": sys.executable}
BUILD = f"""#!/bin/sh
curl -sS --cacert "$CA" -H "Authorization: Bearer $TOKEN" -o seen.json \\
    "$SERVER/apis/garden.sapcloud.io/v1beta1/{QUOTA}"
exit "$RESULT"
"""


@pytest.fixture(scope="module")
def server(tmp_path_factory: pytest.TempPathFactory) -> Iterator[ServerProcess]:
    with ServerProcess(tmp_path_factory.mktemp("server") / "data", tokens={"secret": "ci"}) as process:
        quota = codec.decode_yaml(example(PAGE, "licence-quota").encode()).value
        have(process.request, quota)
        yield process


def run_job(server: ServerProcess, directory: Path, client: str, result: int) -> subprocess.CompletedProcess[str]:
    (directory / "build").write_text(BUILD)
    (directory / "build").chmod(0o700)
    environment = {
        "PATH": os.environ["PATH"],
        "SERVER": server.url,
        "CA": str(server.data_dir / "ca.crt"),
        "TOKEN": "secret",
        "KUBECONFIG": str(server.data_dir / "admin.kubeconfig"),
        "JOB": "build-4711",
        "DEADLINE": "2999-01-01T00:00:00Z",
        "RESULT": str(result),
    }
    command = [JOBS[client], "-c", example(PAGE, f"claim-with-{client}")]
    return subprocess.run(
        command, cwd=directory, env=environment, capture_output=True, text=True, timeout=120, check=False
    )


@pytest.mark.parametrize("result", [0, 1])
@pytest.mark.parametrize("client", sorted(JOBS))
def test_a_job_uses_two_licences_during_its_build(
    server: ServerProcess, tmp_path: Path, client: str, result: int
) -> None:
    done = run_job(server, tmp_path, client, result)

    assert done.returncode == result, done.stdout + done.stderr
    seen = codec.decode_json((tmp_path / "seen.json").read_bytes()).value
    assert seen["status"]["used"] == {LICENSES: "2"}
    assert server.request("GET", QUOTA).json()["status"]["used"] == {LICENSES: "0"}


@pytest.mark.parametrize("client", sorted(JOBS))
def test_a_job_without_licences_does_not_build(server: ServerProcess, tmp_path: Path, client: str) -> None:
    other = a_claim(metrics={LICENSES: "4"}, namespace="ci", binding=None)
    assert server.request("POST", "namespaces/ci/quotaclaims", other).status_code == 201

    done = run_job(server, tmp_path, client, 0)

    server.request("DELETE", "namespaces/ci/quotaclaims")
    assert done.returncode != 0
    assert example(PAGE, "claim-refusal").strip(" …\n") in done.stdout + done.stderr
    assert not (tmp_path / "seen.json").exists()
