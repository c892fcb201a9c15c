"""Follows the guide to the REST API, which is the same for a stand-alone server and for a cluster."""

import os
import re
import shlex
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from tests.helpers.documented import example
from tests.helpers.server.process import ROOT

PAGE = "docs/tasks/rest-api.md"

_SESSIONS = ("create", "defaults", "shoot", "invalid", "forbidden", "conflict", "patch", "watch", "delete")
# A command continues on indented lines.
_COMMAND = re.compile(r"^\$ (.*\n(?: {4}.*\n)*)", re.MULTILINE)

needs_curl_and_jq = pytest.mark.skipif(
    not (shutil.which("curl") and shutil.which("jq")), reason="curl or jq is missing"
)


def follow_guide(connect: str, directory: Path) -> None:
    """Runs the commands `connect` and then all examples in one shell, and compares the output with the guide's."""
    if not (directory / "hack").exists():
        (directory / "hack").symlink_to(ROOT / "hack")
    program = example(PAGE, "python")
    (directory / "program.py").write_text(program)
    session = "".join(example(PAGE, name) for name in _SESSIONS)
    session += f"$ {shlex.quote(sys.executable)} program.py\n"
    session += "".join(re.findall(r"# prints (.*\n)", program))
    session += example(PAGE, "delete")
    commands = "".join(_COMMAND.findall(session)).replace("/tmp/quota.json", "quota.json")

    done = subprocess.run(
        ["bash", "-e", "-O", "expand_aliases", "-c", f"{{ {connect} }} >&2\n{commands}"],
        cwd=directory,
        env={"PATH": os.environ["PATH"], "HOME": str(directory)},
        capture_output=True,
        text=True,
        timeout=180,
        check=False,
    )

    assert done.stdout == _COMMAND.sub("", session), done.stdout + done.stderr
