"""The image's packages are listed in its SBOM."""

from importlib.metadata import version

import pytest

from hack.image.sbom import debian_packages, python_packages, sbom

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
