"""`quotaapi doctor` names the cause of each failure first, and its advice alone repairs the installation.

CI leaves these tests out. It covers lost data and a short outage of etcd in `test_restore_and_uninstall.py`.
"""

from pathlib import Path

import pytest

from apis.meta.encoding import codec
from tests.helpers.documented import example
from tests.node.doctor import diagnosis, first_error, follow, until_first_error
from tests.node.installation import OURS, Team, pod_spec, prepare_clone, wait_until_whole
from tests.node.node import TIMEOUT, Node, until
from tests.node.outages import assert_gap, gaps_since, lose_all_data, now, prolong, stop_etcd

pytestmark = [pytest.mark.node, pytest.mark.exhaustive, pytest.mark.timeout(1800)]

UPGRADE = ("helm", "upgrade", "quotaapi", "hack/helm-chart", OURS, "--reset-then-reuse-values")


def until_repaired(node: Node) -> None:
    until(lambda: first_error(node), "")


def test_dead_meters_are_found_despite_the_emergency_switch_and_leave_a_gap(node: Node, team: Team) -> None:
    team.limit({"pods": "1"})
    node.kubectl("scale", OURS, "deploy/quotaapi-meter", "--replicas=0")
    began = now()
    until_first_error(node, "meter is down")
    node.shell(example("docs/tasks/troubleshooting.md", "emergency-on"))
    until(lambda: team.create_pod("during", pod_spec()).returncode, 0)
    node.kubectl("wait", team.namespace, "squota", team.name, "--for=condition=Enforced=Unknown", TIMEOUT)
    assert "kubectl annotate" not in diagnosis(node)

    follow(node, until_first_error(node, "meter is down"))
    ended = now()
    follow(node, until_first_error(node, "emergency switch", "kubectl annotate"))

    until_repaired(node)
    assert_gap(team, began, ended)
    assert "exceeded quota" in team.create_pod("after", pod_spec()).stderr


def test_a_stopped_etcd_leaves_a_gap(node: Node, team: Team) -> None:
    began = now()
    stop_etcd(node)
    prolong(now())

    follow(node, until_first_error(node, "etcd is down"))
    node.kubectl("rollout", "status", OURS, "statefulsets", TIMEOUT)
    ended = now()

    until_repaired(node)
    assert_gap(team, began, ended)


def test_a_member_whose_data_is_damaged_is_replaced_without_a_gap(node: Node, team: Team) -> None:
    began = now()
    damage = "cd /etcd/data/member/snap && rm db && yes | head -c 100000 >db && kill 1"
    node.attempt("kubectl", "exec", OURS, "quotaapi-etcd-2", "--", "sh", "-c", damage)

    follow(node, until_first_error(node, "lost a member", "quotaapi-etcd-2", "crashed"))

    until_repaired(node)
    assert gaps_since(team, began) == []


def test_a_missing_backup_volume_and_a_failed_job(node: Node) -> None:
    def backups() -> list[str]:
        pods = node.items("pods", OURS, "--selector=app.kubernetes.io/name=quotaapi-backup")
        return sorted({pod["status"]["phase"] for pod in pods})

    node.run(*UPGRADE, "--set=backup.claim=missing")
    follow(node, until_first_error(node, "PersistentVolumeClaim missing"))
    until(backups, ["Succeeded"])
    until_repaired(node)

    spec = node.get(OURS, "cronjob/quotaapi-backup")["spec"]["jobTemplate"]["spec"]
    spec["template"]["spec"]["containers"][0]["args"].append("--etcd-prefix=/empty")
    node.apply(Team(node, "quotaapi").manifest("batch/v1", "Job", "doomed", spec | {"backoffLimit": 0}))
    follow(node, until_first_error(node, "doomed", "nothing was saved"))
    until(backups, ["Succeeded"])
    until_repaired(node)
    node.run(*UPGRADE, "--set=backup.claim=")


def test_a_price_without_effect(node: Node) -> None:
    def set_prices(prices: object) -> None:
        patch = codec.encode({"spec": {"prices": prices}}).decode()
        node.kubectl("patch", "meter/pods", "--type=merge", f"--patch={patch}")

    before = node.get("meter/pods")["spec"].get("prices")
    set_prices([{"metric": "nvidia.com/gpu", "perHour": "2"}])
    until_first_error(node, "no effect", "requests.nvidia.com/gpu")

    set_prices([{"metric": "requests.nvidia.com/gpu", "perHour": "2"}])
    until_repaired(node)
    set_prices(before)


def test_an_upgrade_to_another_prefix_leaves_the_old_servers_running(node: Node, team: Team) -> None:
    team.limit({"pods": "0"})
    node.run(*UPGRADE, "--set=etcd.prefix=/mistake")

    until_first_error(node, "data is missing", "helm rollback")
    assert "exceeded quota" in team.create_pod("refused", pod_spec()).stderr

    node.run("helm", "rollback", "quotaapi", OURS)
    until_repaired(node)
    # A verification that was scheduled meanwhile keeps retrying with the wrong prefix.
    node.kubectl("delete", OURS, "jobs", "--selector=app.kubernetes.io/name=quotaapi-verify")


def test_lost_data_is_imported_or_given_up(node: Node, team: Team, tmp_path: Path) -> None:
    prepare_clone(node, tmp_path)
    team.limit({"pods": "1"})
    assert team.create_pod("before", pod_spec()).returncode == 0
    node.shell(example("docs/tasks/backup.md", "export-chart"), cwd=tmp_path)
    lose_all_data(node)
    until_first_error(node, "data is missing")

    node.shell(example("docs/tasks/backup.md", "import-in-place"), cwd=tmp_path)
    until(lambda: "used: pods=1, limited: pods=1" in team.create_pod("second", pod_spec()).stderr)

    lose_all_data(node)
    accept = example("docs/tasks/backup.md", "accept-store").strip()
    until_first_error(node, "data is missing", accept, "helm upgrade")
    node.shell(accept)
    node.run(*UPGRADE)

    wait_until_whole(node)
    until_repaired(node)
    assert node.items("squota", "--all-namespaces") == []
    until(team.charged_objects, {"before"})
