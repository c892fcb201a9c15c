"""Backup, restore, the emergency switch and uninstallation, with the commands of the guides."""

import threading
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from pathlib import Path

import pytest

from tests.documented import example
from tests.harness.server import ROOT
from tests.node.installation import OURS, Team, our_pods, pod_spec, wait_until_whole
from tests.node.node import TIMEOUT, Node, until

pytestmark = [pytest.mark.node, pytest.mark.timeout(1800)]

ETCD = "statefulset/quotaapi-etcd"
PAUSE_SECONDS = 0.2


@contextmanager
def nothing_is_admitted(team: Team) -> Iterator[None]:
    """Keeps trying to create a pod while the block runs. Every attempt must fail."""
    stop = threading.Event()

    def create_pods() -> int:
        while not stop.wait(PAUSE_SECONDS):
            if team.create_pod("intruder", pod_spec()).returncode == 0:
                return 1
        return 0

    with ThreadPoolExecutor(1) as threads:
        admitted = threads.submit(create_pods)
        try:
            yield
        finally:
            stop.set()
    assert admitted.result() == 0


def test_a_backup_is_restored_and_later_pods_are_charged_again(
    node: Node, team: Team, tmp_path: Path
) -> None:
    (tmp_path / "hack").symlink_to(ROOT / "hack")
    team.limit({"pods": "2"})
    assert team.create_pod("before", pod_spec()).returncode == 0
    for step in ("schedule-backups", "backup-now", "fetch-backup"):
        node.shell(example("docs/operations.md", step), cwd=tmp_path)
    team.limit({"pods": "2", "requests.cpu": "100"})
    assert team.create_pod("after", pod_spec()).returncode == 0

    # The restored quota looks as if it had room for one more pod, until the meters have noticed.
    with nothing_is_admitted(team):
        node.shell(example("docs/operations.md", "restore-chart"), cwd=tmp_path)
        until(team.charged_objects, {"before", "after"})

    wait_until_whole(node)
    assert node.get(team.namespace, "squota", team.name)["spec"]["metrics"] == {"pods": "2"}
    until(lambda: "used: pods=2, limited: pods=2" in team.create_pod("third", pod_spec()).stderr)
    assert len(team.phases()) == 2
    node.kubectl("create", OURS, "job", "verify", "--from=cronjob/quotaapi-verify")
    node.kubectl("wait", OURS, "job/verify", "--for=condition=Complete", TIMEOUT)


def test_the_emergency_switch_admits_pods_while_etcd_is_down(node: Node, team: Team) -> None:
    team.limit({"pods": "1"})
    assert team.create_pod("before", pod_spec()).returncode == 0

    node.kubectl("scale", OURS, ETCD, "--replicas=0")
    try:
        members = "--selector=app.kubernetes.io/name=quotaapi-etcd"
        node.kubectl("wait", OURS, "pods", members, "--for=delete", TIMEOUT)
        assert "unable to check quotas" in team.create_pod("refused", pod_spec()).stderr

        began = time.monotonic()
        node.shell(example("docs/operations.md", "emergency-on"))
        until(lambda: team.create_pod("during", pod_spec()).returncode, 0)
        print(f"a pod was admitted after {time.monotonic() - began:.1f} s")  # noqa: T201
    finally:
        node.kubectl("scale", OURS, ETCD, "--replicas=3")
    try:
        until(team.used, {"pods": "2"})
        assert "webhooks" not in node.get("validatingwebhookconfiguration", "quotaapi-meter")
    finally:
        node.shell(example("docs/operations.md", "emergency-off"))

    def dry_run() -> str:
        run = ("kubectl", "run", "after", team.namespace, "--image=none", "--dry-run=server")
        return node.attempt(*run).stderr

    until(lambda: "used: pods=2, limited: pods=1" in dry_run())
    assert team.charged_objects() == {"before", "during"}


def test_uninstalling_leaves_a_cluster_that_works(installed: Node) -> None:
    """It comes last, because a later test would have to install again.

    It need not wait until the Meters are Ready again after the emergency switch, which takes 45 seconds.
    """
    node = installed
    team = Team(node, "last-team")
    team.create()
    team.limit({"pods": "1"})
    assert team.create_pod("first", pod_spec()).returncode == 0

    node.shell(example("docs/install.md", "uninstall"))

    until(lambda: our_pods(node), {})
    kinds = "apiservices,validatingwebhookconfigurations,flowschemas,clusterrolebindings"
    left = node.kubectl("get", kinds, "--output=name").split()
    assert [name for name in left if "quotaapi" in name or "garden" in name] == []
    assert team.create_pod("second", pod_spec()).returncode == 0
    node.kubectl("delete", "namespace", team.name, TIMEOUT)

    of_etcd = ("pvc", OURS, "--selector=app.kubernetes.io/name=quotaapi-etcd")
    assert len(node.items(*of_etcd)) == 3
    node.shell(example("docs/install.md", "delete-volumes"))
    assert node.items(*of_etcd) == []
