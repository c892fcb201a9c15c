"""Drains, a dead node, an outage of etcd, a restore and a night on three real workers, with the production values.

Each test starts by repairing what an earlier one has left, so that one failure doesn't cause others.
"""

import os
import threading
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from dataclasses import dataclass, field
from pathlib import Path
from uuid import uuid4

import pytest

from apis.meta.encoding import codec
from apis.meta.types.quantity import nanos_of
from apis.meta.types.times import parse_rfc3339
from hack.release_files import copy_operator_files
from tests.helpers.clients.api import Object
from tests.helpers.documented import example
from tests.helpers.facts import mentions
from tests.node.doctor import first_error, follow, until_first_error
from tests.node.installation import OURS, Team, pod_spec, wait_until_whole
from tests.node.node import BUSYBOX, TIMEOUT, Node, until
from tests.node.outages import ETCD, MEMBERS, gaps_since, now, stop_etcd
from tests.node.workers import WORKERS, add_workers, boot, kill, nodes_of, pod_history, remove_workers

pytestmark = [pytest.mark.node, pytest.mark.exhaustive, pytest.mark.timeout(1800)]

COMPONENTS = ("quotaapi-etcd", "quotaapi", "quotaapi-meter")
SERVICES = {"web": 2, "guarded": 3, "database": 1, "agent": len(WORKERS)}
"""The number of pods of each service."""
LIMIT = 5
"""The limit on pods in the namespace that fails closed."""
GAP_SECONDS = 90
"""Usage that is wrong for longer than this counts as a gap in the bill."""
GUIDE = "docs/tasks/switch-off.md"
NIGHT_SECONDS = 14 * 60
NIGHTLY_JOBS = ("quotaapi-register", "quotaapi-backup")
BILLED_SECONDS = 11 * 60
"""The longest time for which the pods of a silent cluster may be billed."""


def repair(node: Node) -> None:
    for worker in WORKERS:
        boot(node, worker)
    node.kubectl("scale", OURS, ETCD, "--replicas=3")
    wait_until_whole(node)


@pytest.fixture(scope="module")
def cluster(bare_node: Node) -> Iterator[Node]:
    """The first node, with workers. A node that is kept between runs keeps them too."""
    add_workers(bare_node)
    yield bare_node
    if not os.environ.get("NODE_DIR"):
        repair(bare_node)
        remove_workers(bare_node)


@pytest.fixture
def node(cluster: Node) -> Node:
    repair(cluster)
    return cluster


@pytest.fixture
def failing_open(node: Node) -> Iterator[Team]:
    team = Team(node, f"team-{uuid4().hex[:8]}")
    team.create()
    node.kubectl("label", "namespace", team.name, "quota.garden.sapcloud.io/failure-policy=Ignore")
    team.limit({"pods": "1k"})
    yield team
    node.kubectl("delete", "namespace", team.name, "--wait=false")


def report(text: str) -> None:
    print(text)  # noqa: T201 -- the figures for docs/reference/performance.md


def service(team: Team, kind: str, name: str) -> Object:
    labels = {"app": name}
    spec: Object = {
        "selector": {"matchLabels": labels},
        "template": {"metadata": {"labels": labels}, "spec": pod_spec()},
    }
    if kind != "DaemonSet":
        spec["replicas"] = SERVICES.get(name, 1)
    return team.manifest("apps/v1", kind, name, spec)


def running_services(team: Team) -> dict[str, int]:
    pods = team.node.items("pods", team.namespace, "--field-selector=status.phase=Running")
    names = [pod["metadata"]["labels"].get("app") for pod in pods if "deletionTimestamp" not in pod["metadata"]]
    return {name: names.count(name) for name in names}


def start_services_and_spend_the_budget(team: Team) -> None:
    guard = {"maxUnavailable": 1, "selector": {"matchLabels": {"app": "guarded"}}}
    team.node.apply(
        service(team, "Deployment", "web"),
        service(team, "Deployment", "guarded"),
        service(team, "StatefulSet", "database"),
        service(team, "DaemonSet", "agent"),
        team.manifest("policy/v1", "PodDisruptionBudget", "guarded", guard),
    )
    until(lambda: running_services(team), SERVICES)
    budget = {"metrics": {"pods": "10m"}, "period": "Once"}
    patch = codec.encode({"spec": {"budget": budget}}).decode()
    team.node.kubectl("patch", team.namespace, "squota", team.name, "--type=merge", f"--patch={patch}")
    bare_pod = ("kubectl", "run", team.namespace, "bare", f"--image={BUSYBOX}", "--dry-run=server")
    until(lambda: team.spent("pods") > nanos_of("10m") and team.node.attempt(*bare_pod).returncode != 0)


def refused_by_the_budget(team: Team, prefix: str) -> set[str]:
    """Returns the kinds of the refused controllers whose names start with `prefix`."""
    events = team.node.items("events", team.namespace, "--field-selector=reason=FailedCreate")
    refused = [event["involvedObject"] for event in events if "budget" in event["message"]]
    return {controller["kind"] for controller in refused if controller["name"].startswith(prefix)}


def upgrade(team: Team, worker: str) -> None:
    """Drains and uncordons a worker, while the team tries to start new work."""
    node = team.node
    name = f"new-{worker}"
    job = team.manifest("batch/v1", "Job", name, {"template": {"spec": pod_spec(restartPolicy="Never")}})
    node.apply(job, service(team, "Deployment", name))
    began = now()
    node.kubectl("drain", worker, "--ignore-daemonsets", "--delete-emptydir-data", TIMEOUT)
    report(f"{worker} was drained in {now() - began:.0f} s")
    # A drain spares the DaemonSet's pod, but replacing the node wouldn't.
    node.kubectl("delete", "pods", team.namespace, f"--field-selector=spec.nodeName={worker}", TIMEOUT)
    until(lambda: refused_by_the_budget(team, name), {"Job", "ReplicaSet"})
    node.kubectl("uncordon", worker)


def test_services_survive_the_drain_of_every_node_under_a_spent_budget(node: Node, team: Team) -> None:
    # With one pod to spare, it is the budget that has to stop new work.
    limit = sum(SERVICES.values()) + 1
    team.limit({"pods": str(limit)})
    start_services_and_spend_the_budget(team)

    with pod_history(team) as history:
        for worker in WORKERS:
            upgrade(team, worker)
        until(lambda: running_services(team), SERVICES)
    wait_until_whole(node)

    report(f"{len(history.names)} pods existed, at most {history.peak} at once under a limit of {limit}")
    assert {name.partition("-")[0] for name in history.names} == SERVICES.keys()
    assert history.peak <= limit
    assert [len(nodes_of(node, component)) for component in COMPONENTS] == [3, 2, 2]
    until(team.used, {"pods": str(limit - 1)})


@dataclass
class Traffic:
    """Creates a pod every two seconds, and deletes the oldest one after each attempt to have more than `LIMIT`."""

    team: Team
    pods: list[str] = field(default_factory=list)
    errors: list[str] = field(default_factory=list)
    seconds: list[float] = field(default_factory=list)
    """How long each create took."""

    def run(self, stop: threading.Event) -> None:
        while not stop.wait(2):
            name = f"pod-{len(self.seconds)}"
            is_full = len(self.pods) >= LIMIT
            began = now()
            done = self.team.create_pod(name, pod_spec(schedulerName="none"))
            self.seconds.append(now() - began)
            if done.returncode:
                self.errors.append(done.stderr)
            else:
                self.pods.append(name)
            if is_full:
                self.team.node.kubectl("delete", self.team.namespace, "pod", self.pods.pop(0))

    def is_counted_exactly(self) -> bool:
        return self.team.charged_objects() == set(self.pods) and self.team.used() == {"pods": str(len(self.pods))}

    def __str__(self) -> str:
        failed = sum("exceeded quota" not in error for error in self.errors)
        slow = sum(seconds > 3 for seconds in self.seconds)
        refused = len(self.errors) - failed
        return f"{len(self.seconds)} creates, {refused} over the limit, {failed} failed, {slow} slower than 3 s"


@contextmanager
def flowing(*traffic: Traffic) -> Iterator[None]:
    stop = threading.Event()
    with ThreadPoolExecutor() as threads:
        futures = [threads.submit(flow.run, stop) for flow in traffic]
        try:
            yield
        finally:
            stop.set()
    for future in futures:
        future.result()


@contextmanager
def neighbours(failing_open: Team, failing_closed: Team) -> Iterator[tuple[Traffic, Traffic]]:
    """Checks that the first namespace loses no create in the block, and that the second keeps to its limit."""
    failing_closed.limit({"pods": str(LIMIT)})
    lenient = Traffic(failing_open)
    strict = Traffic(failing_closed)
    with pod_history(failing_closed) as history:
        with flowing(lenient, strict):
            until(lambda: bool(strict.errors))
        assert "exceeded quota" in strict.errors[0], "creates fail without any fault; is the machine too busy?"
        yield lenient, strict
    report(f"failing open: {lenient}\nfailing closed: {strict}, at most {history.peak} pods")
    assert lenient.errors == []
    assert history.peak == LIMIT
    until(lambda: lenient.is_counted_exactly() and strict.is_counted_exactly())


def test_a_worker_vanishes_with_a_member_a_server_and_a_meter(node: Node, failing_open: Team, team: Team) -> None:
    victim = min(set.intersection(*(nodes_of(node, component) for component in COMPONENTS)))

    with neighbours(failing_open, team) as traffic:
        with flowing(*traffic):
            kill(node, victim)
            died = now()
            node.kubectl("wait", "node", victim, "--for=condition=Ready=Unknown", TIMEOUT)
        report(f"{victim} counted as lost, and the creates stopped, after {now() - died:.0f} s")
        until(lambda: all(flow.is_counted_exactly() for flow in traffic))
        exact_after = now() - died
        finding = first_error(node)
        report(f"usage was exact after {exact_after:.0f} s\n{finding}")
        assert victim in finding.partition("\n")[0]
        assert "out-of-service" in finding
        with flowing(*traffic):
            follow(node, finding)
            node.kubectl("rollout", "status", OURS, "deployments", TIMEOUT)
            repair(node)

    assert exact_after <= GAP_SECONDS


def test_etcd_is_stopped_for_three_minutes(node: Node, failing_open: Team, team: Team) -> None:
    with neighbours(failing_open, team) as traffic, flowing(*traffic):
        stop_etcd(node)
        stopped = now()
        until(lambda: now() > stopped + 180)
        repair(node)


def test_a_restore_names_the_member_without_a_node_and_the_way_back(node: Node, team: Team, tmp_path: Path) -> None:
    guide = "docs/tasks/backup.md"
    restore = example(guide, "restore-chart").split()
    copy_operator_files(tmp_path)
    team.limit({"pods": "1"})
    node.shell(example(guide, "backup-now"))
    team.limit({"services": "1"})
    worker = node.get(OURS, "pod/quotaapi-etcd-1")["spec"]["nodeName"]

    node.kubectl("cordon", worker)
    assert mentions(node.attempt(*restore, cwd=tmp_path).stderr, "quotaapi-etcd-1", f"kubectl uncordon {worker}")
    assert team.used() == {"services": "0"}

    # The script doesn't foresee the effect of a taint, so this time it stops etcd.
    node.kubectl("uncordon", worker)
    node.kubectl("taint", "node", worker, "reserved:NoSchedule")
    failure = node.attempt(*restore, cwd=tmp_path).stderr
    (member,) = node.items("pods", OURS, MEMBERS, "--field-selector=spec.nodeName=")
    resume = "sh restore-etcd --resume quotaapi"
    assert mentions(failure, member["metadata"]["name"], resume)
    until_first_error(node, member["metadata"]["name"], resume)
    node.shell(resume, cwd=tmp_path)
    until(team.used, {"services": "0"})

    boot(node, worker)
    for step in ("emergency-on", "list-backups", "restore-chart", "emergency-off", "check-restore"):
        report(node.shell(example(guide, step), cwd=tmp_path))
    assert team.used() == {"pods": "0"}


@contextmanager
def switched_off(node: Node) -> Iterator[None]:
    """Follows the guide, but only drains quotaapi's own pods, so that the meter can't see the teams' pods end."""
    ours = f"--pod-selector=app.kubernetes.io/name in ({','.join(COMPONENTS)})"
    try:
        node.shell(example(GUIDE, "switch-off"))
        node.kubectl("drain", *WORKERS, ours, "--delete-emptydir-data", TIMEOUT)
        for worker in WORKERS:
            kill(node, worker)
        node.kubectl("delete", "nodes", *WORKERS)
        yield
    finally:
        for worker in WORKERS:
            boot(node, worker)
        report(node.shell(example(GUIDE, "switch-on")))


def reschedule(node: Node, cron_job: str, schedule: str) -> None:
    patch = codec.encode({"spec": {"schedule": schedule}}).decode()
    node.kubectl("patch", OURS, "cronjob", cron_job, f"--patch={patch}")


@pytest.fixture
def restored_schedules(node: Node) -> Iterator[None]:
    schedules = {name: node.get(OURS, "cronjob", name)["spec"]["schedule"] for name in NIGHTLY_JOBS}
    yield
    for name, schedule in schedules.items():
        reschedule(node, name, schedule)


def spend_the_night(node: Node) -> None:
    """Lets the renewal and the backup fall due twice early in the night, and then not for an hour."""
    second_run = int(now() // 60) + 2  # In minutes since 1970, as in the names of Jobs.
    minutes = ",".join(str(time.localtime(run * 60).tm_min) for run in (second_run - 1, second_run))
    for name in NIGHTLY_JOBS:
        reschedule(node, name, f"{minutes} * * * *")
    time.sleep(NIGHT_SECONDS)
    for name in NIGHTLY_JOBS:
        waiting = node.get(OURS, "cronjob", name)["status"]["active"]
        assert [job["name"] for job in waiting] == [f"{name}-{second_run}"], "the first run must not block the second"


def succeeded_since(node: Node, since: float) -> set[str]:
    """Returns the CronJobs that have succeeded after a Unix time."""
    return {
        cron_job["metadata"]["name"]
        for cron_job in node.items("cronjobs", OURS)
        if (latest := cron_job["status"].get("lastSuccessfulTime")) and parse_rfc3339(latest).timestamp() > since
    }


@pytest.mark.usefixtures("restored_schedules")
@pytest.mark.timeout(2700)
def test_all_workers_are_switched_off_for_a_night(node: Node, team: Team) -> None:
    team.limit({"pods": "3"})
    team.create_workload("Deployment", 3)
    volume = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Ti"}}}
    node.apply(team.manifest("v1", "PersistentVolumeClaim", "data", volume))
    until(lambda: node.kubectl("get", team.namespace, "quotaclaims").count("Running"), 4)

    def billed_seconds(metric: str, amount: str) -> float:
        return team.spent(metric) / nanos_of(amount) * 3600

    evening = now()
    before = billed_seconds("pods", "3")
    with switched_off(node):
        spend_the_night(node)
    (replica_set,) = node.items("replicasets", team.namespace)  # A restart would have added another one.
    assert replica_set["status"]["replicas"] == 3
    until(lambda: running_services(team), {"work": 3})
    until(lambda: succeeded_since(node, evening + NIGHT_SECONDS), {*NIGHTLY_JOBS, "quotaapi-verify"})
    assert first_error(node) == ""
    until(lambda: bool(gaps_since(team, evening)))

    silence = max(end - start for start, end in gaps_since(team, evening))
    volume_lifetime = now() - evening
    assert billed_seconds("requests.storage", "1Ti") >= volume_lifetime
    billed = billed_seconds("pods", "3") - before
    awake = now() - evening - silence
    report(f"the pods were billed for {billed:.0f} s, with {silence:.0f} s of silence and {awake:.0f} s of heartbeats")
    assert silence >= NIGHT_SECONDS
    assert 9 * 60 <= billed <= awake + BILLED_SECONDS

    until(team.used, {"pods": "3"})
    _, *rows = node.shell(example(GUIDE, "running-since").replace("vision", team.name)).splitlines()
    assert [parse_rfc3339(row.split()[1]).timestamp() > evening + NIGHT_SECONDS for row in rows] == [True] * 3
    assert {budget["spec"]["maxUnavailable"] for budget in node.items("pdb", OURS)} == {1}
