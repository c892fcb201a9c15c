"""Runs `quotaapi demo` as a subprocess. The demo is a server with two months of data, plus the web UI.

To load the same data into another server, pass `quotaapi.cli.demo.story.story` to
`quotaapi.cli.demo.server.play`.
"""

import os
import re
import shlex
import shutil
import signal
import subprocess
import sys
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

from tests.helpers.server.process import ROOT

COMMAND = (sys.executable, "-m", "quotaapi", "demo")


@dataclass(frozen=True)
class Demo:
    """A running demo. `address` is the URL of the web UI, and `output` is the text that the demo printed at startup."""

    process: subprocess.Popen[str]
    output: str
    address: str
    kubeconfig: Path


@contextmanager
def running_demo(directory: Path, command: Sequence[str] = COMMAND) -> Iterator[Demo]:
    """Runs the demo, using `directory` as its working directory and for its temporary files."""
    with subprocess.Popen(
        command,
        cwd=directory,
        env={**os.environ, "TMPDIR": str(directory), "PYTHONPATH": str(ROOT)},
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
    ) as process:
        try:
            assert process.stdout is not None
            output = ""
            while "Ctrl-C" not in output:
                line = process.stdout.readline()
                assert line, f"the demo has ended:\n{output}"
                output += line
            (address,) = re.findall(r"http://\S+", output)
            (kubeconfig,) = shlex.split(re.findall(r"KUBECONFIG=(.*)", output)[0])
            yield Demo(process, output, address, Path(kubeconfig))
        finally:
            process.send_signal(signal.SIGINT)
            process.wait(timeout=60)


def lay_out_clone(directory: Path) -> None:
    """Makes `directory` look like a clone of the repository after hack/setup, using the current Python environment."""
    (directory / "hack").mkdir()
    shutil.copy(ROOT / "hack/serve", directory / "hack")
    (directory / "hack/setup").symlink_to(shutil.which("true") or "")
    (directory / "hack/examples").symlink_to(ROOT / "hack/examples")
    (directory / ".venv").mkdir()
    (directory / ".venv/bin").symlink_to(Path(sys.executable).parent)
