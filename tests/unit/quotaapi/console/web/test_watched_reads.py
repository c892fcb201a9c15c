"""When a kept list is read again."""

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from typing import cast

import pytest

from apis.meta.values import Object
from quotaapi.console.client.reads import ListRead
from quotaapi.console.web.visitors import Visitor
from quotaapi.console.web.watched_reads import WatchedReads
from quotaapi.kube.api_client import KubeClient
from quotaapi.kube.errors import Forbidden, KubeError, TooManyRequests
from quotaapi.kube.kube_api import KubeResponse


class CountingClient:
    """Every list differs from the one before."""

    def __init__(self, *, refusal: KubeError | None = None) -> None:
        self.lists = 0
        self.changed = asyncio.Event()
        self._refusal = refusal

    def read(self, plural: str = "quotas") -> ListRead:
        return ListRead(Visitor("token", cast("KubeClient", self)), plural)

    async def request(self, *_arguments, **_options) -> KubeResponse:
        self.lists += 1
        return KubeResponse(200, {"metadata": {"resourceVersion": "7"}, "items": [{"n": self.lists}]})

    async def watch(self, _path, **_options) -> AsyncIterator[Object]:
        if self._refusal is not None:
            raise self._refusal
        await self.changed.wait()
        yield {}


@asynccontextmanager
async def watched_reads(capacity: int = 10) -> AsyncIterator[WatchedReads]:
    async with asyncio.TaskGroup() as tasks:
        reads = WatchedReads(tasks, capacity)
        yield reads
        reads.close()


async def test_a_list_is_read_again_only_after_an_event() -> None:
    client = CountingClient()
    async with watched_reads() as reads:
        kept = await reads.get(client.read())
        assert await reads.get(client.read()) is kept
        client.changed.set()
        await kept.outdated
        assert (await reads.get(client.read())).listing.items == [{"n": 2}]


@pytest.mark.parametrize("refusal", [Forbidden, TooManyRequests])
async def test_a_list_is_polled_if_its_watch_is_refused(refusal) -> None:
    client = CountingClient(refusal=refusal("refused"))
    async with watched_reads() as reads:
        await (await reads.get(client.read())).outdated
        assert client.lists == 2


async def test_the_oldest_list_is_evicted_first() -> None:
    client = CountingClient()
    async with watched_reads(capacity=2) as reads:
        kept = [await reads.get(client.read(plural)) for plural in ("quotas", "shoots", "quotausages")]
        assert [entry.outdated.cancelling() for entry in kept] == [1, 0, 0]
