"""Lists and watches of objects whose size and bytes a tenant has chosen, over real HTTP."""

import time
from collections.abc import AsyncIterator

import pytest
from aiohttp import web
from aiohttp.test_utils import RawTestServer

from apis.meta.encoding import codec
from quotaapi.kube.api_client import KubeClient
from quotaapi.kube.listing import MAX_PAGE_BYTES, MAX_PAGE_OBJECTS, list_all

PATH = "/api/v1/pods"
LARGE = 3 * MAX_PAGE_BYTES


class Pods:
    """Serves pods of the given sizes, each with a byte that is not UTF-8. `limits` has those of all lists."""

    def __init__(self) -> None:
        self.sizes: list[int] = []
        self.limits: list[int] = []

    async def handle(self, request: web.BaseRequest) -> web.Response:
        if "watch" in request.query:
            events = (b'{"object":%s}\n' % self._pod(n) for n in range(len(self.sizes)))
            return web.Response(body=b"".join(events))
        start = int(request.query.get("continue", 0))
        self.limits.append(int(request.query["limit"]))
        end = min(start + self.limits[-1], len(self.sizes))
        more = b"%d" % end if end < len(self.sizes) else b""
        items = b",".join(map(self._pod, range(start, end)))
        return web.Response(body=b'{"metadata":{"continue":"%s"},"items":[%s]}' % (more, items))

    def _pod(self, number: int) -> bytes:
        return b'{"number":%d,"f:\xff":"%s"}' % (number, b"x" * self.sizes[number])


@pytest.fixture
def pods() -> Pods:
    return Pods()


@pytest.fixture
async def client(pods: Pods, tmp_path) -> AsyncIterator[KubeClient]:
    async with RawTestServer(pods.handle) as server:
        config = {
            "current-context": "a",
            "contexts": [{"name": "a", "context": {"cluster": "a"}}],
            "clusters": [{"name": "a", "cluster": {"server": f"http://127.0.0.1:{server.port}"}}],
        }
        (tmp_path / "config").write_bytes(codec.encode(config))
        client = await KubeClient.connect(tmp_path / "config", time.monotonic)
        yield client
        await client.close()


async def test_large_objects_are_listed_one_by_one(pods, client) -> None:
    pods.sizes = [*[10] * 20, *[LARGE] * 3, *[10] * 3000]

    numbers, _ = await list_all(client, PATH, {}, lambda pod: pod["number"])

    assert numbers == list(range(len(pods.sizes)))
    assert pods.limits.count(1) >= 3
    assert pods.limits[-1] == MAX_PAGE_OBJECTS


async def test_a_watch_delivers_large_and_small_events(pods, client) -> None:
    pods.sizes = [10, LARGE, 10, 10, LARGE]

    events = [event["object"] async for event in client.watch(PATH, query={}, seconds=60)]

    assert [len(obj["f:\ufffd"]) for obj in events] == pods.sizes
