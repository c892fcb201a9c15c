"""Three workers beside the first node, with the chart's production values. worker.sh explains how they run."""

from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from pathlib import Path

import yaml

from tests.helpers.documented import example
from tests.node.installation import NAMESPACE, OURS, Team, install_command, uninstall, wait_until_whole
from tests.node.node import TIMEOUT, Node

WORKERS = ("w1", "w2", "w3")

_SCRIPT = str(Path(__file__).with_name("worker.sh"))
_CONTROL_PLANE = "node-role.kubernetes.io/control-plane:NoSchedule"


def boot(node: Node, worker: str) -> None:
    """Makes a worker available for pods, whatever a test has done to it."""
    if not _is_running(node, worker):
        node.run(_SCRIPT, "up", worker.removeprefix("w"))
    node.kubectl("patch", "node", worker, '--patch={"spec": {"unschedulable": false, "taints": []}}')


def kill(node: Node, worker: str) -> None:
    """Makes a worker vanish without closing any of its connections."""
    if _is_running(node, worker):
        node.run(_SCRIPT, "kill", worker.removeprefix("w"))


def _is_running(node: Node, worker: str) -> bool:
    return (node.folder / "lib/workers" / worker / "pid").exists()


def add_workers(node: Node) -> None:
    """Replaces the first node's installation by one on the workers, unless they exist already."""
    if node.attempt("kubectl", "get", "nodes", *WORKERS).returncode == 0:
        return
    uninstall(node)
    node.kubectl("taint", "nodes", "node", _CONTROL_PLANE, "--overwrite")
    for worker in WORKERS:
        boot(node, worker)
    _install_for_production(node)


def remove_workers(node: Node) -> None:
    """Leaves only the first node, without an installation."""
    uninstall(node)
    node.kubectl("delete", OURS, "pvc", "--all", TIMEOUT)
    for worker in WORKERS:
        kill(node, worker)
    node.kubectl("delete", "nodes", *WORKERS)
    node.kubectl("taint", "nodes", "node", f"{_CONTROL_PLANE}-")


def _install_for_production(node: Node) -> None:
    """Follows the guide, but with the action Deny and verification, and without monitoring or an Ingress."""
    values = yaml.safe_load(example("docs/tasks/chart.md", "production"))
    del values["image"], values["monitoring"], values["ui"]["ingress"]
    values["meter"]["action"] = "Deny"
    values["verify"] = True
    values["clients"] = [{"ipBlock": {"cidr": "10.250.0.1/32"}}]
    node.run(*install_command(), TIMEOUT, stdin=yaml.safe_dump(values))
    volume = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "20Gi"}}}
    node.apply(Team(node, NAMESPACE).manifest("v1", "PersistentVolumeClaim", values["backup"]["claim"], volume))
    wait_until_whole(node)
    node.shell(example("docs/tasks/backup.md", "backup-now"))


def nodes_of(node: Node, component: str) -> set[str]:
    """Returns the nodes of a component's pods. The component is a name such as `quotaapi-etcd`."""
    selector = f"--selector=app.kubernetes.io/name={component}"
    return set(node.kubectl("get", "pods", OURS, selector, "--output=jsonpath={.items[*].spec.nodeName}").split())


@dataclass
class PodHistory:
    names: set[str] = field(default_factory=set)
    """All pods that existed at some time."""
    peak: int = 0
    """The largest number of unfinished pods at any revision."""


@contextmanager
def pod_history(team: Team) -> Iterator[PodHistory]:
    """Watches the team's pods while the block runs, and fills in the result afterwards."""
    history = PodHistory()
    row = r'--output=jsonpath={.type} {.object.metadata.name} {.object.status.phase}{"\n"}'
    with team.node.watching("pods", team.namespace, "--output-watch-events", row) as rows:
        yield history
    unfinished: set[str] = set()
    for event, name, phase in rows:
        if event == "DELETED" or phase in {"Succeeded", "Failed"}:
            unfinished.discard(name)
        else:
            unfinished.add(name)
        history.names.add(name)
        history.peak = max(history.peak, len(unfinished))
