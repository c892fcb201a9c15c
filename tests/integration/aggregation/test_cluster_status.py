"""With RBAC by name, a meter writes its own cluster's status and heartbeats, but cannot hand the name over."""

import pytest

from apis.meta.values import Object
from quotaapi.kube.api_client import MERGE_PATCH
from tests.helpers.objects.builders import a_metered_cluster, an_entry

pytestmark = pytest.mark.integration


async def test_a_meter_only_speaks_for_its_own_cluster(server, cluster) -> None:
    def may(spec: Object) -> bool:
        asked = spec["resourceAttributes"]
        return bool(spec["user"] == "operator" or (asked.get("subresource") and asked.get("name") == spec["user"]))

    async def ask(user: str, method: str, path: str, body: Object) -> tuple[int, Object]:
        pair = server.authorities.users.client(user, "users")
        headers = {"Content-Type": MERGE_PATCH if method == "PATCH" else "application/json"}
        answer = await server.ask(f"meteredclusters{path}", pair=pair, method=method, headers=headers, body=body)
        return answer[0], answer[1]

    async def report(user: str, uid: str | None) -> int:
        return (await ask(user, "PATCH", "/north/status", {"status": {"clusterUID": uid, "meters": [an_entry()]}}))[0]

    cluster.may = may
    assert (await ask("operator", "POST", "", a_metered_cluster("north", namespaces=["maps"])))[0] == 201

    assert await report("south", "1") == 403
    assert [await report("north", uid) for uid in ("1", "1", "2", None)] == [200, 200, 403, 403]
    assert await report("operator", "2") == 200

    lifted = {"spec": {"namespaces": ["*"]}}
    assert (await ask("north", "PATCH", "/north", lifted))[0] == 403
    assert (await ask("north", "PATCH", "/north/status", lifted))[1]["spec"]["namespaces"] == ["maps"]

    heartbeat = {"meters": ["pods", "made-up"]}
    assert (await ask("south", "PUT", "/north/heartbeat", heartbeat))[0] == 403
    assert (await ask("north", "PUT", "/north/heartbeat", heartbeat))[1]["meters"] == ["pods"]
    assert (await ask("north", "PUT", "/north/heartbeat", {"meters": "pods"}))[0] == 422
    await ask("operator", "DELETE", "/north", {})
