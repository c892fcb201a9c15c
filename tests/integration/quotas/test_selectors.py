"""Quotas with selectors on stand-alone servers, whose labels come from a folder."""

import asyncio
import random
from collections import Counter
from collections.abc import Mapping
from contextlib import suppress
from functools import partial
from pathlib import Path

import pytest

from tests.helpers.clients.api import Api, Object
from tests.helpers.etcd.inspection import assert_exact
from tests.helpers.facts import mentions
from tests.helpers.objects.builders import a_binding, a_profile, a_quota, a_request, a_shoot
from tests.helpers.server.admission_folder import AdmissionFolder
from tests.helpers.server.process import ServerProcess
from tests.helpers.waiting import until

BLUE = {"team": "blue"}
NAMESPACES = [f"ns-{number}" for number in range(6)]
TOTAL = "namespaces/garden-trial/quotas/total"
TEAMS = ("blue", "red")


def a_namespace(name: str, labels: Mapping[str, str]) -> Object:
    return {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name, "labels": labels}}


async def test_everything_that_shows_quotas_shows_those_with_a_selector(tmp_path: Path, own_etcd_url: str) -> None:
    folder = AdmissionFolder(tmp_path / "manifests")
    folder.write(a_namespace("garden-dev", BLUE), a_namespace("empty", BLUE))
    by_name = {"kubernetes.io/metadata.name": "unlisted"}
    with ServerProcess(tmp_path / "one", etcd_servers=own_etcd_url, arguments=folder.arguments) as one:
        async with one.client() as session:
            api = Api(session)
            await api.have(
                a_profile(),
                a_quota(name="team", scope="shared", metrics={"loadbalancer": "3"}, selects=BLUE),
                a_quota(name="each", scope="project", metrics={"shoots": "1"}, selects=BLUE),
                a_quota(name="none", scope="shared", metrics={"shoots": "0"}, selects=by_name),
                a_binding(),
                a_binding(namespace="unlisted"),
            )
            mistaken = a_quota(name="mistaken", scope="shared")
            mistaken["spec"]["namespaceSelector"] = BLUE
            refused = await api.create(mistaken)
            assert (refused.status, mentions(refused.message, "matchLabels")) == (422, True)
            assert (await api.create(a_shoot(namespace="unlisted"))).status == 403
            assert "garden-trial/each" in (await api.create(a_shoot())).warnings[0]

            applied = await api.items("AppliedQuota", "empty")
            assert [(applied_quota["spec"]["scope"], applied_quota["status"]["used"]) for applied_quota in applied] == [
                ("project", {"shoots": "0"}),
                ("shared", {"loadbalancer": "1"}),
            ]
            assert "namespaceSelector" not in str(applied)

            async def lists_all() -> bool:
                return len(await api.items("AppliedQuota")) == 5

            # The leader learns of the namespace "unlisted" from its binding, which may be younger than `Ready`.
            await until(lists_all)
            review = {"apiVersion": a_quota()["apiVersion"], "kind": "QuotaReview"}
            review |= {"metadata": {"namespace": "garden-dev"}, "spec": {"shoot": a_shoot("next")}}
            verdict = (await api.create(review)).body["status"]
            assert (verdict["allowed"], len(verdict["quotas"])) == (False, 2)
            series = 'quotaapi_quota_used{metric="loadbalancer",quota="team",'
            assert series in one.request("GET", "/metrics").text

            await api.have(a_request(quota="each", metrics={"shoots": "1"}))
            approval = "namespaces/garden-dev/quotarequests/request/approval"
            granted = await api.request("PATCH", approval, {"decision": "Grant"})
            assert granted.status == 200, granted
            await api.have(a_shoot("next"))

            assert (await api.delete("Quota", "garden-trial", "team")).status == 200
            assert (await api.get("Quota", "garden-trial", "team")).status == 404
            await api.delete("Quota", "garden-trial", "each")

            async def all_is_gone() -> bool:
                return not await api.items("QuotaUsage")

            await until(all_is_gone)
    assert_exact(own_etcd_url)


async def test_server_side_apply_replaces_a_selector_as_a_whole(api: Api) -> None:
    await api.have(a_quota(scope="shared", selects=BLUE))
    apply = partial(
        api.request,
        "PATCH",
        "namespaces/garden-trial/quotas/quota",
        a_quota(scope="shared", selects={"stage": "live"}),
        headers={"Content-Type": "application/apply-patch+yaml"},
    )

    refused = await apply(params={"fieldManager": "flux"})
    forced = await apply(params={"fieldManager": "flux", "force": "true"})

    assert refused.status == 409
    assert forced.body["spec"]["namespaceSelector"] == {"matchLabels": {"stage": "live"}}


class Chaos:
    """Clients that create and delete Shoots, while labels and selectors change."""

    def __init__(self, folder: AdmissionFolder, apis: list[Api]) -> None:
        self.folder = folder
        self.apis = apis
        self.random = random.Random(26)
        self.statuses: Counter[int] = Counter()
        self.teams: dict[str, str] = {}

    def relabel(self) -> None:
        self.teams = {name: self.random.choice(TEAMS) for name in NAMESPACES}
        self.folder.write(*(a_namespace(n, {"team": team}) for n, team in self.teams.items()))

    async def write_shoots(self) -> None:
        while True:
            api = self.random.choice(self.apis)
            namespace = self.random.choice(NAMESPACES)
            shoot = a_shoot(f"shoot-{self.random.randrange(3)}", namespace=namespace)
            with suppress(*Api.CLIENT_ERRORS):
                write = api.create if self.random.random() < 0.6 else api.delete_object
                self.statuses[(await write(shoot)).status] += 1

    async def change_a_quota(self, api: Api, name: str, scope: str) -> None:
        labels = {"team": self.random.choice(TEAMS)}
        if self.random.random() < 0.3:
            await api.delete("Quota", "garden-trial", name)
        limits = {"shoots": "5" if scope == "shared" else "2"}
        if (await api.create(a_quota(name=name, scope=scope, metrics=limits, selects=labels))).status != 201:
            patch = {"spec": {"namespaceSelector": {"matchLabels": labels}}}
            assert (await api.patch("Quota", "garden-trial", name, patch)).status == 200

    async def churn(self, api: Api, steps: int) -> None:
        for _ in range(steps):
            self.relabel()
            await self.change_a_quota(api, "total", "shared")
            await self.change_a_quota(api, "each", "project")
            await self.more_creates(5)

    async def more_creates(self, count: int) -> None:
        enough = self.statuses[201] + count
        await until(lambda: self.statuses[201] >= enough)


@pytest.mark.slow
async def test_every_revision_is_exact_while_labels_and_selectors_change_and_the_leader_is_killed(
    tmp_path: Path, own_etcd_url: str
) -> None:
    folder = AdmissionFolder(tmp_path / "manifests")
    replica = partial(ServerProcess, etcd_servers=own_etcd_url, arguments=folder.arguments)
    with replica(tmp_path / "one") as leader, replica(tmp_path / "two") as other:
        async with leader.client() as first, other.client() as second:
            api = Api(second)
            chaos = Chaos(folder, [Api(first), api])
            await api.have(a_profile(), *(a_binding(namespace=name) for name in NAMESPACES))
            async with asyncio.TaskGroup() as tasks:
                clients = [tasks.create_task(chaos.write_shoots()) for _ in range(12)]
                for _ in range(3):
                    await chaos.churn(api, 2)
                    await until(partial(api.has_settled, TOTAL))
                while not chaos.statuses[403]:
                    await chaos.churn(api, 1)
                    await until(partial(api.has_settled, TOTAL))
                    await chaos.more_creates(20)
                await chaos.churn(api, 1)
                leader.kill9()
                chaos.apis.pop(0)
                await chaos.churn(api, 2)
                for client in clients:
                    client.cancel()

            async def follows_the_labels() -> bool:
                quota = (await api.get("Quota", "garden-trial", "total")).body
                team = quota["spec"]["namespaceSelector"]["matchLabels"]["team"]
                teams = [chaos.teams[s["metadata"]["namespace"]] for s in await api.items("Shoot")]
                return bool(quota["status"]["used"]["shoots"] == str(teams.count(team)))

            await until(partial(api.has_settled, TOTAL))
            await until(follows_the_labels)
    assert chaos.statuses.keys() == {200, 201, 403, 404, 409}, chaos.statuses
    assert_exact(own_etcd_url)


async def test_a_namespace_without_usage_can_request_more_of_its_shared_quota(api: Api) -> None:
    await api.have(a_quota(scope="shared", selects={"kubernetes.io/metadata.name": "idle"}))

    assert (await api.create(a_request(namespace="idle", metrics={"cpu": "1"}))).status == 201
    assert (await api.create(a_request(namespace="other", metrics={"cpu": "1"}))).status == 422
