"""One node and one installation for all tests of this folder. Each test leaves both as it found them."""

import os
import shutil
from collections.abc import Generator, Iterator
from pathlib import Path
from uuid import uuid4

import pytest

from tests.node.installation import Team, ensure_installed, wait_until_whole
from tests.node.node import Node, add_volumes, running_node

_PROGRAMS = ("helm", "buildah", "debootstrap", "micromamba", "etcd", "ip", "curl")


def _missing() -> list[str]:
    needs = {
        "root": os.geteuid() == 0,
        "cgroup v1": Path("/sys/fs/cgroup/memory").is_dir(),
        "KUBE_BIN with a kubelet": Path(os.environ.get("KUBE_BIN", ""), "kubelet").is_file(),
        **{name: bool(shutil.which(name)) for name in _PROGRAMS},
    }
    return [need for need, is_met in needs.items() if not is_met]


@pytest.fixture(scope="session")
def bare_node(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Node]:
    """A new node, or the one that node.sh runs in the folder $NODE_DIR."""
    if folder := os.environ.get("NODE_DIR"):
        add_volumes(Node(Path(folder)))
        yield Node(Path(folder))
        return
    if missing := _missing():
        (pytest.fail if os.environ.get("CI") else pytest.skip)(f"a node needs {', '.join(missing)}")
    with running_node(tmp_path_factory.mktemp("node")) as node:
        add_volumes(node)
        yield node


@pytest.fixture
def installed(bare_node: Node) -> Node:
    """The node, with an installation that may still be recovering from an earlier test."""
    ensure_installed(bare_node)
    return bare_node


@pytest.fixture
def node(installed: Node) -> Node:
    """The node, with a working installation whose built-in Meters enforce quotas."""
    wait_until_whole(installed)
    return installed


@pytest.fixture
def team(node: Node) -> Iterator[Team]:
    """A new metered namespace. `limit` gives it a quota."""
    team = Team(node, f"team-{uuid4().hex[:8]}")
    team.create()
    yield team
    node.kubectl("delete", "namespace", team.name, "--wait=false", "--ignore-not-found")


@pytest.hookimpl(trylast=True)
def pytest_collection_modifyitems(items: list[pytest.Item]) -> None:
    """Moves each test that is marked `runs_before` in front of the test that it names, if that one runs too."""
    by_name = {item.name: item for item in items}
    for item in list(items):
        marker = item.get_closest_marker("runs_before")
        if marker and (successor := by_name.get(marker.args[0])):
            items.remove(item)
            items.insert(items.index(successor), item)


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport(item: pytest.Function) -> Generator[None, pytest.TestReport, pytest.TestReport]:
    """Adds the state of the node to the report of a failure, since the node will be gone."""
    report = yield
    if report.failed and isinstance(node := item.funcargs.get("bare_node"), Node):
        report.sections.append(("the node", node.report()))
    return report
