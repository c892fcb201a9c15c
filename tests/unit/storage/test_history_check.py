"""The check for a restore that precedes a watch's final bookmark."""

import asyncio
import math
from collections.abc import AsyncIterator
from unittest.mock import AsyncMock

import pytest

from storage.cache import history_check
from storage.stack import Stack
from tests.helpers.etcd.storage_kit import SHOOTS, running
from tests.helpers.fakes.memory_backend import MemoryBackend
from tests.helpers.waiting import until


@pytest.fixture
def read(monkeypatch: pytest.MonkeyPatch) -> AsyncMock:
    read = AsyncMock(return_value=True)
    monkeypatch.setattr(MemoryBackend, "confirm_history", read)
    return read


@pytest.fixture
async def stack() -> AsyncIterator[Stack]:
    backend = MemoryBackend()
    async with running(backend, backend.commit) as stack:
        yield stack


async def end_a_watch(stack: Stack) -> bool:
    async with stack.reader.watch(SHOOTS, 0, None) as watch:
        return await watch.confirm_history()


@pytest.mark.parametrize(("reuse_seconds", "reads"), [(math.inf, 2), (0, 3)])
async def test_watches_share_a_recent_confirmation_but_no_failure(
    stack: Stack, read: AsyncMock, monkeypatch: pytest.MonkeyPatch, reuse_seconds: float, reads: int
) -> None:
    monkeypatch.setattr(history_check, "REUSE_SECONDS", reuse_seconds)
    read.side_effect = [False, True, True]

    assert [await end_a_watch(stack) for _ in range(3)] == [False, True, True]
    assert read.call_count == reads


async def test_a_silent_etcd_confirms_nothing(stack: Stack, read: AsyncMock, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(history_check, "TIMEOUT_SECONDS", 0)
    read.side_effect = asyncio.Event().wait

    assert not any(await asyncio.gather(end_a_watch(stack), end_a_watch(stack)))


@pytest.mark.usefixtures("read")
async def test_the_new_history_confirms_no_watch_from_before_a_reload(stack: Stack) -> None:
    async with stack.reader.watch(SHOOTS, 0, None) as watch:
        stack.reflector.force_relist()
        assert not await watch.confirm_history()
        await until(lambda: stack.reflector.loads == 2)
        assert not await watch.confirm_history()

    assert await end_a_watch(stack)
