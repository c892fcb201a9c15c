"""Two children of 40 under a parent of 64, on two replicas, while labels and the parent's selector change.

A namespace that joins a quota is counted whatever the limit, so a sum may then be higher. What must never
happen is that an *API request* takes it there. `quotaapi verify --check-limits` checks this at every revision.
"""

import asyncio
import random
from collections import Counter
from contextlib import suppress
from functools import partial
from pathlib import Path

import pytest

from tests.helpers.clients.api import Api, Object
from tests.helpers.etcd.inspection import assert_exact
from tests.helpers.objects.builders import a_claim, a_core, a_quota
from tests.helpers.server.admission_folder import AdmissionFolder
from tests.helpers.server.process import ServerProcess
from tests.helpers.waiting import until

GPU = "requests.nvidia.com/gpu"
CLIENTS = 100
TEAMS = ("vision", "speech")
NAMESPACES = [f"ns-{number}" for number in range(8)]
LIMITS = {("platform", "research"): 64, ("research", "vision"): 40, ("research", "speech"): 40}


def quotas() -> list[Object]:
    """Returns the children first, since their parent may come later."""
    make = partial(a_quota, scope="shared")
    child = partial(make, namespace="research", metrics={GPU: "40"}, parent="platform/research")
    return [
        *(child(name=team, selects={"team": team}) for team in TEAMS),
        make(namespace="platform", name="research", metrics={GPU: "64"}, selects={"site": "a"}),
    ]


class Department:
    """Clients that claim and release 4 GPUs at a time."""

    def __init__(self, folder: AdmissionFolder) -> None:
        self.folder = folder
        self.random = random.Random(35)
        self.apis: list[Api] = []
        self.statuses: Counter[int] = Counter()
        self.site = "a"
        self.labels = {n: {"site": "a", "team": TEAMS[i % 2]} for i, n in enumerate(NAMESPACES)}
        self._write_labels()

    def _write_labels(self) -> None:
        namespaces = [a_core("Namespace", name) for name in NAMESPACES]
        for namespace in namespaces:
            namespace["metadata"]["labels"] = self.labels[namespace["metadata"]["name"]]
        self.folder.write(*namespaces)

    async def fill(self, team: str, clients: int) -> int:
        """Claims at once through both replicas, and returns the number of GPUs that were admitted."""
        own = [name for name, labels in self.labels.items() if labels["team"] == team]
        claims = (self._claim(f"first-{n}", own[n % len(own)]) for n in range(clients))
        creates = (self.apis[number % 2].create(claim) for number, claim in enumerate(claims))
        return 4 * [answer.status for answer in await asyncio.gather(*creates)].count(201)

    def _claim(self, name: str, namespace: str) -> Object:
        return a_claim(name, {GPU: "4"}, namespace=namespace, binding=None)

    async def claim_and_release(self) -> None:
        choice = self.random.choice
        while True:
            api = choice(self.apis)
            claim = self._claim(f"c-{choice(range(6))}", choice(NAMESPACES))
            with suppress(*Api.CLIENT_ERRORS):
                write = api.create if self.random.random() < 0.6 else api.delete_object
                self.statuses[(await write(claim)).status] += 1

    async def churn(self, api: Api, steps: int) -> None:
        choice = self.random.choice
        for _ in range(steps):
            self.labels = {n: {"site": choice("ab"), "team": choice(TEAMS)} for n in NAMESPACES}
            # One namespace stays outside the quota. Otherwise the first claims could fill it for good,
            # and no create would succeed.
            self.labels[choice(NAMESPACES)]["site"] = self.site
            self._write_labels()
            self.site = "b" if self.site == "a" else "a"
            patch = {"spec": {"namespaceSelector": {"matchLabels": {"site": self.site}}}}
            assert (await api.patch("Quota", "platform", "research", patch)).status == 200
            await until(partial(api.has_settled, "namespaces/platform/quotas/research"))
            await until(partial(self._has_created, self.statuses[201] + 10))

    def _has_created(self, count: int) -> bool:
        return self.statuses[201] >= count

    async def sums_follow_the_labels(self) -> bool:
        api = self.apis[-1]
        labels = [self.labels[claim["metadata"]["namespace"]] for claim in await api.items("QuotaClaim")]
        teams = [namespace_labels["team"] for namespace_labels in labels if namespace_labels["site"] == self.site]
        counts = [len(teams), *map(teams.count, TEAMS)]
        return [await api.used(*key) for key in LIMITS] == [{GPU: str(4 * n)} for n in counts]


@pytest.mark.slow
async def test_no_request_exceeds_a_child_or_its_parent_even_if_the_leader_is_killed(
    tmp_path: Path, own_etcd_url: str
) -> None:
    department = Department(AdmissionFolder(tmp_path / "manifests"))
    replica = partial(ServerProcess, etcd_servers=own_etcd_url, arguments=department.folder.arguments)
    with replica(tmp_path / "one") as leader, replica(tmp_path / "two") as other:
        # The clients can take all connections of a session, so the administrator has one of her own.
        async with leader.client() as first, other.client() as second, other.client() as own:
            department.apis = [Api(first), Api(second)]
            api = Api(own)
            await api.have(*quotas())
            for team in TEAMS:
                await until(partial(is_ready, api, team))

            assert [await department.fill(team, CLIENTS) for team in TEAMS] == [40, 24]

            async with asyncio.TaskGroup() as tasks:
                running = [tasks.create_task(department.claim_and_release()) for _ in range(CLIENTS)]
                await department.churn(api, steps=5)
                leader.kill9()
                department.apis.pop(0)
                await department.churn(api, steps=5)
                for client in running:
                    client.cancel()
            await until(department.sums_follow_the_labels)
    # A request gets a 504 if the other replica keeps winning the race for the parent's ledger.
    assert {200, 201, 403} <= department.statuses.keys() <= {200, 201, 403, 404, 409, 504}
    assert_exact(own_etcd_url)


async def is_ready(api: Api, child: str) -> bool:
    conditions = (await api.get("Quota", "research", child)).body["status"]["conditions"]
    return any((condition["type"], condition["status"]) == ("Ready", "True") for condition in conditions)
