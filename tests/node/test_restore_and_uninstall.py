"""Backup, restore, the emergency switch, uninstallation and import, with the commands of the guides."""

import threading
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from pathlib import Path

import pytest

from apis.meta.encoding import codec
from hack.release_files import copy_operator_files
from tests.helpers.clients.api import Object
from tests.helpers.documented import example
from tests.helpers.server.process import GROUP_PATH
from tests.node.doctor import diagnosis, follow, until_first_error
from tests.node.installation import (
    OURS,
    Team,
    change_values,
    pod_spec,
    prepare_clone,
    wait_until_removed,
    wait_until_whole,
)
from tests.node.node import TIMEOUT, Node, decode, until
from tests.node.outages import assert_gap, lose_all_data, now, prolong, stop_etcd

pytestmark = [pytest.mark.node, pytest.mark.timeout(1800)]

MEMORY = "requests.memory"
PAUSE_SECONDS = 0.5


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


def test_after_losing_all_volumes_nothing_is_admitted_and_a_backup_is_restored(
    node: Node, team: Team, tmp_path: Path
) -> None:
    copy_operator_files(tmp_path)
    team.limit({"pods": "2"})
    assert team.create_pod("before", pod_spec()).returncode == 0
    node.shell(example("docs/tasks/backup.md", "backup-volume"))
    change_values(node, example("docs/tasks/backup.md", "schedule-backups"))
    node.shell(example("docs/tasks/backup.md", "backup-now"))
    saved = now()
    team.limit({"pods": "2", "requests.cpu": "100"})
    assert team.create_pod("after", pod_spec()).returncode == 0

    # Until the meters notice the restore, the quota appears to allow one more pod.
    with nothing_is_admitted(team):
        lose_all_data(node)
        until_first_error(node, "data is missing", "Restoring the chart's etcd")
        for command in ("verify", "backup /dev/shm --keep=1"):
            in_server = ("exec", OURS, "deploy/quotaapi", "--", "sh", "-c")
            done = node.attempt("kubectl", *in_server, f"quotaapi {command} $ETCD_OPTIONS")
            assert done.returncode != 0
            assert f"quotaapi {command.split()[0]}:" in done.stderr
        assert " this " in node.shell(example("docs/tasks/backup.md", "list-backups"), cwd=tmp_path)
        prolong(saved)
        node.shell(example("docs/tasks/backup.md", "restore-chart"), cwd=tmp_path)
        restored = now()
        # A Job that the CronJob owns would be deleted as soon as a scheduled one succeeds.
        template = node.get(OURS, "cronjob/quotaapi-verify")["spec"]["jobTemplate"]
        metadata = {"name": "verify", "namespace": "quotaapi"}
        node.apply({"apiVersion": "batch/v1", "kind": "Job", "metadata": metadata, "spec": template["spec"]})
        until(team.charged_objects, {"before", "after"})

    wait_until_whole(node)
    assert_gap(team, saved, restored, restores=1)
    assert node.get(team.namespace, "squota", team.name)["spec"]["metrics"] == {"pods": "2"}
    until(lambda: "used: pods=2, limited: pods=2" in team.create_pod("third", pod_spec()).stderr)
    assert len(team.phases()) == 2
    node.kubectl("wait", OURS, "job/verify", "--for=condition=Complete", TIMEOUT)


def test_the_emergency_switch_admits_pods_while_etcd_is_down(node: Node, team: Team) -> None:
    team.limit({"pods": "1"})
    assert team.create_pod("before", pod_spec()).returncode == 0

    stop_etcd(node)
    try:
        assert "unable to check quotas" in team.create_pod("refused", pod_spec()).stderr

        began = time.monotonic()
        node.shell(example("docs/tasks/troubleshooting.md", "emergency-on"))
        until(lambda: team.create_pod("during", pod_spec()).returncode, 0)
        print(f"a pod was admitted after {time.monotonic() - began:.1f} s")  # noqa: T201
        assert "kubectl annotate" not in diagnosis(node)
    finally:
        follow(node, until_first_error(node, "etcd is down"))
    try:
        until(team.used, {"pods": "2"})
        assert "webhooks" not in node.get("validatingwebhookconfiguration", "quotaapi-meter")
    finally:
        node.shell(example("docs/tasks/troubleshooting.md", "emergency-off"))

    def dry_run() -> str:
        run = ("kubectl", "run", "after", team.namespace, "--image=none", "--dry-run=server")
        return node.attempt(*run).stderr

    until(lambda: "used: pods=2, limited: pods=1" in dry_run())
    assert team.charged_objects() == {"before", "during"}


def spend_and_get_a_grant(team: Team) -> None:
    """Leaves the pod `first` running. Another pod has spent memory and is gone, so that amount no longer changes."""
    node = team.node
    team.limit({"pods": "2"})
    patch = codec.encode({"spec": {"budget": {"metrics": {MEMORY: "1Ti"}, "period": "Once"}}})
    node.kubectl("patch", team.namespace, "squota", team.name, "--type=merge", "-p", patch.decode())
    team.grant({MEMORY: "1Gi"})
    spender = pod_spec()
    spender["containers"][0]["resources"] = {"requests": {"memory": "64Mi"}}
    assert team.create_pod("first", pod_spec()).returncode == 0
    assert team.create_pod("spender", spender).returncode == 0
    until(lambda: team.spent(MEMORY) > 0)
    node.kubectl("delete", team.namespace, "pod/spender", TIMEOUT)
    until(team.charged_objects, {"first"})


def accounts(team: Team) -> Object:
    """Returns what has to survive an export and an import."""
    path = f"{GROUP_PATH}/namespaces/{team.name}/quotas/{team.name}"
    quota = decode(team.node.kubectl("get", "--raw", path))
    budget = quota["status"]["budget"]["metrics"][MEMORY]
    return {
        "quota": (quota["metadata"]["uid"], quota["spec"]),
        "budget": (budget["hard"], budget["spent"]),
        "request": team.node.get(team.namespace, "quotarequest/more")["status"],
        "bill": team.spent(MEMORY),
    }


def uninstall_and_check_the_cluster(node: Node, clone: Path) -> None:
    node.shell(example("docs/tasks/install.md", "uninstall"), cwd=clone)

    wait_until_removed(node)
    node.kubectl("create", "namespace", "short-lived")
    node.kubectl("delete", "namespace", "short-lived", TIMEOUT)

    of_etcd = ("pvc", OURS, "--selector=app.kubernetes.io/name=quotaapi-etcd")
    assert len(node.items(*of_etcd)) == 3
    node.shell(example("docs/tasks/install.md", "delete-volumes"))
    assert node.items(*of_etcd) == []


def test_uninstalling_leaves_a_cluster_that_works_and_an_import_brings_everything_back(
    installed: Node, tmp_path: Path
) -> None:
    """It comes last, so that no other test has to wait until the new installation's Meters are Ready.

    Nor does it wait until they are Ready again after the emergency switch, which takes 45 seconds.
    """
    node = installed
    prepare_clone(node, tmp_path)
    team = Team(node, "last-team")
    team.create()
    spend_and_get_a_grant(team)
    before = accounts(team)
    node.shell(example("docs/tasks/backup.md", "export-chart"), cwd=tmp_path)

    uninstall_and_check_the_cluster(node, tmp_path)
    assert team.create_pod("second", pod_spec()).returncode == 0
    node.shell(example("docs/tasks/backup.md", "import-chart"), cwd=tmp_path)

    until(team.charged_objects, {"first", "second"})
    assert accounts(team) == before
    until(team.phases, ["Running"] * 2)
    dry_run = ("kubectl", "run", "third", team.namespace, "--image=none", "--dry-run=server")
    until(lambda: "used: pods=2, limited: pods=2" in node.attempt(*dry_run).stderr)
