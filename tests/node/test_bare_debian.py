"""Runs the README's two commands and its first session in a fresh clone, on a minimal Debian that only has Python."""

import os
import re
import shutil
import subprocess
from pathlib import Path

import pytest
import requests

from tests.helpers.documented import example
from tests.helpers.network.company_proxy import PROXY_VARIABLES
from tests.helpers.server.demo import running_demo
from tests.helpers.server.process import ROOT

pytestmark = [pytest.mark.node, pytest.mark.exhaustive, pytest.mark.timeout(1200)]

# pip trusts whom this machine trusts, such as a proxy. Debian's package would replace the usual file.
_TRUSTED = "/etc/ssl/host.crt"
_ENVIRONMENT = (
    *("PATH=/usr/local/bin:/usr/sbin:/usr/bin", "HOME=/root", "LANG=C.UTF-8", f"PIP_CERT={_TRUSTED}"),
    *("TTY_COMPATIBLE=1", "TERM=xterm", "COLUMNS=120"),
    *(f"{name}={value}" for name, value in PROXY_VARIABLES.items()),
)
_NOT_IN_A_CLONE = (
    *(".git", ".venv", ".hypothesis", ".*_cache"),
    *("__pycache__", "*.egg-info", "build", "quotaapi.data"),
)
_ENTER = 'mount --rbind /dev "$0/dev" && mount -t proc proc "$0/proc" && exec chroot "$0" "$@"'


@pytest.fixture
def debian(tmp_path: Path) -> Path:
    """The root of a minimal Debian, with the repository's files in /clone."""
    if os.geteuid() or not all(map(shutil.which, ("buildah", "debootstrap", "micromamba"))):
        (pytest.fail if os.environ.get("CI") else pytest.skip)("needs root and image.sh's programs")
    root = tmp_path / "debian"
    subprocess.run([ROOT / "tests/node/image.sh", "debian", root], env=os.environ | PROXY_VARIABLES, check=True)
    for name in ("etc/hosts", "etc/resolv.conf"):
        shutil.copy(Path("/", name), root / name)
    shutil.copy("/etc/ssl/certs/ca-certificates.crt", f"{root}{_TRUSTED}")
    left_out = shutil.ignore_patterns(*_NOT_IN_A_CLONE)
    shutil.copytree(ROOT, root / "clone", symlinks=True, ignore=left_out)
    return root


def inside(root: Path, script: str) -> list[str]:
    """Returns the command that runs a script in the clone. Its mounts end with it."""
    shell = ("env", "-i", *_ENVIRONMENT, "bash", "-c", f"cd /clone\n{script}")
    return ["unshare", "--mount", "--propagation=private", "sh", "-c", _ENTER, str(root), *shell]


def printed_by(root: Path, script: str) -> str:
    done = subprocess.run(
        inside(root, script), stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, check=False
    )
    return re.sub(r"\x1b\[[0-9;]*m", "", done.stdout)


def test_the_demo_installs_what_it_needs_and_the_first_session_runs(debian: Path) -> None:
    (demo_command,) = re.findall(r"hack/serve --demo", example("README.md", "two-commands"))
    assert printed_by(debian, "command -v etcd kubectl") == ""

    with running_demo(debian, inside(debian, f"exec {demo_command}")) as demo:
        assert requests.get(demo.address, timeout=60).status_code == 200
        installed = printed_by(debian, "apt-get install -qq kubernetes-client && echo installed")
        assert installed.endswith("installed\n"), installed
        exports = "\n".join(re.findall(r"export .*", demo.output))
        for step in example("README.md", "first-session").split("$ ")[1:]:
            command, _, shown = step.partition("\n")
            printed = printed_by(debian, f"{exports}\n{command}")
            assert re.fullmatch(re.escape(shown).replace("…", "(?s:.*)"), printed), printed


def test_the_test_command_installs_what_it_needs_and_passes(debian: Path) -> None:
    (test_command,) = re.findall(r"hack/test", example("README.md", "two-commands"))

    printed = printed_by(debian, f"{test_command}; echo exit status $?")

    assert printed.endswith("exit status 0\n"), printed[-10_000:]
