"""Which creates the client sends again when the connection breaks before the response."""

import time

import pytest
from aiohttp import web
from aiohttp.test_utils import RawTestServer

from apis.meta.encoding import codec
from quotaapi.kube.api_client import KubeClient
from quotaapi.kube.errors import KubeUnavailable


@pytest.mark.parametrize(
    ("metadata", "query", "attempts"),
    [
        ({"generateName": "a-"}, {}, 1),
        ({"generateName": "a-"}, {"dryRun": "All"}, 2),
        ({"generateName": "a-", "name": "a-1"}, {}, 2),
    ],
)
async def test_a_create_is_repeated_only_if_it_cannot_store_a_second_object(
    metadata, query, attempts, tmp_path
) -> None:
    received = []

    async def drop(request: web.BaseRequest) -> web.Response:
        received.append(await request.read())
        assert request.transport is not None
        request.transport.abort()
        return web.Response()

    async with RawTestServer(drop) as server:
        config = {
            "current-context": "a",
            "contexts": [{"name": "a", "context": {"cluster": "a"}}],
            "clusters": [{"name": "a", "cluster": {"server": f"http://127.0.0.1:{server.port}"}}],
        }
        (tmp_path / "config").write_bytes(codec.encode(config))
        client = await KubeClient.connect(tmp_path / "config", time.monotonic)
        try:
            with pytest.raises(KubeUnavailable) as raised:
                await client.request("POST", "/api/v1/namespaces", {"metadata": metadata}, query=query)
        finally:
            await client.close()

    assert (len(received), raised.value.response_lost) == (attempts, True)
