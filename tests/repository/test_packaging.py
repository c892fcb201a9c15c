"""What setup.cfg promises of the installation."""

import configparser
import importlib
import subprocess
import sys
from pathlib import Path

import pytest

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


def requirements() -> list[str]:
    config = configparser.ConfigParser()
    config.read(ROOT / "setup.cfg")
    blocks = [config["options"]["install_requires"], *config["options.extras_require"].values()]
    lines = [line.strip() for block in blocks for line in block.splitlines()]
    return [line for line in lines if line and not line.startswith("#")]


def test_every_dependency_has_a_lower_and_an_upper_bound() -> None:
    unbounded = [line for line in requirements() if ">=" not in line or "<" not in line]

    assert requirements()
    assert unbounded == []


def test_pytest_without_the_test_tools_says_how_to_install_them() -> None:
    program = "import sys, pytest; sys.modules['pytest_asyncio'] = None; pytest.main(['--disable-plugin-autoload'])"

    result = subprocess.run([sys.executable, "-c", program], cwd=ROOT, capture_output=True, text=True, timeout=60)

    assert result.returncode == 1
    assert "Run hack/setup" in result.stderr
