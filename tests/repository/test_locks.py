"""The files that `hack/lock` writes agree with setup.cfg and with each other."""

import configparser
import re
from pathlib import Path

import pytest
from packaging.requirements import Requirement
from packaging.utils import canonicalize_name

ROOT = Path(__file__).resolve().parents[2]
EVERYTHING = "hack/requirements/test.txt"
IMAGE = "hack/image/requirements.txt"
ETCD = "hack/requirements/etcd.txt"
SITE = "hack/requirements/site.txt"


def requirements() -> dict[str, list[Requirement]]:
    """Returns the requirements of each extra in setup.cfg. The server's own have the name `server`."""
    config = configparser.ConfigParser()
    config.read(ROOT / "setup.cfg")
    blocks = {"server": config["options"]["install_requires"], **config["options.extras_require"]}
    return {name: [Requirement(line) for line in block.splitlines() if line] for name, block in blocks.items()}


def locked(path: str) -> set[tuple[str, str]]:
    """Returns the names and versions in a lock. A package can have different versions for different Pythons."""
    return set(re.findall(r"^(\S+)==(\S+)", (ROOT / path).read_text(), re.MULTILINE))


def test_every_dependency_has_a_lower_and_an_upper_bound() -> None:
    for block in requirements().values():
        assert block
        for requirement in block:
            assert {">=", "<"} <= {bound.operator for bound in requirement.specifier}, requirement


def test_no_orjson_is_allowed_that_refuses_valid_json() -> None:
    """With 3.11, `test_a_document_may_start_indented_and_go_on_densely` fails."""
    (orjson,) = (requirement for requirement in requirements()["server"] if requirement.name == "orjson")

    assert not orjson.specifier.contains("3.11.9")


@pytest.mark.parametrize(
    ("path", "blocks"), [(EVERYTHING, list(requirements())), (IMAGE, ["server", "tracing"]), (ETCD, ["etcd"])]
)
def test_a_lock_has_the_versions_that_setup_cfg_requires(path: str, blocks: list[str]) -> None:
    pins = locked(path)
    for block in blocks:
        for requirement in requirements()[block]:
            versions = [version for name, version in pins if name == canonicalize_name(requirement.name)]
            assert versions, f"{requirement} is missing: run hack/lock"
            assert all(map(requirement.specifier.contains, versions)), f"{requirement} is {versions}: run hack/lock"


def test_nothing_is_locked_that_setup_cfg_no_longer_requires() -> None:
    entries = re.split(r"^(?=\w)", (ROOT / EVERYTHING).read_text(), flags=re.MULTILINE)

    direct = {entry.partition("==")[0] for entry in entries if "(setup.cfg)" in entry}

    required = {canonicalize_name(requirement.name) for block in requirements().values() for requirement in block}
    assert direct == required, "run hack/lock"


@pytest.mark.parametrize("path", [IMAGE, ETCD])
def test_the_locks_agree_where_they_overlap(path: str) -> None:
    assert locked(path) <= locked(EVERYTHING), "run hack/lock"


def test_the_sites_lock_has_the_versions_that_the_site_requires() -> None:
    required = {(canonicalize_name(name), version) for name, version in locked("hack/site/requirements.in")}

    assert required
    assert required <= locked(SITE), "run hack/lock"
