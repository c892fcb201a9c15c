"""A cluster of its own with half a year of history, for tests of the web UI.

The start page shows all namespaces, so these tests cannot share a cluster with others. Times are relative to
the present.
"""

import asyncio
import time
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from pathlib import Path

from quotaapi.cli.demo import story_requests
from quotaapi.cli.demo.server import play
from quotaapi.cli.demo.story_requests import StoryRequest
from quotaapi.kube.api_client import KubeClient
from tests.helpers.etcd.inspection import running_etcd
from tests.helpers.kubernetes.cluster import Object, RealCluster
from tests.helpers.kubernetes.departments import Departments
from tests.helpers.kubernetes.environment import served
from tests.helpers.kubernetes.people import RBAC, person, wait_allowed
from tests.helpers.objects import gardener_objects
from tests.helpers.objects.builders import a_claim, a_core, a_meter, a_profile, a_quota, an_object
from tests.helpers.server.set_clock import SetClock

PROJECTS = ("climate", "genomics", "robotics", "students", "visitors")
TEAMS = {"shop-ci": "shop", "shop-prod": "shop", "ml-training": "ml"}
GPU = "requests.nvidia.com/gpu"
MACHINES = {
    "small": {"cpu": "2", "memory": "8Gi", "pricePerHour": "0.1"},
    "gpu": {"cpu": "8", "gpu": "1", "memory": "64Gi", "pricePerHour": "2.5"},
}


@dataclass(frozen=True, slots=True)
class Institute:
    """The cluster and its people. The history ends at `now`.

    `admin` is a kubeconfig with `quotaapi:operator`, and the rights to list namespaces and to get the account's Secret.
    `user` is a token with `edit` in students. `local_admin` is one with `quotaapi:operator` only in research.
    `team_member` has `edit` in ml-training. `department_admin` may divide platform/ml in ml-leads.
    """

    cluster: RealCluster
    now: datetime
    departments: Departments
    admin: Path
    user: str
    local_admin: str
    team_member: str
    department_admin: str


@contextmanager
def running_institute(kube_bin: Path, directory: Path, pods_per_team: int) -> Iterator[Institute]:
    now = datetime.now(UTC).replace(microsecond=0)
    departments = Departments(now, pods_per_team)
    history = sorted((*_history(now), *departments.history()), key=lambda write: write.at)
    clock = SetClock(directory / "clock", history[0].at, has_meter=True)
    with (
        running_etcd(directory / "etcd") as etcd,
        RealCluster(kube_bin, directory / "cluster", etcd.endpoint) as cluster,
    ):
        cluster.apply(*_namespaces(), a_core("Secret", "aws-account", "research"), *_rights())
        cluster.apply(*departments.namespaces())
        with served(cluster, directory, etcd.endpoint, clock.program()):
            asyncio.run(_play(cluster, history, clock))
            clock.release()
            admin = person(cluster, "sam")
            wait_allowed(cluster, admin, "create", "quotas.garden.sapcloud.io", "-A")
            _add_team(cluster)
            _add_pods(cluster)
            tokens = (
                _token(cluster, "students", "eve"),
                _token(cluster, "research", "lou"),
                _token(cluster, "ml-training", "tim"),
                _token(cluster, "ml-leads", "hanna", "quotas.garden.sapcloud.io"),
            )
            yield Institute(cluster, now, departments, admin, *tokens)


def _add_team(cluster: RealCluster) -> None:
    """Adds a team with eight GPUs, which are not enforced: the Meter only warns, and no meter runs."""
    cluster.apply(
        a_meter(action="Warn", labels=["owner"]),
        a_quota(name="ml", namespace="platform", scope="shared", metrics={GPU: "8"}, selects={"team": "ml"}),
    )
    cluster.kubectl("wait", "--for=condition=Ready", "quotas.garden.sapcloud.io/ml", "-n", "platform")


def _add_pods(cluster: RealCluster) -> None:
    """Adds the claims of a team's pods. Its largest workload is Ada's, but Ben has most CPUs."""
    pods = (("web", "ada", "3"), ("web", "ada", "3"), ("api", "ben", "4"), ("cache", "ben", "4"))
    team = {"team": "shop"}
    cluster.apply(a_quota(name="shop", namespace="platform", scope="shared", selects=team, metrics={}))
    cluster.kubectl("wait", "--for=condition=Ready", "quotas.garden.sapcloud.io/shop", "-n", "platform")
    for number, (workload, owner, cpus) in enumerate(pods):
        name = f"{workload}-{number}"
        ref = {"cluster": "east", "resource": "pods", "namespace": "shop-prod", "name": name}
        ref |= {"workload": f"Deployment/{workload}"}
        metrics = {"requests.cpu": cpus}
        labelled = {**ref, "labels": {"owner": owner}}
        cluster.apply(a_claim(name, metrics, namespace="shop-prod", binding=None, objectRef=labelled))


def _history(now: datetime) -> Iterator[StoryRequest]:
    def ago(days: float) -> datetime:
        return now - timedelta(days=days)

    def create(days_ago: float, obj: Object) -> StoryRequest:
        return story_requests.create(ago(days_ago), "admin", obj)

    profile = a_profile(machines=MACHINES, volumes={"disk": "standard"})
    profile["spec"]["aws"]["constraints"]["volumeTypes"][0]["pricePerGiHour"] = "0"
    yield create(190, profile)
    yield create(190, _quota("total", "secret", cpu="200", gpu="16"))
    yield create(190, _quota("lab", "project", cpu="80", gpu="8"))
    yield create(190, _quota("course", "project", days=14, cpu="20", gpu="1"))
    for project in PROJECTS:
        share = "course" if project in ("students", "visitors") else "lab"
        yield create(190, gardener_objects.binding(project, "research", "total", share))

    # Has run for all of the last quarter, whatever the day is.
    yield create(190, gardener_objects.shoot("climate", "forecast", "gpu", 2))
    # Has the most GPUs, though not the largest cluster.
    yield create(70, gardener_objects.shoot("genomics", "folding", "gpu", 2))
    yield create(20, gardener_objects.shoot("genomics", "variants", "gpu", 3))
    yield create(70, gardener_objects.shoot("robotics", "grasping", "gpu", 4))
    day = ago(3).replace(hour=0, minute=0, second=0)
    experiment = gardener_objects.shoot("robotics", "experiment", "gpu", 4)
    yield from story_requests.lifetime(day, day.replace(hour=12), "admin", experiment)

    yield create(12, gardener_objects.shoot("visitors", "workshop", "small", 1))
    yield create(1, gardener_objects.shoot("visitors", "hackathon", "small", 1))
    yield create(10, gardener_objects.shoot("students", "thesis", "small", 3))
    longer = story_requests.request("students", "longer", "research/course", "A thesis.", additionalLifetimeDays=7)
    yield create(2, longer)
    yield story_requests.decide(ago(1), "admin", longer, "Grant", "Good luck.")
    yield create(
        1, story_requests.request("climate", "more-gpus", "research/lab", "A finer grid.", metrics={"gpu": "4"})
    )


def _quota(name: str, scope: str, days: int | None = None, **metrics: str) -> Object:
    return a_quota(name=name, namespace="research", scope=scope, days=days, metrics=metrics)


async def _play(cluster: RealCluster, history: list[StoryRequest], clock: SetClock) -> None:
    async def set_time(moment: datetime) -> None:
        clock.set(moment)

    client = await KubeClient.connect(cluster.admin, time.monotonic)
    try:
        await play(history, dict.fromkeys((write.user for write in history), client), set_time)
    finally:
        await client.close()


def _namespaces() -> Iterator[Object]:
    for name in ("research", "newcomers", "platform", "ml-leads", *PROJECTS, *TEAMS):
        namespace = a_core("Namespace", name)
        namespace["metadata"]["labels"] = {"team": TEAMS[name]} if name in TEAMS else {}
        yield namespace


def _rights() -> Iterator[Object]:
    def rbac(kind: str, name: str, namespace: str = "", **fields: object) -> Object:
        return an_object(kind, name=name, namespace=namespace, **fields) | {"apiVersion": f"{RBAC}/v1"}

    def bind(role: str, subject: Object, namespace: str = "") -> Object:
        kind = "RoleBinding" if namespace else "ClusterRoleBinding"
        reference = {"apiGroup": RBAC, "kind": "ClusterRole", "name": role}
        return rbac(kind, f"{subject['name']}-{role}", namespace, roleRef=reference, subjects=[subject])

    sam = {"apiGroup": RBAC, "kind": "User", "name": "sam"}
    for role, rule, namespace in (
        ("namespaces", {"verbs": ["list"], "resources": ["namespaces"]}, ""),
        ("account", {"verbs": ["get"], "resources": ["secrets"], "resourceNames": ["aws-account"]}, "research"),
    ):
        yield rbac("ClusterRole", role, rules=[{"apiGroups": [""], **rule}])
        yield bind(role, sam, namespace)
    yield bind("quotaapi:operator", sam)
    parent = {"apiGroups": ["garden.sapcloud.io"], "resourceNames": ["ml"]}
    rules = [
        {**parent, "resources": ["quotas"], "verbs": ["divide"]},
        {
            **parent,
            "resources": ["quotas/usage", "quotas/bill", "quotas/refusals", "quotas/requests"],
            "verbs": ["get"],
        },
    ]
    yield rbac("ClusterRole", "divide-ml", rules=rules)
    yield bind("divide-ml", {"kind": "ServiceAccount", "name": "hanna", "namespace": "ml-leads"}, "platform")
    for name, role, namespace in (
        ("eve", "edit", "students"),
        ("lou", "quotaapi:operator", "research"),
        ("tim", "edit", "ml-training"),
        ("hanna", "quotaapi:department-admin", "ml-leads"),
    ):
        yield a_core("ServiceAccount", name, namespace)
        yield bind(role, {"kind": "ServiceAccount", "name": name, "namespace": namespace}, namespace)


def _token(cluster: RealCluster, namespace: str, name: str, creates: str = "shoots") -> str:
    token = cluster.kubectl("create", "token", name, "-n", namespace).stdout.decode().strip()
    wait_allowed(cluster, cluster.kubeconfig(name, token=token), "create", creates, "-n", namespace)
    return token
