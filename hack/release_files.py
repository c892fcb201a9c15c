"""Builds the files of a release: everything that users need apart from the image. RELEASING.md lists them.

The version comes from `quotaapi.__version__`. The chart, the changelog and the Git tag must agree with it, or
nothing is built. The container image is not built here, because that needs a container engine.
"""

import argparse
import hashlib
import os
import re
import shutil
import subprocess
import sys
import tarfile
import tempfile
from collections.abc import Iterator
from pathlib import Path
from typing import Final

import yaml

from apis.meta.encoding.codec import encode
from apis.meta.values import Object
from hack.image.sbom import component, sbom
from quotaapi import __version__

ROOT: Final = Path(__file__).parent.parent
CHART: Final = ROOT / "hack" / "helm-chart"

_PACKAGES: Final = ("quotaapi", "admission", "storage", "apis")
_TIMEOUT_SECONDS: Final = 600


class ReleaseError(Exception):
    """The release can't be built. The message says what to change."""


def version_problems(chart: Object, changelog: str, tag: str) -> Iterator[str]:
    """Yields an error message for each place whose version differs from the package's.

    `tag` is empty for a trial build.
    """
    for field in ("version", "appVersion"):
        if chart[field] != __version__:
            yield f"{field} in Chart.yaml is {chart[field]}, but must be {__version__}"
    heading = re.search(r"^## (\S+)(.*)", changelog, re.MULTILINE)
    if heading is None or heading[1] != __version__:
        yield f"the first section of CHANGELOG.md must be {__version__}"
    elif tag and "unreleased" in heading[2]:
        yield f"CHANGELOG.md still calls {__version__} unreleased: replace that with the date"
    if tag and tag != f"v{__version__}":
        yield f"the tag is {tag}, but must be v{__version__}"


def build_wheel(scratch: Path, output: Path) -> None:
    """Builds the wheel from a copy of the sources, so that files left over from an earlier build can't end up in it."""
    source = scratch / "source"
    for package in _PACKAGES:
        shutil.copytree(ROOT / package, source / package, ignore=shutil.ignore_patterns("__pycache__"))
    for name in ("setup.cfg", "pyproject.toml", "README.md"):
        shutil.copy(ROOT / name, source)
    # An isolated build would use the newest setuptools instead of the locked one.
    _run(
        sys.executable, "-m", "pip", "wheel", "--no-deps", "--no-build-isolation", f"--wheel-dir={output}", str(source)
    )


def package_chart(scratch: Path, output: Path, image: str) -> Path:
    """Packages the chart with `image` as the default of `image.repository`, and returns the archive."""
    chart = scratch / "chart"
    shutil.copytree(CHART, chart)
    values = chart / "values.yaml"
    text, count = re.subn(r"^  repository: quotaapi$", f"  repository: {image}", values.read_text(), flags=re.MULTILINE)
    if count != 1:
        raise ReleaseError("values.yaml must contain the line `  repository: quotaapi` exactly once")
    values.write_text(text)
    readme = chart / "README.md"
    readme.write_text(released_readme(readme.read_text(), image, os.environ.get("SOURCE_URL", "")))
    _run("helm", "package", str(chart), f"--destination={output}")
    return output / f"quotaapi-{__version__}.tgz"


def released_readme(readme: str, image: str, source_url: str) -> str:
    """Adapts the chart's README to the archive, which has another default image and no documentation beside it.

    Links lead to the repository's files at `source_url`. If that is empty, they become plain text, as on the site.
    """

    def link(found: re.Match[str]) -> str:
        return f"[{found[1]}]({source_url.rstrip('/')}/{found[2]})" if source_url else found[1]

    readme = re.sub(r"\[([^\[\]]+)\]\(\.\./\.\./([^)]+)\)", link, readme)
    return re.sub(
        r'^(\| `image\.repository` .*Default: `")quotaapi', lambda row: row[1] + image, readme, flags=re.MULTILINE
    )


def copy_operator_files(output: Path) -> None:
    """Copies the script that restores a backup, and the Meter catalog, so that using them needs no clone."""
    shutil.copy(ROOT / "hack" / "restore-etcd", output)
    for file in (ROOT / "hack" / "meter-catalog").glob("*.yaml"):
        shutil.copy(file, output / f"meters-{file.name}")


def build_site() -> Path:
    """Builds the documentation's site, and returns its folder."""
    _run(str(ROOT / "hack" / "docs"))
    return ROOT / "build" / "site"


def package_site(site: Path, output: Path) -> None:
    """Writes an archive that unpacks into one folder, with the site in it."""
    name = f"quotaapi-{__version__}-docs"
    with tarfile.open(output / f"{name}.tar.gz", "w:gz") as archive:
        archive.add(site, name)


def release_sbom() -> bytes:
    """Returns a CycloneDX SBOM with the image's base and its pinned Python packages.

    The image itself contains a second SBOM, which also lists the Debian packages that its build installed.
    """
    requirements = (ROOT / "hack" / "image" / "requirements.txt").read_text()
    pinned = re.findall(r"^([\w.-]+)==(\S+)", requirements, re.MULTILINE)
    components = [component(name, version, "pypi") for name, version in pinned]
    dockerfile = (ROOT / "Dockerfile").read_text()
    for name, tag in re.findall(r"^FROM (\S+):(\S+)", dockerfile, re.MULTILINE):
        components.append(component(name, tag, "docker") | {"type": "container"})
    subject = component("quotaapi", __version__, "pypi") | {"type": "application"}
    return encode({**sbom(components), "metadata": {"component": subject}}) + b"\n"


def checksums(directory: Path) -> str:
    """Returns the SHA-256 of each file in a directory, in the format that `sha256sum --check` reads."""
    return "".join(
        f"{hashlib.sha256(file.read_bytes()).hexdigest()}  {file.name}\n" for file in sorted(directory.iterdir())
    )


def build_release(output: Path, image: str = "quotaapi", tag: str = "") -> None:
    """Builds all release files into the directory `output`, which must be empty or not exist yet.

    Raises ReleaseError on failure, in which case nothing is created.
    """
    chart = yaml.safe_load((CHART / "Chart.yaml").read_text())
    if problems := list(version_problems(chart, (ROOT / "CHANGELOG.md").read_text(), tag)):
        raise ReleaseError("; ".join(problems))
    if output.exists() and any(output.iterdir()):
        raise ReleaseError(f"{output} is not empty: delete it, or choose another --output")
    with tempfile.TemporaryDirectory() as name:
        scratch = Path(name)
        files = scratch / "files"
        files.mkdir()
        package_chart(scratch, files, image)
        copy_operator_files(files)
        (files / f"quotaapi-{__version__}.cdx.json").write_bytes(release_sbom())
        build_wheel(scratch, files)
        package_site(build_site(), files)
        (files / "SHA256SUMS").write_text(checksums(files))
        shutil.copytree(files, output, dirs_exist_ok=True)


def _run(*command: str) -> str:
    try:
        done = subprocess.run(command, capture_output=True, text=True, timeout=_TIMEOUT_SECONDS, check=False)
    except FileNotFoundError:
        raise ReleaseError(f"{command[0]} is needed, but isn't on the PATH") from None
    except subprocess.TimeoutExpired:
        raise ReleaseError(f"`{' '.join(command)}` took over {_TIMEOUT_SECONDS} seconds: run it to see why") from None
    if done.returncode:
        raise ReleaseError(f"`{' '.join(command)}` failed:\n{done.stderr}")
    return done.stdout


def main() -> None:
    parser = argparse.ArgumentParser("hack/release", description="Build the files of a release.")
    parser.add_argument(
        "--image",
        default="quotaapi",
        metavar="REPOSITORY",
        help="where the image will be published, without a tag; the chart refers to it",
    )
    parser.add_argument("--tag", default="", help="the Git tag, which must match the version")
    parser.add_argument(
        "--output", type=Path, default=Path("dist"), metavar="DIR", help="a new or empty directory (default dist)"
    )
    options = parser.parse_args()
    try:
        build_release(options.output, options.image, options.tag)
    except ReleaseError as error:
        sys.exit(f"hack/release: {error}")
    print(*sorted(options.output.iterdir()), sep="\n")


if __name__ == "__main__":
    main()
