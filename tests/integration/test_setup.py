"""hack/setup, with an interpreter that only pretends to install."""

import shutil
import subprocess
from pathlib import Path

from tests.harness.server import ROOT

PYTHON = """#!/bin/sh
case "$*" in
    --version) echo "Python 3.11.0" ;;
    *_base_executable*) echo "$0" ;;
    "-m venv .venv") echo "(venv runs)" >&2; mkdir -p .venv/bin; cp "$0" .venv/bin/python ;;
    "-m pip install "*) echo "(pip runs)" >&2 ;;
esac
"""


def test_each_step_is_announced_before_it_runs_and_a_second_run_is_silent(tmp_path: Path) -> None:
    clone, python = tmp_path / "a clone", tmp_path / "python"
    (clone / "hack").mkdir(parents=True)
    for name in ("hack/setup", "setup.cfg", "pyproject.toml"):
        shutil.copy(ROOT / name, clone / name)
    python.write_text(PYTHON)
    python.chmod(0o755)

    def setup() -> list[str]:
        done = subprocess.run(
            [clone / "hack/setup"],
            env={"PYTHON": str(python), "PATH": "/usr/bin:/bin"},
            capture_output=True,
            text=True,
            check=True,
            timeout=60,
        )
        return [
            line.removeprefix("hack/setup: ").split(":")[0] for line in done.stderr.splitlines()
        ]

    assert setup() == ["1 of 2", "(venv runs)", "2 of 2", "(pip runs)", "done"]
    assert setup() == []
