"""Raising etcd's size limit and moving to another etcd, with the commands of docs/tasks/etcd.md.

These tests remove the installation, so this file must sort after those that run beside `test_eviction.py`.
"""

import shutil
from collections.abc import Iterator
from pathlib import Path
from uuid import uuid4

import pytest
import yaml

from hack.release_files import copy_operator_files
from tests.helpers.documented import example
from tests.helpers.etcd.process import BINARIES
from tests.helpers.kubernetes.helm import VALUES_FILE, add_values
from tests.helpers.network.pki import Authority
from tests.helpers.server.process import ROOT
from tests.node.doctor import first_error
from tests.node.installation import OURS, Team, our_pods, pod_spec, uninstall, wait_until_whole
from tests.node.node import TIMEOUT, Node, until
from tests.node.outages import ETCD, MEMBERS

pytestmark = [pytest.mark.node, pytest.mark.exhaustive, pytest.mark.timeout(1800)]

GUIDE = "docs/tasks/etcd.md"
SMALL_GIB = 16 << 20
"""The bytes that one unit of `etcd.quotaGiB` stands for here, so that filling etcd only takes seconds."""
NEW_ETCD = "new-etcd"


@pytest.fixture
def team(bare_node: Node, tmp_path: Path) -> Iterator[Team]:
    """A team with one pod, in a new installation with default values. Its chart and values are in `tmp_path`."""
    uninstall(bare_node)
    chart = shutil.copytree(ROOT / "hack/helm-chart", tmp_path / "hack/helm-chart")
    template = chart / "templates/etcd.yaml"
    template.write_text(template.read_text().replace(str(1 << 30), str(SMALL_GIB)))
    (tmp_path / VALUES_FILE).write_text(example("docs/tasks/install.md", "first-values"))
    bare_node.shell(example("docs/tasks/install.md", "install"), cwd=tmp_path)
    wait_until_whole(bare_node)

    team = Team(bare_node, f"team-{uuid4().hex[:8]}")
    team.create()
    team.limit({"pods": "3"})
    assert team.create_pod("first", pod_spec()).returncode == 0
    yield team

    uninstall(bare_node)
    bare_node.kubectl("delete", "namespace", team.name, NEW_ETCD, "--ignore-not-found", TIMEOUT)


def upgrade(node: Node, clone: Path, values: str) -> None:
    add_values(clone / VALUES_FILE, values)
    node.shell(example("docs/tasks/chart.md", "apply-values"), cwd=clone)


def fill_etcd(node: Node) -> None:
    """Stores values of 256 KiB outside quotaapi's prefix, until the servers can't free up any more space."""
    script = "while head -c 196608 /dev/urandom | base64 -w0 | etcdctl put /ballast/$(date +%s%N); do :; done"

    def servers_ask_for_a_higher_limit() -> bool:
        node.kubectl("exec", OURS, "quotaapi-etcd-0", "--", "timeout", "120", "sh", "-c", script)
        return "etcd.quotaGiB" in node.kubectl("logs", OURS, "--selector=app.kubernetes.io/name=quotaapi", "--tail=-1")

    until(servers_ask_for_a_higher_limit)


def size_limits(node: Node) -> list[int]:
    """Returns the size limit of each running member, in bytes."""
    members = node.kubectl("get", OURS, "pods", MEMBERS, "--output=name").split()
    return [int(node.kubectl("exec", OURS, pod, "--", "printenv", "ETCD_QUOTA_BACKEND_BYTES")) for pod in members]


def test_one_value_cures_a_full_etcd_and_larger_volumes_allow_more(team: Team, tmp_path: Path) -> None:
    node = team.node
    fill_etcd(node)
    assert team.create_pod("second", pod_spec()).returncode != 0

    upgrade(node, tmp_path, example(GUIDE, "raise-quota"))

    assert size_limits(node) == [4 * SMALL_GIB] * 3
    until(lambda: team.create_pod("second", pod_spec()).returncode, 0)

    pods = our_pods(node)
    node.shell(example(GUIDE, "expand-volumes"))
    node.shell(example(GUIDE, "orphan-members"))
    assert our_pods(node) == pods
    upgrade(node, tmp_path, example(GUIDE, "larger-volumes"))

    assert size_limits(node) == [8 * SMALL_GIB] * 3
    claims = [*node.items(OURS, "pvc", MEMBERS), *node.get(OURS, ETCD)["spec"]["volumeClaimTemplates"]]
    assert [claim["spec"]["resources"]["requests"]["storage"] for claim in claims] == ["32Gi"] * 4
    until(lambda: team.create_pod("third", pod_spec()).returncode, 0)
    assert "used: pods=3, limited: pods=3" in team.create_pod("fourth", pod_spec()).stderr


def restore_snapshot(node: Node, folder: Path) -> None:
    """Restores the folder's only snapshot with the image's etcdutl, because the one from PyPI doesn't start."""
    (snapshot,) = folder.glob("*.db")
    programs = Path(next(iter(BINARIES.values()))).parent
    command = example(GUIDE, "restore").replace("quotaapi.db", snapshot.name)
    node.shell(f"PATH={programs}:$PATH\n{command}", cwd=folder)


def start_new_etcd(node: Node, folder: Path) -> str:
    """Starts an etcd on the restored data in a folder, and returns the guide's Helm values with its address."""
    host = f"etcd.{NEW_ETCD}.svc"
    authority = Authority(folder, "ca")
    serving = authority.server("serving", [host])
    container = {
        "name": "etcd",
        "image": node.get(OURS, ETCD)["spec"]["template"]["spec"]["containers"][0]["image"],
        "command": [
            *("etcd", f"--data-dir={folder}/etcd-restored"),
            *("--listen-client-urls=https://0.0.0.0:2379", f"--advertise-client-urls=https://{host}:2379"),
            *(f"--trusted-ca-file={authority.path}", f"--cert-file={serving.cert}", f"--key-file={serving.key}"),
        ],
        "securityContext": {"runAsUser": 0},
        "volumeMounts": [{"name": "folder", "mountPath": str(folder)}],
    }
    metadata = {"namespace": NEW_ETCD, "name": "etcd", "labels": {"app": "etcd"}}
    spec = {"containers": [container], "volumes": [{"name": "folder", "hostPath": {"path": str(folder)}}]}
    node.kubectl("create", "namespace", NEW_ETCD)
    node.kubectl("wait", f"--namespace={NEW_ETCD}", "serviceaccount/default", "--for=create", TIMEOUT)
    node.apply({"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec})
    node.kubectl("expose", f"--namespace={NEW_ETCD}", "pod/etcd", "--port=2379")

    values = yaml.safe_load(example(GUIDE, "own-etcd"))
    values["etcd"]["servers"] = [f"https://{host}:2379"]
    client = authority.client("quotaapi")
    files = f"--from-file=ca.crt={authority.path},tls.crt={client.cert},tls.key={client.key}"
    node.kubectl("create", OURS, "secret", "generic", values["etcd"]["tlsSecret"], files)
    return yaml.safe_dump(values)


def test_moving_to_another_etcd_keeps_the_changes_since_the_last_backup(team: Team, tmp_path: Path) -> None:
    node = team.node
    copy_operator_files(tmp_path)
    node.kubectl("delete", OURS, "pvc/quotaapi-backup", "--ignore-not-found", TIMEOUT)
    node.shell(example("docs/tasks/backup.md", "backup-volume"))
    upgrade(node, tmp_path, example("docs/tasks/backup.md", "schedule-backups"))
    node.shell(example("docs/tasks/backup.md", "backup-now"))
    team.limit({"pods": "77"})

    node.shell(example(GUIDE, "stop-servers"), cwd=tmp_path)
    node.shell(example("docs/tasks/backup.md", "backup-now"))
    node.shell(example("docs/tasks/backup.md", "fetch-backup"), cwd=tmp_path)
    restore_snapshot(node, tmp_path)
    try:
        upgrade(node, tmp_path, start_new_etcd(node, tmp_path))
        node.shell(example(GUIDE, "check-move"), cwd=tmp_path)
        assert len(node.items(OURS, "pvc", MEMBERS)) == 3
        node.shell(example(GUIDE, "delete-old-data"))

        assert node.items(OURS, "pods,pvc", MEMBERS) == []
        assert node.get(team.namespace, "squota", team.name)["spec"]["metrics"] == {"pods": "77"}
        until(lambda: team.create_pod("second", pod_spec()).returncode, 0)
        until(team.used, {"pods": "2"})
        until(lambda: first_error(node), "")
        node.shell("quotaapi doctor --wake")

        # The guide's check would have noticed the limit of the earlier snapshot.
        team.limit({"pods": "3"})
        assert node.attempt("bash", "-ec", example(GUIDE, "check-move"), cwd=tmp_path).returncode == 1
    finally:
        leftovers = ("secret/quotaapi-etcd-client", "pvc/quotaapi-backup")
        node.kubectl("delete", OURS, *leftovers, "--ignore-not-found", "--wait=false")
