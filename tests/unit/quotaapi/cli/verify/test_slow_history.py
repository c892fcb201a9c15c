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
from tests.helpers.fakes.clock import VirtualLoop
from tests.helpers.fakes.memory_backend import MemoryBackend

REVISIONS = 5


class Busy(MemoryBackend):
    """Each watch begins after `delay_seconds`."""

    def __init__(self, delay_seconds: float) -> None:
        super().__init__()
        self._delay_seconds = delay_seconds

    async def events(self, after_revision: int) -> AsyncGenerator[tuple[int, Sequence[RawEvent]]]:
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


def test_a_slow_history_is_read_completely() -> None:
    verifier = Verifier()

    with asyncio.Runner(loop_factory=VirtualLoop) as runner:
        backend = runner.run(busy(revisions.LONGEST_IDLE_SECONDS / 4))
        span = runner.run(verify(backend, RevisionRange(1), verifier, lambda _violation: None))

    assert span.last == backend.revision
    assert verifier.statistics.revisions == REVISIONS + 1


def test_a_history_that_never_arrives_fails_the_verification() -> None:
    with asyncio.Runner(loop_factory=VirtualLoop) as runner:
        backend = runner.run(busy(revisions.LONGEST_IDLE_SECONDS * 100))

        with pytest.raises(Unreadable, match=r"history .*revision 1\b"):
            runner.run(verify(backend, RevisionRange(1), Verifier(), lambda _violation: None))
