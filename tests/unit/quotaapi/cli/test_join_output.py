"""The output of `quotaapi join` contains a token."""

from contextlib import redirect_stdout
from pathlib import Path

from quotaapi.cli.join.command import restrict_output


def test_only_the_owner_can_read_a_redirected_output(tmp_path: Path) -> None:
    path = tmp_path / "east.yaml"
    with path.open("w") as file, redirect_stdout(file):
        path.chmod(0o644)
        restrict_output()

    assert path.stat().st_mode & 0o777 == 0o600
