"""A rollout and a rollback of two replicas, in the order in which the chart's Deployment replaces its pods.

A new pod is started and gets connections when it is ready. Then an old pod gets no more new connections; preStop gives
the Service the time for this. Only then it gets SIGTERM. Meanwhile the next new pod starts.
"""

import asyncio
import random
from collections.abc import AsyncIterator, Sequence
from contextlib import ExitStack, asynccontextmanager, suppress
from pathlib import Path

import aiohttp
import pytest

from tests.faults.load import Load, create_quotas
from tests.helpers.clients.api import Api
from tests.helpers.etcd.inspection import assert_exact, running_etcd
from tests.helpers.server.process import ServerProcess

pytestmark = [pytest.mark.integration, pytest.mark.slow, pytest.mark.timeout(900)]

TOKEN = "rollout"


class Service:
    """Forwards each new connection to one of its endpoints, and keeps it there, as kube-proxy does."""

    def __init__(self) -> None:
        self.endpoints: list[int] = []
        """Ports of the pods that are ready."""
        self._random = random.Random(3)

    @asynccontextmanager
    async def client(self) -> AsyncIterator[Api]:
        """A client that retries nothing."""
        server = await asyncio.start_server(self._serve, "127.0.0.1")
        port = server.sockets[0].getsockname()[1]
        session = aiohttp.ClientSession(
            f"https://127.0.0.1:{port}",
            connector=aiohttp.TCPConnector(ssl=False),
            headers={"Authorization": f"Bearer {TOKEN}"},
        )
        session._retry_connection = False
        async with server, session:
            yield Api(session)

    async def _serve(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        port = self._random.choice(self.endpoints)
        with suppress(OSError):
            answers, requests = await asyncio.open_connection("127.0.0.1", port)
            await asyncio.gather(_forward(reader, requests), _forward(answers, writer))


async def _forward(source: asyncio.StreamReader, target: asyncio.StreamWriter) -> None:
    try:
        while chunk := await source.read(1 << 16):
            target.write(chunk)
            await target.drain()
    finally:
        target.close()


async def replace(service: Service, load: Load, old: Sequence[ServerProcess], new: Sequence[ServerProcess]) -> None:
    """maxSurge: 1, maxUnavailable: 0."""

    async def terminate(pod: ServerProcess) -> None:
        service.endpoints.remove(pod.port)
        await load.some_answers(50)
        await asyncio.to_thread(pod.stop)

    async with asyncio.TaskGroup() as ending:
        for before, after in zip(old, new, strict=True):
            await asyncio.to_thread(after.start)
            service.endpoints.append(after.port)
            ending.create_task(terminate(before))


async def test_no_write_fails_during_a_rollout_and_a_rollback(tmp_path: Path) -> None:
    service = Service()

    def pods(generation: str, etcd_url: str) -> Sequence[ServerProcess]:
        return [
            ServerProcess(tmp_path / f"{generation}-{number}", etcd_servers=etcd_url, tokens={TOKEN: "admin"})
            for number in range(2)
        ]

    with running_etcd(tmp_path / "etcd") as etcd, ExitStack() as at_end:
        old = pods("old", etcd.endpoint)
        new = pods("new", etcd.endpoint)
        for pod in (*old, *new):
            at_end.callback(pod.kill9)
        for pod in old:
            await asyncio.to_thread(pod.start)
            service.endpoints.append(pod.port)
        async with service.client() as api:
            await create_quotas(api)
            load = Load([api], seed=5)
            async with load.running():
                await load.some_answers(50)
                await replace(service, load, old, new)
                await load.some_answers(50)
                await replace(service, load, new, old)
                await load.some_answers(50)

            problems = load.checker.reconcile(await api.items("Shoot"))
            assert not problems, problems[:10]
            failed = [what for what in load.checker.counts if what.endswith(("answer", "504"))]
            assert failed == [], load.checker.summary()
        assert_exact(etcd.endpoint)
