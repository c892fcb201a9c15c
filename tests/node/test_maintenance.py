"""Upgrades, restarts, drains and lost volumes, while teams go on working. The commands are those of the guides."""

import threading
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager

import pytest
import yaml

from apis.meta.encoding import codec
from tests.helpers.documented import example
from tests.node.installation import BACKGROUND, OURS, Team, change_values, our_pods, pod_spec, wait_until_whole
from tests.node.node import TIMEOUT, Node, decode, until
from tests.node.outages import gaps_since, now

pytestmark = [pytest.mark.node, pytest.mark.timeout(1800)]

ETCD_MEMBERS = [f"quotaapi-etcd-{number}" for number in range(3)]
PAUSE_SECONDS = 0.3
"""Between two creates, so that the loop leaves CPU to the pods that start."""


@contextmanager
def nothing_is_refused(team: Team) -> Iterator[None]:
    """Creates pods that fit, one after the other, while the block runs. All must be admitted and charged."""
    team.limit({"pods": "10k"})
    # They stay pending, because the node could not run so many.
    spec = pod_spec(schedulerName="none")
    began = now()
    stop = threading.Event()
    errors: list[str] = []

    def create_pods() -> int:
        count = 0
        while not stop.wait(PAUSE_SECONDS):
            count += 1
            if (done := team.create_pod(f"pod-{count}", spec)).returncode:
                errors.append(done.stderr)
        return count

    with ThreadPoolExecutor(1) as threads:
        creating = threads.submit(create_pods)
        try:
            yield
        finally:
            stop.set()
    assert not errors, f"{len(errors)} of {creating.result()} creates failed:\n{''.join(errors)}"
    assert creating.result() > 0
    until(team.used, {"pods": str(creating.result())})
    assert gaps_since(team, began) == []


@contextmanager
def no_process_fails(node: Node) -> Iterator[None]:
    """Watches the installation's containers. None may be restarted, or end with an error."""
    status = ".status.containerStatuses[0]"
    columns = f"pod:.metadata.name,restarts:{status}.restartCount,exit:{status}.state.terminated.exitCode"
    with node.watching("pods", OURS, "--no-headers", f"--output=custom-columns={columns}") as rows:
        yield
    earlier: dict[str, str] = {}
    failed = [
        (pod, restarts, code)
        for pod, restarts, code in rows
        if restarts not in {"<none>", "0", earlier.setdefault(pod, restarts)} or code not in {"<none>", "0"}
    ]
    assert failed == []


def test_an_upgrade_refuses_nothing_and_no_process_fails(node: Node, team: Team) -> None:
    values = example("docs/tasks/upgrade.md", "new-tag")
    tag = yaml.safe_load(values)["image"]["tag"]
    image = node.get(OURS, "deployment/quotaapi")["spec"]["template"]["spec"]["containers"][0]["image"]
    names = (f"docker.io/library/{image}", f"docker.io/library/quotaapi:{tag}")
    node.run("ctr", "--namespace=k8s.io", "images", "tag", "--force", *names)
    pods = our_pods(node)
    before = set(pods.values())
    members = {pods[member] for member in ETCD_MEMBERS}

    with no_process_fails(node), nothing_is_refused(team):
        change_values(node, values)
        until(lambda: before & set(our_pods(node).values()), members)
        wait_until_whole(node)


@pytest.mark.exhaustive
def test_restarting_each_member_of_etcd_refuses_nothing_and_no_process_fails(node: Node, team: Team) -> None:
    with no_process_fails(node), nothing_is_refused(team):
        for member in ETCD_MEMBERS:
            node.kubectl("delete", OURS, "pod", member, TIMEOUT)
            node.kubectl("wait", OURS, "pod", member, "--for=create", TIMEOUT)
            node.kubectl("wait", OURS, "pod", member, "--for=condition=Ready", TIMEOUT)


def test_a_member_of_etcd_that_has_lost_its_volume_is_replaced(node: Node, team: Team) -> None:
    def member_ids() -> set[int]:
        command = ("etcdctl", "member", "list", "--write-out=json")
        listed = decode(node.kubectl("exec", OURS, ETCD_MEMBERS[0], "--", *command))
        return {member["ID"] for member in listed["members"]}

    before = member_ids()

    with nothing_is_refused(team):
        node.shell(example("docs/tasks/etcd.md", "replace-member"))

    after = member_ids()
    assert (len(after), len(after - before)) == (3, 1)
    status = node.shell(example("docs/tasks/etcd.md", "chart-status"))
    assert all(member in status for member in ETCD_MEMBERS)


@pytest.fixture
def failing_open(node: Node) -> Iterator[None]:
    """Sets `failurePolicy: Ignore` on the Meter for pods."""

    def in_force() -> str:
        webhooks = node.get("validatingwebhookconfiguration/quotaapi-meter")["webhooks"]
        return str(next(w["failurePolicy"] for w in webhooks if w["name"].startswith("pods.")))

    def choose(policy: str) -> None:
        patch = codec.encode({"spec": {"failurePolicy": policy}}).decode()
        node.kubectl("patch", "meter/pods", "--type=merge", f"--patch={patch}")
        until(in_force, policy)

    choose("Ignore")
    yield
    node.kubectl("uncordon", "node")
    wait_until_whole(node)
    choose("Fail")


@pytest.mark.usefixtures("failing_open")
def test_after_a_drain_under_ignore_a_deployment_is_whole_and_charged(node: Node, team: Team) -> None:
    team.limit({"pods": "4"})
    team.create_workload("Deployment", pods=4)
    until(team.phases, ["Running"] * 4)
    # The budgets for disruption would wait for another node.
    drain = ("drain", "node", "--disable-eviction", "--force", "--delete-emptydir-data", TIMEOUT)

    # The worst order: the team's pods are replaced while meter and server are away.
    node.kubectl(*drain, f"--pod-selector=app!=work,!{BACKGROUND}")
    node.kubectl(*drain, f"--pod-selector=!{BACKGROUND}")
    until(team.phases, ["Pending"] * 4)
    node.kubectl("uncordon", "node")

    # Without a refusal the ReplicaSet has no back-off, so the pods only wait for the node.
    assert team.refusals() == []
    until(team.phases, ["Running"] * 4)
    wait_until_whole(node)
    pods = {pod["metadata"]["name"] for pod in node.items("pods", team.namespace)}
    until(team.charged_objects, pods)
    assert team.used() == {"pods": "4"}
    assert "exceeded quota" in team.create_pod("fifth", pod_spec()).stderr
