"""A clone has the same files, however Git is configured."""

import shutil
import subprocess
from pathlib import Path

import pytest

from tests.helpers.server.process import ROOT


def git(*arguments: str | Path) -> str:
    # In a container on GitHub, the tests run as root, but the clone belongs to another user.
    command = ["git", "-c", f"safe.directory={ROOT}", *arguments]
    return subprocess.check_output(command, cwd=ROOT, text=True, timeout=120)


@pytest.mark.skipif(not (shutil.which("git") and (ROOT / ".git").exists()), reason="needs git and a clone")
def test_git_for_windows_changes_no_line_endings(tmp_path: Path) -> None:
    for autocrlf in ("true", "false"):
        git("-c", f"core.autocrlf={autocrlf}", "checkout-index", "--all", f"--prefix={tmp_path / autocrlf}/")

    names = git("ls-files").splitlines()
    changed = [
        name for name in names if (tmp_path / "true" / name).read_bytes() != (tmp_path / "false" / name).read_bytes()
    ]

    assert "hack/serve" in names
    assert changed == []
