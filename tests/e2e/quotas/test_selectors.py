"""Quotas that select namespaces, with the labels and the rights of a real cluster."""

import asyncio
import random
import ssl
from collections import Counter
from collections.abc import AsyncIterator
from contextlib import suppress
from uuid import uuid4

import aiohttp
import pytest
import pytest_asyncio

from apis.garden.v1beta1.common.fields import enforced_condition
from apis.meta.encoding.codec import encode
from tests.helpers.clients.api import Api
from tests.helpers.etcd.inspection import assert_exact
from tests.helpers.facts import mentions
from tests.helpers.kubernetes.cluster import Object, RealCluster
from tests.helpers.kubernetes.environment import Environment, wait_until_discovered
from tests.helpers.kubernetes.people import refusal, user_with_role, wait_allowed
from tests.helpers.objects.builders import a_binding, a_core, a_meter, a_quota, a_shoot
from tests.helpers.waiting import until

pytestmark = pytest.mark.e2e

QUOTAS = "quotas.garden.sapcloud.io"


class Team:
    """Creates namespaces with the label of a team. The team's quota is in the namespace `home`."""

    def __init__(self, api: Api, home: str) -> None:
        self.api = api
        self.home = home
        self.labels = {"team": home}
        self.namespaces: list[str] = []

    def a_quota(self, scope: str, limit: int) -> Object:
        metrics = {"shoots": str(limit)}
        return a_quota(name="team", namespace=self.home, scope=scope, metrics=metrics, selects=self.labels)

    async def new_namespace(self, *, labelled: bool = True) -> str:
        name = f"team-{uuid4().hex[:8]}"
        namespace = a_core("Namespace", name)
        namespace["metadata"]["labels"] = self.labels if labelled else {}
        assert (await self.api.request("POST", "/api/v1/namespaces", namespace)).status == 201
        await self.api.have(a_binding(namespace=name, quota_namespace=self.home))
        self.namespaces.append(name)
        return name

    async def fill(self, namespace: str, shoots: int) -> list[int]:
        creates = (self.api.create(a_shoot(f"shoot-{n}", namespace=namespace)) for n in range(shoots))
        return sorted(answer.status for answer in await asyncio.gather(*creates))

    async def shows(self, shoots: int) -> None:
        async def is_shown() -> bool:
            return await self.api.used(self.home, "team") == {"shoots": str(shoots)}

        await until(is_shown)


@pytest_asyncio.fixture
async def team(cluster: RealCluster, namespace: str) -> AsyncIterator[Team]:
    tls = ssl.create_default_context(cafile=cluster.kube.path)
    admin = cluster.users.client("team-admin", "system:masters")
    tls.load_cert_chain(admin.cert, admin.key)
    url = f"https://127.0.0.1:{cluster.port}"
    connector = aiohttp.TCPConnector(ssl=tls)
    async with aiohttp.ClientSession(url, connector=connector) as session:
        made = Team(Api(session), namespace)
        yield made
        # The namespaces stay: deleting a hundred would hold up the other tests for minutes.
        for tenant in made.namespaces:
            for plural in ("shoots", "crosssecretbindings"):
                await made.api.request("DELETE", f"namespaces/{tenant}/{plural}")


async def test_a_namespace_that_is_created_with_its_label_and_filled_at_once_is_never_over(team: Team) -> None:
    await team.api.have(team.a_quota("project", 2))

    for _ in range(100):
        assert await team.fill(await team.new_namespace(), 4) == [201, 201, 403, 403]


async def test_a_namespace_that_joins_a_full_quota_is_counted_and_nothing_is_evicted(
    cluster: RealCluster, team: Team
) -> None:
    await team.api.have(team.a_quota("shared", 2))
    inside = await team.new_namespace()
    outside = await team.new_namespace(labelled=False)
    assert await team.fill(inside, 3) == [201, 201, 403]
    assert await team.fill(outside, 3) == [201, 201, 201]

    cluster.kubectl("label", "namespace", outside, f"team={team.home}")

    await team.shows(5)
    assert (await team.api.create(a_shoot("more", namespace=outside))).status == 403
    assert len(await team.api.items("Shoot", outside)) == 3
    cluster.kubectl("delete", "namespace", inside, "--wait=false")
    await team.shows(3)


async def test_a_selector_needs_rights_in_all_namespaces_and_users_see_only_sums(
    cluster: RealCluster, team: Team
) -> None:
    operator = user_with_role(cluster, team.home, "quotaapi:operator", "operator-of-one")
    wait_allowed(cluster, operator, "create", QUOTAS, "-n", team.home)
    quota = team.a_quota("shared", 2)
    patch = ("patch", "-n", team.home, f"{QUOTAS}/team", "--type=merge", "-p")
    everywhere = '{"spec": {"namespaceSelector": {"matchLabels": null}}}'
    why = "this requires the update verb on quotas in all namespaces"

    created = cluster.kubectl("create", "-f", "-", stdin=encode(quota), config=operator, check=False)
    assert why in refusal(created)
    await team.api.have(quota)
    assert why in refusal(cluster.kubectl(*patch, everywhere, config=operator, check=False))
    cluster.kubectl(*patch, '{"spec": {"metrics": {"shoots": "3"}}}', config=operator)

    own = await team.new_namespace()
    other = await team.new_namespace()
    await team.fill(other, 2)
    await team.fill(own, 1)
    viewer = user_with_role(cluster, own, "view", "viewer-of-one")
    seen = cluster.kubectl("get", "aq,qu", "-n", own, "-o", "json", config=viewer).stdout.decode()
    assert '"shoots": "3"' in seen
    assert other not in seen
    assert "namespaceSelector" not in seen


@pytest.mark.exhaustive
async def test_every_revision_is_exact_while_labels_and_selectors_change_and_the_server_is_killed(
    environment: Environment, team: Team
) -> None:
    api = team.api
    chance = random.Random(26)
    statuses = Counter[int]()
    teams = (team.home, f"{team.home}-other")
    await api.have(team.a_quota("shared", 5))
    team_of = {await team.new_namespace(): team.home for _ in range(6)}

    async def write_shoots() -> None:
        while True:
            shoot = a_shoot(f"shoot-{chance.randrange(3)}", namespace=chance.choice(team.namespaces))
            write = api.create if chance.random() < 0.6 else api.delete_object
            with suppress(ValueError, *Api.CLIENT_ERRORS):  # kube-apiserver's 503 is plain text
                statuses[(await write(shoot)).status] += 1

    async def churn(selected: str) -> None:
        selector = {"spec": {"namespaceSelector": {"matchLabels": {"team": selected}}}}
        assert (await api.patch("Quota", team.home, "team", selector)).status == 200
        for tenant in team.namespaces:
            team_of[tenant] = chance.choice(teams)
            label = ("label", "--overwrite", "namespace", tenant, f"team={team_of[tenant]}")
            await asyncio.to_thread(environment.cluster.kubectl, *label)

    async def more_creates() -> None:
        enough = statuses[201] + 20
        await until(lambda: statuses[201] >= enough, seconds=90)

    async with asyncio.TaskGroup() as tasks:
        clients = [tasks.create_task(write_shoots()) for _ in range(8)]
        for selected in reversed(teams):
            await churn(selected)
            environment.server.kill9()
            await asyncio.to_thread(environment.server.start)
            await more_creates()
        await churn(team.home)
        for client in clients:
            client.cancel()
    await asyncio.to_thread(wait_until_discovered, environment.cluster)

    async def follows_the_labels() -> bool:
        counts = [len(await api.items("Shoot", p)) for p in team_of if team_of[p] == team.home]
        return await api.used(team.home, "team") == {"shoots": str(sum(counts))}

    await until(follows_the_labels, seconds=60)
    assert_exact(environment.etcd_url)


async def test_a_meter_is_warned_of_a_version_that_the_cluster_does_not_serve(team: Team) -> None:
    name = "horizontalpodautoscalers.autoscaling"

    wrong = await team.api.create(a_meter(name, version="v2beta1"), dry_run=True)
    right = await team.api.create(a_meter(name, version="v2"), dry_run=True)

    assert mentions(str(wrong.warnings), "spec.version", name, "v2, v1", "v2beta1")
    assert (right.status, "spec.version" in str(right.warnings)) == (201, False)


async def test_the_command_in_the_condition_enforced_mends_it(team: Team, cluster: RealCluster) -> None:
    async def condition() -> Object:
        return enforced_condition((await team.api.get("Quota", team.home, "team")).body) or {}

    async def is_mended() -> bool:
        return bool((await condition())["reason"] == "MeterStarting")

    tenant = await team.new_namespace()
    quota = team.a_quota("shared", 1)
    quota["spec"]["metrics"] = {"count/podtemplates": "1"}
    meter = a_meter("podtemplates", namespaceSelector={"matchLabels": {"metered": team.home}})
    await team.api.have(meter, quota)
    try:
        message = (await condition())["message"]
        assert f"does not select {tenant}" in message
        cluster.kubectl(*message.split("`")[1].split()[1:])
        await until(is_mended)
    finally:
        await team.api.delete_object(meter)
