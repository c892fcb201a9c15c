"""What the server logs about the meter, and how it keeps its store's ConfigMap in a real kube-apiserver."""

import pytest

from apis.meta.encoding import codec
from tests.helpers.kubernetes.metering import create_pod, pods_in
from tests.helpers.objects.builders import a_pod

pytestmark = pytest.mark.e2e


async def test_pods_that_come_and_go_are_not_logged(metering, server, api) -> None:
    team = metering.team({"pods": "20"})
    metering.start("--reservation-timeout=2s", replicas=2)
    metering.enforce(team.meter("pods"))
    namespace = team.namespaces[0]
    start = len(server.log())

    for number in range(20):
        assert (await create_pod(api, a_pod(f"pod-{number}", namespace))).status == 201
    await team.until_used(api, {"pods": "20"})
    await api.request("DELETE", pods_in(namespace))
    await team.until_used(api, {"pods": "0"})

    lines = [line for line in server.log()[start:].splitlines() if " I quotaapi.http" in line]
    # The cluster's controllers may still be cleaning up after other tests.
    assert [line for line in lines if 'userAgent="quotaapi"' in line and "resp=50" not in line] == []


def test_the_config_map_gets_its_id_back_and_loses_an_owner(environment, cluster, monkeypatch) -> None:
    replica = environment.replica
    monkeypatch.setattr(replica, "arguments", (*replica.arguments, "--store-id-namespace=quotaapi"))
    target = ("configmap", "quotaapi-store", "--namespace=quotaapi")
    uid = cluster.get("serviceaccount", "quotaapi", "--namespace=quotaapi")["metadata"]["uid"]
    owner = {"apiVersion": "v1", "kind": "ServiceAccount", "name": "quotaapi", "uid": uid}
    patch = {"metadata": {"ownerReferences": [owner]}, "data": {"id": "other"}}
    try:
        with replica:
            cluster.wait(lambda: cluster.kubectl("get", *target, check=False).returncode == 0)
            store_id = cluster.get(*target)["data"]["id"]

            cluster.kubectl("patch", *target, "--patch", codec.encode(patch).decode())

            cluster.wait(lambda: "ownerReferences" not in cluster.get(*target)["metadata"])
            assert cluster.get(*target)["data"]["id"] == store_id
            assert replica.is_ready()
    finally:
        cluster.kubectl("delete", *target, "--ignore-not-found")
