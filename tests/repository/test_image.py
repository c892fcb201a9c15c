"""The image's packages: locked as setup.cfg requires them, and listed in its SBOM."""

import configparser
import re
from importlib.metadata import version
from pathlib import Path

import pytest
from packaging.requirements import Requirement
from packaging.utils import canonicalize_name

from hack.image.sbom import debian_packages, python_packages, sbom

ROOT = Path(__file__).resolve().parents[2]
DPKG_STATUS = """\
Package: libssl3
Status: install ok installed
Version: 3.0.17-1~deb12u2
Description: Secure Sockets Layer toolkit
 .
 It has shared libraries.

Package: gone
Status: deinstall ok config-files
Version: 1:1.0
"""


def required(extra: str = "") -> list[Requirement]:
    config = configparser.ConfigParser()
    config.read(ROOT / "setup.cfg")
    found = config["options.extras_require"][extra] if extra else config["options"]["install_requires"]
    return [Requirement(line) for line in found.splitlines() if line and line[0] != "#"]


def test_the_locked_versions_are_those_that_setup_cfg_requires() -> None:
    text = (ROOT / "hack" / "image" / "requirements.txt").read_text()
    locked = dict(re.findall(r"^(\S+)==(\S+)", text, re.MULTILINE))
    requirements = [*required(), *required("tracing")]

    unsuitable = [
        str(requirement)
        for requirement in requirements
        if not requirement.specifier.contains(locked.get(canonicalize_name(requirement.name), "0"))
    ]

    assert len(requirements) > 10
    assert unsuitable == [], "run hack/image/lock"


@pytest.mark.parametrize("name", ["orjson", "etcd3-py", "pyyaml"])
def test_the_sbom_has_the_installed_python_packages(name: str) -> None:
    purls = [package["purl"] for package in python_packages()]

    assert f"pkg:pypi/{name}@{version(name)}" in purls


def test_the_sbom_has_the_installed_debian_packages() -> None:
    found = sbom([*debian_packages(DPKG_STATUS)])

    purl = "pkg:deb/debian/libssl3@3.0.17-1~deb12u2"
    assert found["components"] == [
        {"type": "library", "name": "libssl3", "version": "3.0.17-1~deb12u2", "purl": purl, "bom-ref": purl}
    ]
