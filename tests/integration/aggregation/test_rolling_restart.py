"""Two replicas are restarted or replaced one after the other while clients use them through the front proxy."""

import asyncio
import ssl
from collections.abc import AsyncGenerator, AsyncIterator, Callable, Iterator, Sequence
from contextlib import aclosing, asynccontextmanager
from pathlib import Path
from typing import Any

import aiohttp
import pytest

from apis.meta.encoding.codec import decode_json
from tests.helpers.objects.builders import a_quota
from tests.helpers.server.aggregated import Authorities, BehindCluster, forwarding
from tests.helpers.server.process import GROUP_PATH
from tests.helpers.waiting import until

pytestmark = [pytest.mark.integration, pytest.mark.timeout(180)]

RETRYABLE = (503, 504)
CLIENTS = 8
QUOTAS = f"{GROUP_PATH}/namespaces/garden/quotas"


Make = Callable[..., BehindCluster]


@pytest.fixture
def make(tmp_path: Path, authorities, cluster_kubeconfig: Path, etcd_url: str) -> Iterator[Make]:
    """Makes a replica, which is not started."""
    made: list[BehindCluster] = []

    def replica(name: str) -> BehindCluster:
        made.append(
            BehindCluster(
                tmp_path / name,
                authorities=authorities,
                kubeconfig=cluster_kubeconfig,
                etcd_servers=etcd_url,
                # The clients create objects for as long as the restarts take, which can exceed the limit for tenants.
                arguments=("--etcd-prefix", f"/{tmp_path.name}", "--max-objects-per-namespace=0"),
            )
        )
        return made[-1]

    yield replica
    for server in made:
        server.kill9()


class Load:
    """Clients that continuously create objects, and one that watches and resumes."""

    def __init__(self, session: aiohttp.ClientSession) -> None:
        self._session = session
        self.failed: list[tuple[int, str]] = []
        self.created: set[str] = set()
        self.seen: list[str] = []
        self.watches = 0
        self._done = asyncio.Event()

    async def client(self, number: int) -> None:
        count = 0
        while not self._done.is_set():
            name = f"q-{number}-{count}"
            count += 1
            while (status := await self._create(name)) in RETRYABLE:  # noqa: ASYNC110 -- a client that polls
                await asyncio.sleep(0.05)
            # A create that got 503 or 504 may have been applied. Then the retry gets 409.
            if status in (201, 409):
                self.created.add(name)

    async def _create(self, name: str) -> int:
        body = a_quota(name=name, namespace="garden")
        async with self._session.post(QUOTAS, json=body) as answer:
            text = await answer.text()
            if answer.status not in (201, 409, *RETRYABLE):
                self.failed.append((answer.status, text))
            return answer.status

    async def watch(self) -> None:
        version = "0"
        while True:
            self.watches += 1
            async with aclosing(self._events(version)) as events:
                async for event in events:
                    assert event["type"] != "ERROR", event
                    version = event["object"]["metadata"]["resourceVersion"]
                    if event["type"] == "ADDED":
                        self.seen.append(event["object"]["metadata"]["name"])

    async def _events(self, version: str) -> AsyncGenerator[Any]:
        params = {"watch": "true", "resourceVersion": version, "allowWatchBookmarks": "true"}
        try:
            async with self._session.get(QUOTAS, params=params) as answer:
                if answer.status != 200:
                    assert answer.status in RETRYABLE
                    await asyncio.sleep(0.05)
                    return
                while line := await answer.content.readline():
                    yield decode_json(line).value
        except aiohttp.ClientPayloadError, aiohttp.ServerDisconnectedError:
            return  # the replica ended: resume

    def finish(self) -> None:
        self._done.set()

    async def wait_created(self, more: int) -> None:
        wanted = len(self.created) + more
        await until(lambda: len(self.created) >= wanted)

    async def wait_seen(self) -> None:
        await until(lambda: self.created <= set(self.seen))


@asynccontextmanager
async def under_load(authorities: Authorities, replicas: Sequence[BehindCluster]) -> AsyncIterator[Load]:
    """Clients write and watch while the block runs. Then no request has failed, and no event was lost."""
    proxy = authorities.proxies.client("front-proxy-client")
    with forwarding(authorities, replicas, proxy) as url:
        trusted = ssl.create_default_context(cafile=authorities.serving.path)
        connector = aiohttp.TCPConnector(ssl=trusted, limit=0)
        headers = {"Test-User": "alice", "Test-Group": "dev"}
        async with aiohttp.ClientSession(url, connector=connector, headers=headers) as session:
            load = Load(session)
            async with asyncio.timeout(150), asyncio.TaskGroup() as tasks:
                watching = tasks.create_task(load.watch())
                clients = [tasks.create_task(load.client(number)) for number in range(CLIENTS)]
                yield load
                await load.wait_created(50)
                load.finish()
                await asyncio.wait(clients)
                await load.wait_seen()
                watching.cancel()
    assert load.failed == []
    assert sorted(load.seen) == sorted(load.created)
    assert load.watches > 1


@pytest.mark.slow
async def test_retries_succeed_and_watches_resume(make: Make, authorities, the_cluster) -> None:
    replicas = [make("one"), make("two")]
    for replica in replicas:
        await asyncio.to_thread(replica.start)
    async with under_load(authorities, replicas) as load:
        for replica in replicas:
            await load.wait_created(50)
            assert await asyncio.to_thread(replica.stop) == 0
            await load.wait_created(50)
            await asyncio.to_thread(replica.start)


@pytest.mark.slow
async def test_a_rollout_and_a_rollback_by_the_deployments_strategy(make: Make, authorities, the_cluster) -> None:
    """maxSurge 1, maxUnavailable 0: one after the other, a new pod becomes ready, and an old one ends."""
    old = [make("one"), make("two")]
    new = [make("three"), make("four")]
    for replica in old:
        await asyncio.to_thread(replica.start)
    async with under_load(authorities, [*old, *new]) as load:
        for ending, coming in (*zip(old, new, strict=True), *zip(new, old, strict=True)):
            await asyncio.to_thread(coming.start)
            await load.wait_created(50)
            assert await asyncio.to_thread(ending.stop) == 0
            await load.wait_created(50)
