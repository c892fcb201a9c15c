"""A server that starts while kube-apiserver's clock is wrong."""

from datetime import UTC, datetime

from apis.meta.types.times import parse_rfc3339
from tests.helpers.objects.builders import a_quota

USER = {"Authorization": "Bearer secret"}


async def test_a_server_does_not_start_before_the_time_in_its_store(server, cluster, namespace, monkeypatch) -> None:
    async def creation_time(name: str) -> datetime:
        quota = a_quota(name=name, namespace=namespace)
        status, body = await server.ask(f"namespaces/{namespace}/quotas", headers=USER, method="POST", body=quota)
        assert status == 201, body
        return parse_rfc3339(body["metadata"]["creationTimestamp"])

    cluster.tokens["secret"] = {"username": "alice"}
    before = await creation_time("before")
    server.stop()
    monkeypatch.setattr(cluster, "clock_error", -600)
    server.start()

    assert server.logged("this node's time")
    assert before <= await creation_time("after") <= datetime.now(UTC)
