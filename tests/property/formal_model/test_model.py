"""The models in docs/model: complete models satisfy all properties, and incomplete ones violate one."""

import shutil
import subprocess
import sys
from pathlib import Path

import pytest

CHECK = Path(__file__).parents[3] / "docs" / "model" / "check"

LACKING = [
    name
    for name, found in (
        ("spin", shutil.which("spin")),
        ("a C compiler", shutil.which("gcc") or shutil.which("cc") or shutil.which("clang")),
    )
    if not found
]

pytestmark = [
    pytest.mark.exhaustive,  # No change to the code can affect the result.
    pytest.mark.timeout(600),
    pytest.mark.skipif(bool(LACKING), reason=f"not installed: {' and '.join(LACKING)}"),
]


def check(*arguments: str) -> subprocess.CompletedProcess[str]:
    return subprocess.run([sys.executable, str(CHECK), *arguments], capture_output=True, text=True, check=False)


@pytest.mark.parametrize("name", check("--list").stdout.split())
def test_each_model_has_the_expected_result(name: str) -> None:
    done = check(name)
    assert done.returncode == 0, done.stdout + done.stderr
    assert done.stdout.startswith(f"as expected: {name} ")


def test_every_property_is_violated_by_an_incomplete_model() -> None:
    listed = check("--properties").stdout.splitlines()
    assert listed
    assert [line for line in listed if line.endswith(": nothing")] == []
