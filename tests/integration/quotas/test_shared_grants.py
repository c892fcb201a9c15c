"""Grants for a `shared` quota raise its total, against a real server."""

from pathlib import Path

from tests.helpers.clients.api import Answer, Api, Object
from tests.helpers.etcd.inspection import assert_exact
from tests.helpers.objects.builders import a_claim, a_quota, a_request
from tests.helpers.server.admission_folder import AdmissionFolder
from tests.helpers.server.process import ServerProcess
from tests.helpers.waiting import until

GPU = "requests.nvidia.com/gpu"
BLUE = {"team": "blue"}


def a_namespace(name: str, team: str) -> Object:
    metadata = {"name": name, "labels": {"team": team}}
    return {"apiVersion": "v1", "kind": "Namespace", "metadata": metadata}


async def decide(api: Api, decision: str) -> Answer:
    path = "namespaces/one/quotarequests/more/approval"
    return await api.request("PATCH", path, {"decision": decision})


def limit_and_budget(status: Object) -> tuple[str, str]:
    return status["hard"][GPU], status["budget"]["metrics"][GPU]["hard"]


async def test_a_grant_serves_all_namespaces_and_outlasts_the_selection(tmp_path: Path, own_etcd_url: str) -> None:
    folder = AdmissionFolder(tmp_path / "manifests")
    folder.write(a_namespace("one", "blue"), a_namespace("two", "blue"))
    team = a_quota(name="team", scope="shared", metrics={GPU: "2"}, selects=BLUE)
    team["spec"]["budget"] = {"metrics": {GPU: "100"}}
    request = a_request(name="more", namespace="one", quota="team", metrics={GPU: "2"}, budget={GPU: "50"})

    def claim(name: str, gpus: int) -> Object:
        return a_claim(name, {GPU: str(gpus)}, namespace="two", binding=None)

    with ServerProcess(tmp_path / "server", etcd_servers=own_etcd_url, arguments=folder.arguments) as server:
        async with server.client() as session:
            api = Api(session)

            async def total() -> tuple[str, str]:
                quota = await api.get("Quota", "garden-trial", "team")
                return limit_and_budget(quota.body["status"])

            async def has_left() -> bool:
                return not await api.items("AppliedQuota", "one")

            await api.have(team)
            await api.have(request)
            assert (await api.create(claim("large", 3))).status == 403

            assert (await decide(api, "Grant")).status == 200
            assert (await api.create(claim("large", 3))).status == 201
            [applied] = await api.items("AppliedQuota", "two")
            assert await total() == limit_and_budget(applied["status"]) == ("4", "150")

            await api.patch("Quota", "garden-trial", "team", {"spec": {"metrics": {GPU: "3"}}})
            folder.write(a_namespace("one", "red"), a_namespace("two", "blue"))
            await until(has_left)
            assert await total() == ("5", "150")
            outsider = a_request(namespace="one", quota="team", metrics={GPU: "1"})
            assert (await api.create(outsider)).status == 422

            assert (await decide(api, "Deny")).status == 200
            assert await total() == ("3", "100")
            assert (await api.create(claim("small", 1))).status == 403
        assert_exact(own_etcd_url)
