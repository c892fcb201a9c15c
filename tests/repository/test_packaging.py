"""What setup.cfg promises of the installation."""

import configparser
import importlib
import os
import re
import subprocess
import sys
from pathlib import Path

import pytest

from tests.helpers.server.python_process import python

ROOT = Path(__file__).resolve().parents[2]


@pytest.mark.parametrize("package", ["quotaapi", "admission", "storage", "apis"])
def test_packages_with_such_plain_names_are_those_of_this_repository(package: str) -> None:
    found = importlib.import_module(package).__file__

    assert found is not None
    assert Path(found).is_relative_to(ROOT)


def test_every_file_of_the_web_page_is_installed() -> None:
    config = configparser.ConfigParser()
    folder = ROOT / "quotaapi" / "console" / "web"
    config.read(ROOT / "setup.cfg")
    patterns = config["options.package_data"]["quotaapi.console.web"].split()

    assert {path for pattern in patterns for path in folder.glob(pattern)} == {
        path for path in folder.rglob("*.*") if not {".py", ".pyc"} & set(path.suffixes)
    }


def test_pytest_without_the_test_tools_says_how_to_install_them() -> None:
    program = "import sys, pytest; sys.modules['pytest_asyncio'] = None; pytest.main(['--disable-plugin-autoload'])"

    result = subprocess.run([sys.executable, "-c", program], cwd=ROOT, capture_output=True, text=True, timeout=60)

    assert result.returncode == 1
    assert "Run hack/setup" in result.stderr


@pytest.mark.parametrize(("ci", "failed"), [("", ["UserWarning"]), ("true", ["DeprecationWarning", "UserWarning"])])
def test_a_deprecation_only_fails_a_test_in_ci(tmp_path: Path, ci: str, failed: list[str]) -> None:
    categories = ("DeprecationWarning", "UserWarning")
    tests = tmp_path / "test_warnings.py"
    functions = (f"def test_{category}(): warnings.warn('old', {category})" for category in categories)
    tests.write_text("\n".join(("import warnings", *functions)))
    options = ("--config-file=setup.cfg", "-p", "tests.conftest", "-p", "no:cacheprovider")

    result = python.run("-m", "pytest", *options, str(tests), environment={**os.environ, "CI": ci})

    assert sorted(re.findall(r"^FAILED .*::test_(\w+)", result.stdout, re.MULTILINE)) == failed, result
