"""quotaapi as the first process of a container, to which Linux delivers only the signals that it handles."""

import os
import shutil
import signal
import subprocess
import sys
from pathlib import Path

import pytest

pytestmark = pytest.mark.integration

UNSHARE = ("unshare", "--user", "--map-root-user", "--pid", "--fork", "--kill-child")
SECONDS = 30


def test_sigterm_ends_a_command_that_has_no_handler_of_its_own_yet(tmp_path: Path) -> None:
    if not shutil.which("unshare") or subprocess.run([*UNSHARE, "true"], check=False).returncode:
        pytest.skip("this machine allows no PID namespace")
    pipe = tmp_path / "ca.crt"
    os.mkfifo(pipe)
    verify = ("verify", "--etcd-servers", "https://127.0.0.1:1", "--etcd-cafile", str(pipe))
    with subprocess.Popen([*UNSHARE, sys.executable, "-m", "quotaapi", *verify]) as parent:
        try:
            with pipe.open("w"):  # returns when the command reads the file
                first = int(Path(f"/proc/{parent.pid}/task/{parent.pid}/children").read_text())
                os.kill(first, signal.SIGTERM)
            assert parent.wait(SECONDS) == 128 + signal.SIGTERM
        finally:
            parent.kill()
