"""Long commands show their progress on a terminal, and nowhere else."""

import os
import pty
import subprocess
import sys
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path

import pytest

from tests.helpers.clients.api import Api
from tests.helpers.objects.builders import a_binding, a_profile, a_quota, a_shoot
from tests.helpers.server.process import ROOT, ServerProcess

QUOTAAPI = (sys.executable, "-m", "quotaapi")
COLORFUL = os.environ | {"TERM": "xterm", "FORCE_COLOR": "1", "COLUMNS": "100"}


def on_a_terminal(*arguments: str) -> tuple[str, str]:
    """Returns a command's standard output, and what it drew on the terminal that is its standard error."""
    screen, terminal = pty.openpty()
    command = [*QUOTAAPI, *arguments]
    with subprocess.Popen(command, cwd=ROOT, env=COLORFUL, stdout=subprocess.PIPE, stderr=terminal, text=True) as child:
        os.close(terminal)
        drawn = b"".join(until_closed(screen)).decode()
        output, _ = child.communicate(timeout=60)
    assert child.returncode == 0, drawn
    return output, drawn


def until_closed(screen: int) -> Iterator[bytes]:
    with open(screen, "rb", buffering=0) as file, suppress(OSError):  # Linux reports the end as EIO.
        yield from iter(lambda: file.read(4096), b"")


def in_a_pipe(*arguments: str) -> tuple[str, str]:
    done = subprocess.run(
        [*QUOTAAPI, *arguments], cwd=ROOT, env=COLORFUL, capture_output=True, text=True, timeout=60, check=True
    )
    return done.stdout, done.stderr


@pytest.mark.parametrize("run", [on_a_terminal, in_a_pipe])
async def test_verify_backup_and_import_only_show_progress_on_a_terminal(tmp_path: Path, run) -> None:
    export = str(tmp_path / "export.jsonl")
    with ServerProcess(tmp_path / "data") as server:
        async with server.client() as session:
            await Api(session).have(a_profile(), a_quota(), a_binding(quotas=["quota"]), a_shoot())
        store = f"--data-dir={server.data_dir}"
        in_a_pipe("export", export, store)
        results = {
            ("exact: ", "Checking the revisions"): run("verify", store),
            ("saved ", "Saving the snapshot"): run("backup", str(tmp_path / "backup.db"), store),
            ("imported ", "Importing the records"): run("import", export, f"--data-dir={tmp_path / 'imported'}"),
        }

    for (result, step), (output, drawn) in results.items():
        assert output.startswith(result)
        assert step not in output
        assert (step in drawn and "100%" in drawn) if run is on_a_terminal else drawn == ""
