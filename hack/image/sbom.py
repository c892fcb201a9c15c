"""Prints a CycloneDX SBOM for the container image.

It lists the Debian packages and the running interpreter's Python packages.
"""

import platform
from collections.abc import Iterator, Mapping
from email.parser import Parser
from importlib.metadata import distributions
from pathlib import Path
from urllib.parse import quote

from apis.meta.encoding.codec import encode

Component = dict[str, str]

DPKG_STATUS = Path("/var/lib/dpkg/status")


def sbom(components: list[Component]) -> Mapping[str, object]:
    return {
        "bomFormat": "CycloneDX",
        "specVersion": "1.6",
        "version": 1,
        "components": sorted(components, key=lambda entry: entry["purl"]),
    }


def python_packages() -> Iterator[Component]:
    yield component("python", platform.python_version(), "generic")
    for found in distributions():
        yield component(found.name.lower().replace("_", "-"), found.version, "pypi")


def debian_packages(status: str) -> Iterator[Component]:
    """Yields the installed packages, given the content of dpkg's status file."""
    for paragraph in status.strip().split("\n\n"):
        package = Parser().parsestr(paragraph, headersonly=True)
        if package["Status"] == "install ok installed":
            yield component(package["Package"], package["Version"], "deb/debian")


def component(name: str, version: str, kind: str) -> Component:
    purl = f"pkg:{kind}/{quote(name)}@{quote(version, safe='')}"
    return {"type": "library", "name": name, "version": version, "purl": purl, "bom-ref": purl}


if __name__ == "__main__":
    found = [*python_packages(), *debian_packages(DPKG_STATUS.read_text())]
    print(encode(sbom(found)).decode())
