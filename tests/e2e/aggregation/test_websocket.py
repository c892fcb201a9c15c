"""A watch over a WebSocket behaves the same for our Quotas as for kube-apiserver's own ConfigMaps."""

import base64
import ssl
from collections.abc import AsyncIterator
from dataclasses import dataclass, replace
from typing import Any
from uuid import uuid4

import aiohttp
import pytest
from aiohttp import WSCloseCode, WSMsgType

from tests.helpers.clients.api import Api, Object
from tests.helpers.kubernetes.cluster import RealCluster
from tests.helpers.kubernetes.people import wait_allowed
from tests.helpers.objects.builders import a_core, a_quota
from tests.helpers.server.process import GROUP_PATH

pytestmark = [pytest.mark.e2e, pytest.mark.timeout(600)]

SECONDS = 60
ORIGIN = "https://example.com"
"""kube-apiserver refuses a handshake without an origin."""


@dataclass
class Collection:
    """The objects of one kind in a new namespace. `version` is from before the test."""

    api: Api
    path: str
    template: Object
    version: str

    def watch(self, session: aiohttp.ClientSession | None = None, query: str = "", **options: Any) -> Any:
        url = f"{self.path}?watch=1&resourceVersion={self.version}&labelSelector=watched{query}"
        return (session or self.api.session).ws_connect(url, origin=ORIGIN, **options)

    async def create(self, name: str, note: str = "") -> None:
        metadata = {"name": name, "labels": {"watched": "yes"}, "annotations": {"note": note}}
        answer = await self.api.request("POST", self.path, self.template | {"metadata": metadata})
        assert answer.status == 201, answer


@pytest.fixture(params=["quotas", "configmaps"])
async def collection(request: pytest.FixtureRequest, api: Api) -> AsyncIterator[Collection]:
    namespace = f"websocket-{uuid4().hex[:8]}"
    await api.request("POST", "/api/v1/namespaces", a_core("Namespace", namespace))
    group, template = (GROUP_PATH, a_quota()) if request.param == "quotas" else ("/api/v1", a_core("ConfigMap", "a"))
    path = f"{group}/namespaces/{namespace}/{request.param}"
    created = await api.request("POST", path, template | {"metadata": {"name": "unwatched"}})
    yield Collection(api, path, template, created.body["metadata"]["resourceVersion"])
    await api.request("DELETE", f"/api/v1/namespaces/{namespace}")


async def test_the_contract_of_a_watch_over_a_websocket(collection: Collection, cluster: RealCluster) -> None:
    await check_events_and_pings(collection)
    await check_tables(collection)
    await check_timeout(collection)
    if collection.template["kind"] == "Quota":  # On the tests' etcd, kube-apiserver can't send initial events.
        await check_initial_events(collection)
    await check_refusals(collection, cluster)
    await check_token_in_subprotocol(collection, cluster)


async def check_events_and_pings(collection: Collection) -> None:
    note = "ü" * 50_000
    async with collection.watch(autoping=False) as client:
        await client.send_str("ignored")
        await client.ping(b"hello")
        pong = await client.receive(SECONDS)
        assert (pong.type, pong.data) == (WSMsgType.PONG, b"hello")

        await collection.create("a", note)
        await collection.api.request("DELETE", f"{collection.path}/a")
        events = [await client.receive_json(timeout=SECONDS)]
        while events[-1]["type"] != "DELETED":
            events.append(await client.receive_json(timeout=SECONDS))

    assert events[0]["type"] == "ADDED"
    assert {event["object"]["metadata"]["annotations"]["note"] for event in events} == {note}


async def check_tables(collection: Collection) -> None:
    async with collection.watch(headers={"Accept": "application/json;as=Table;g=meta.k8s.io;v=v1"}) as client:
        table = (await client.receive_json(timeout=SECONDS))["object"]

    assert (table["kind"], table["rows"][0]["cells"][0]) == ("Table", "a")


async def check_timeout(collection: Collection) -> None:
    async with collection.watch(query="&timeoutSeconds=1") as client:
        while (message := await client.receive(SECONDS)).type is WSMsgType.TEXT:
            pass

    assert (message.type, message.data) == (WSMsgType.CLOSE, WSCloseCode.OK)


async def check_initial_events(collection: Collection) -> None:
    await collection.create("b")
    query = "&sendInitialEvents=true&resourceVersionMatch=NotOlderThan&allowWatchBookmarks=true"
    version = (await collection.api.request("GET", collection.path)).body["metadata"]["resourceVersion"]
    async with replace(collection, version=version).watch(query=query) as client:
        added, bookmark = [await client.receive_json(timeout=SECONDS) for _ in range(2)]

    assert (added["type"], added["object"]["metadata"]["name"]) == ("ADDED", "b")
    assert bookmark["object"]["metadata"]["annotations"] == {"k8s.io/initial-events-end": "true"}


async def check_refusals(collection: Collection, cluster: RealCluster) -> None:
    async with cluster.session(user="stranger") as stranger:
        for session, query, status in [(stranger, "", 403), (None, "&fieldSelector=unknown%3Dx", 400)]:
            with pytest.raises(aiohttp.WSServerHandshakeError) as refusal:
                await collection.watch(session, query)
            assert refusal.value.status == status


async def check_token_in_subprotocol(collection: Collection, cluster: RealCluster) -> None:
    """A browser can't set the header `Authorization`, so it sends its token as a subprotocol."""
    namespace = collection.path.split("/")[-2]
    for command in (
        "create serviceaccount browser",
        "create role watch --verb=watch --resource=configmaps,quotas.garden.sapcloud.io",
        f"create rolebinding watch --role=watch --serviceaccount={namespace}:browser",
    ):
        cluster.kubectl("-n", namespace, *command.split())
    token = cluster.kubectl("-n", namespace, "create", "token", "browser").stdout.strip()
    wait_allowed(cluster, cluster.kubeconfig(namespace, token=token.decode()), "watch", "configmaps", "-n", namespace)
    encoded = base64.urlsafe_b64encode(token).decode().rstrip("=")
    protocols = (f"base64url.bearer.authorization.k8s.io.{encoded}", "base64.binary.k8s.io")
    tls = ssl.create_default_context(cafile=cluster.kube.path)

    async with (
        aiohttp.ClientSession(cluster.url, connector=aiohttp.TCPConnector(ssl=tls)) as browser,
        collection.watch(browser, protocols=protocols) as client,
    ):
        assert client.protocol == "base64.binary.k8s.io"
        assert (await client.receive_json(timeout=SECONDS))["type"] == "ADDED"
