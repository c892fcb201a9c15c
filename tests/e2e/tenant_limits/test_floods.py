"""While tenants flood two servers, another team's pods are admitted, and memory and etcd stay within bounds.

Run with `-s` to see the measurements.
"""

import asyncio
from collections import Counter
from collections.abc import AsyncIterator, Iterator
from contextlib import AsyncExitStack, closing
from itertools import cycle
from pathlib import Path
from uuid import uuid4

import pytest
import pytest_asyncio

from apis.garden.v1beta1.common.fields import MAX_METRICS
from apis.group import GROUP
from apis.meta.values import Object
from quotaapi.cli.register.roles import cluster_roles
from tests.helpers.clients.api import Api
from tests.helpers.etcd.inspection import database_bytes, running_etcd
from tests.helpers.kubernetes.cluster import RealCluster
from tests.helpers.kubernetes.environment import Environment, served
from tests.helpers.kubernetes.floods import (
    DEPARTMENT_FLOODS,
    FLOODS,
    Attacker,
    Flood,
    costly_children,
    create_pods,
    padded_children,
    padded_department,
    padded_requests,
)
from tests.helpers.kubernetes.metering import Metering, Team, create_namespaces
from tests.helpers.kubernetes.people import RBAC, person, wait_allowed
from tests.helpers.network.balancer import Balancer
from tests.helpers.objects.builders import a_meter, a_quota, an_object
from tests.helpers.server.chart import rendered
from tests.helpers.server.process import peak_bytes
from tests.helpers.waiting import until

pytestmark = [pytest.mark.e2e, pytest.mark.flood, pytest.mark.timeout(600)]

FLOW_CONTROL = ("FlowSchema", "PriorityLevelConfiguration")
MANY = 20
MIB = 1024 * 1024
MEMORY_LIMIT_BYTES = 512 * MIB
SAFE_BYTES_PER_SECOND = 1024 * MIB / 150
"""Once the chart's etcd is half full, it has 1 GiB for the 150 seconds of history that early compaction leaves."""


@pytest.fixture(scope="module")
def environment(kube_bin: Path, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Environment]:
    """A cluster of its own, with two servers behind a balancer. The servers have their own etcd."""
    directory = tmp_path_factory.mktemp("floods")
    with (
        running_etcd(directory / "cluster-etcd") as cluster_etcd,
        running_etcd(directory / "etcd") as etcd,
        RealCluster(kube_bin, directory / "cluster", cluster_etcd.endpoint) as cluster,
        served(cluster, directory, etcd.endpoint) as started,
        started.replica,
        closing(Balancer()) as balancer,
    ):
        balancer.backends = [started.server.port, started.replica.port]
        patch = f'{{"spec": {{"service": {{"port": {balancer.port}}}}}}}'
        cluster.kubectl("patch", "apiservice", f"v1beta1.{GROUP}", "--type=merge", "-p", patch)
        yield started


@pytest.fixture(scope="module")
def teams(environment: Environment, tmp_path_factory: pytest.TempPathFactory) -> Iterator[tuple[Team, Team]]:
    """A team and the attackers, who share a quota. Each attacker's namespace has a user of the same name."""
    cluster = environment.cluster
    # Without the chart's FlowSchemas, the meter would queue in kube-apiserver behind the pods that wait for it.
    chart = rendered({"meter": {"enabled": True}})
    cluster.apply(*(obj for (kind, _), obj in chart.items() if kind in FLOW_CONTROL))
    account = "system:serviceaccount:quotaapi:quotaapi-meter"
    cluster.apply(*cluster_roles("local", {"kind": "User", "name": account}))
    meter = cluster.kubeconfig("meter", cluster.users.client(account))
    wait_allowed(cluster, meter, "list", f"meters.{GROUP}")
    with closing(Metering(cluster, tmp_path_factory.mktemp("meters"))) as metering:
        victims = metering.team({"pods": "10k"})
        attackers = metering.team({"pods": "10k"}, namespaces=MANY)
        cluster.apply(*map(an_editor, attackers.namespaces))
        cluster.apply(*padded_children(attackers.namespaces[0], attackers.name))
        metering.start(f"--quota-kubeconfig={meter}", replicas=2)
        has_team = {"matchExpressions": [{"key": "team", "operator": "Exists"}]}
        company = a_quota(name="company", namespace="default", scope="shared", metrics={"pods": "1M"})
        company["spec"]["namespaceSelector"] = has_team
        cluster.apply(company)
        metering.enforce(a_meter("pods", namespaceSelector=has_team))
        yield victims, attackers


def an_editor(name: str) -> Object:
    return a_role_binding(name, "edit", name)


def a_role_binding(name: str, cluster_role: str, namespace: str) -> Object:
    role = {"apiGroup": RBAC, "kind": "ClusterRole", "name": cluster_role}
    user = {"apiGroup": RBAC, "kind": "User", "name": name}
    binding = an_object("RoleBinding", name=name, namespace=namespace, roleRef=role, subjects=[user])
    return binding | {"apiVersion": f"{RBAC}/v1"}


@pytest.mark.parametrize(
    ("name", "tenants", "seconds"),
    [
        ("abandoned-copies", 1, 8),
        ("oversized-bodies", 1, 4),
        *(pytest.param(name, tenants, 20, marks=pytest.mark.exhaustive) for name in FLOODS for tenants in (1, MANY)),
        pytest.param("labels", MANY, 150, marks=pytest.mark.exhaustive),
    ],
)
async def test_a_flood_gets_no_pod_of_another_team_refused(environment, teams, api, name, tenants, seconds) -> None:
    victims, attackers = teams
    flood = FLOODS[name]
    outcomes = Counter[int]()
    unanswered = asyncio.Semaphore(flood.max_unanswered)
    quota = {"namespace": attackers.namespaces[0], "name": attackers.name}
    for namespace in attackers.namespaces[:tenants]:
        for request in padded_requests(namespace, quota):
            assert (await api.create(request)).status in (201, 409)
    size_before = database_bytes(environment.etcd_url)

    async with AsyncExitStack() as sessions, asyncio.TaskGroup() as tasks:
        senders = []
        for user in attackers.namespaces[:tenants]:
            session = await sessions.enter_async_context(environment.cluster.session(user=user, connections=0))
            attacker = Attacker(session, user, outcomes, unanswered)
            connections = flood.connections if tenants == 1 else flood.connections_of_many
            senders += [tasks.create_task(attacker.keep_sending(flood, seconds / 4)) for _ in range(connections)]
        pods = await create_pods(api, victims.namespaces[0], seconds)
        for sender in senders:
            sender.cancel()

    refused = [answer for answer, _ in pods if answer.status != 201]
    servers = (environment.server, environment.replica)
    peaks = [peak_bytes(server.pid) for server in servers]
    growth = database_bytes(environment.etcd_url) - size_before
    print(  # noqa: T201 -- the measurements
        f"\n{name}, {tenants} tenants, {seconds} s: {dict(outcomes)}; {len(refused)} of {len(pods)} pods refused, "
        f"slowest {max(took for _, took in pods):.1f} s; peaks so far {[round(peak / MIB) for peak in peaks]} MiB; "
        f"etcd {growth / MIB:+.0f} MiB"
    )
    assert not refused
    assert max(peaks) < MEMORY_LIMIT_BYTES
    assert growth < SAFE_BYTES_PER_SECOND * seconds
    assert outcomes
    assert outcomes.keys().isdisjoint({401, 403, 404, 500}), "the flood missed its target"


async def test_a_departments_largest_reports_get_no_pod_of_another_team_refused(environment, teams, api) -> None:
    victims, _ = teams
    cluster = environment.cluster
    department = "reporting"
    cluster.apply(*padded_department(department), an_editor(department))
    wait_allowed(cluster, person(cluster, department), "list", f"bills.{GROUP}", "-n", department)
    names = [f"a.b/{number}" for number in range(6776)]
    reports = cycle(
        (
            f"bill?metrics={','.join(names)}",
            f"bill?metrics={','.join(names[:MAX_METRICS])}",
            "bill?groupBy=quota&interval=day&from=2000-01-01&limit=20000",
            "usage?groupBy=quota&limit=5000&sortBy=gpu",
        )
    )
    flood = Flood(lambda admin: admin.send("GET", f"namespaces/{department}/quotas/{department}/{next(reports)}"))
    outcomes = Counter[int]()

    async with cluster.session(user=department, connections=0) as session, asyncio.TaskGroup() as tasks:
        admin = Attacker(session, department, outcomes, asyncio.Semaphore(4))
        senders = [tasks.create_task(admin.keep_sending(flood, 0)) for _ in range(4)]
        pods = await create_pods(api, victims.namespaces[0], 7)
        await until(lambda: len(outcomes) > 1)
        for sender in senders:
            sender.cancel()

    print(f"\nreports: {dict(outcomes)}; slowest of {len(pods)} pods {max(took for _, took in pods):.1f} s")  # noqa: T201
    assert [answer for answer, _ in pods if answer.status != 201] == []
    assert outcomes.keys() == {200, 400}


@pytest_asyncio.fixture
async def department(environment: Environment, teams: tuple[Team, Team], api: Api) -> AsyncIterator[str]:
    """The namespace of a department admin of the same name, which is full of costly child quotas."""
    cluster = environment.cluster
    name = f"department-{uuid4().hex[:8]}"
    create_namespaces(Team(cluster, name, [name]), cluster)
    cluster.apply(*(a_role_binding(name, "quotaapi:department-admin", home) for home in (name, "default")))
    wait_allowed(cluster, person(cluster, name), "patch", f"quotas.{GROUP}", "-n", name)
    cluster.apply(a_meter("persistentvolumeclaims", namespaceSelector={"matchLabels": {"team": name}}))
    parent = a_quota(name=name, namespace="default", scope="shared", metrics={"pods": "10"}, selects={"team": name})
    await api.have(parent, *costly_children(name, f"default/{name}"))
    yield name
    await api.request("DELETE", f"namespaces/{name}/quotas")


@pytest.mark.exhaustive
@pytest.mark.parametrize("name", DEPARTMENT_FLOODS)
async def test_costly_child_quotas_get_no_pod_of_another_team_refused(
    environment, teams, api, department, name
) -> None:
    victims, _ = teams
    cluster = environment.cluster
    flood = DEPARTMENT_FLOODS[name]
    outcomes = Counter[int]()
    # A namespace's first pod depends on all selectors.
    newcomers = Team(cluster, victims.name, [f"new-{name}"])

    async with cluster.session(user=department, connections=0) as session, asyncio.TaskGroup() as tasks:
        admin = Attacker(session, department, outcomes, asyncio.Semaphore(flood.max_unanswered))
        senders = [tasks.create_task(admin.keep_sending(flood, 0)) for _ in range(flood.connections)]
        await until(lambda: outcomes[200])
        await asyncio.to_thread(create_namespaces, newcomers, cluster)
        usual, first = await asyncio.gather(
            *(create_pods(api, team.namespaces[0], 20) for team in (victims, newcomers))
        )
        for sender in senders:
            sender.cancel()

    peaks = [peak_bytes(server.pid) for server in (environment.server, environment.replica)]
    print(  # noqa: T201 -- the measurements
        f"\n{name}: {dict(outcomes)}; slowest pod {max(took for _, took in usual):.1f} s, and in a new namespace "
        f"{max(took for _, took in first):.1f} s; peaks so far {[round(peak / MIB) for peak in peaks]} MiB"
    )
    assert [answer for answer, _ in (*usual, *first) if answer.status != 201] == []
    assert max(peaks) < MEMORY_LIMIT_BYTES
    assert outcomes.keys() <= {200, 409, 429}, "the flood missed its target"
