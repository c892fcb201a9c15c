"""An etcd that is busy takes long to find a long history: the verification waits, but not forever."""

import asyncio
from collections.abc import AsyncGenerator, Sequence
from contextlib import aclosing

import pytest

from apis.garden.storage_keys import quota_references_key
from apis.meta.storage.record import Header
from apis.meta.storage.transaction import Put, Transaction
from quotaapi.cli.verify import revisions
from quotaapi.cli.verify.revisions import RevisionRange, Unreadable, verify
from quotaapi.cli.verify.verifier import Verifier
from storage.interface import RawEvent
from tests.helpers.fakes.memory_backend import MemoryBackend

REVISIONS = 5


class Busy(MemoryBackend):
    """Each watch begins after `delay_seconds`."""

    def __init__(self, delay_seconds: float) -> None:
        super().__init__()
        self._delay_seconds = delay_seconds

    async def events(self, after_revision: int) -> AsyncGenerator[tuple[int, Sequence[RawEvent]], None]:
        await asyncio.sleep(self._delay_seconds)
        async with aclosing(super().events(after_revision)) as found:
            async for batch in found:
                yield batch


async def busy(delay_seconds: float) -> Busy:
    backend = Busy(delay_seconds)
    for number in range(REVISIONS):
        key = quota_references_key("garden", f"quota-{number}")
        await backend.commit(Transaction({key: 0}, [Put(key, b"{}", Header(count=0))]))
    return backend


@pytest.fixture(autouse=True)
def _short_times(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(revisions, "IDLE_SECONDS", 0.001)
    monkeypatch.setattr(revisions, "LONGEST_IDLE_SECONDS", 0.2)


async def test_a_slow_history_is_read_completely() -> None:
    backend = await busy(0.05)
    verifier = Verifier()

    span = await verify(backend, RevisionRange(1), verifier, lambda _violation: None)

    assert span.last == backend.revision
    assert verifier.statistics.revisions == REVISIONS + 1


async def test_a_history_that_never_arrives_fails_the_verification() -> None:
    backend = await busy(60)

    async with asyncio.timeout(20):
        with pytest.raises(Unreadable, match=r"history .*revision 1\b"):
            await verify(backend, RevisionRange(1), Verifier(), lambda _violation: None)
