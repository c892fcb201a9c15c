"""Reads etcd's history of a prefix, revision by revision, and passes it to a verifier."""

import asyncio
from collections.abc import AsyncGenerator, Callable, Sequence
from contextlib import aclosing
from dataclasses import dataclass

from apis.garden.storage_keys import HISTORY
from apis.meta.storage.keys import INTERNAL
from apis.meta.storage.record import Record
from quotaapi.cli.verify.stored_objects import LedgerViolation
from quotaapi.cli.verify.verifier import Verifier
from storage.interface import Backend, Expired, RawEvent
from storage.paging import read_pages

IDLE_SECONDS = 1.0
"""After this long without events, the verifier's data is compared with the content of etcd."""
LONGEST_IDLE_SECONDS = 8.0
"""Every new watch makes etcd search its history from the start, which takes a while if it is busy. So each
further watch without events may take twice as long, up to this. The limit is below the time after which
`storage.etcd.watch` writes the progress key, since a verification must not write."""
IDLE_ROUNDS = 12
"""Watches in a row without events, after which the verification fails."""
_PAGE_KEYS = 500


class Unreadable(Exception):
    """The requested history cannot be read completely."""


@dataclass(frozen=True, slots=True)
class RevisionRange:
    """A range of revisions, both included. 0 stands for etcd's oldest as `first`, and its newest as `last`."""

    first: int = 0
    last: int = 0


async def verify(
    backend: Backend,
    span: RevisionRange,
    verifier: Verifier,
    report: Callable[[LedgerViolation], None],
) -> RevisionRange:
    """Checks every revision of a span. Returns the span with its actual limits.

    Raises Unreadable, StorageError, Unavailable.
    """
    newest = await backend.current_revision()
    last = span.last or newest
    first = span.first or await _oldest(backend, last)
    if first > last:
        raise Unreadable(f"revision {first} is after revision {last}")
    if last > newest:
        raise Unreadable(f"revision {last} does not exist yet: the newest is {newest}")
    try:
        violations = verifier.load(first, await _read_all(backend, first))
        async for page in read_pages(backend, HISTORY, revision=first, max_keys=_PAGE_KEYS):
            verifier.spending.add_history(page)
    except Expired:
        oldest = await _oldest(backend, newest)
        raise Unreadable(
            f"revision {first} is compacted: the oldest that etcd has is {oldest}"
        ) from None
    for violation in (*violations, *verifier.check_history(first)):
        report(violation)
    await _follow(backend, RevisionRange(first, last), verifier, report)
    if not (verifier.versions or verifier.statistics.changes):
        raise Unreadable(f"there are no keys from revision {first} to {last}")
    return RevisionRange(first, last)


async def _oldest(backend: Backend, last: int) -> int:
    """Returns the oldest revision that is not compacted, found by bisection, since etcd does not report it."""
    low, high = 1, last
    while low < high:
        middle = (low + high) // 2
        try:
            await backend.range("", limit=1, revision=middle)
        except Expired:
            low = middle + 1
        else:
            high = middle
    return low


async def _read_all(backend: Backend, revision: int) -> Sequence[Record]:
    """Returns everything but the history of spending, which may be many times as large."""
    found: list[Record] = []
    async for page in read_pages(backend, "", revision=revision, max_keys=_PAGE_KEYS):
        found += (record for record in page if record.key < HISTORY)
        if page and page[-1].key >= HISTORY:
            break
    return found


async def _follow(
    backend: Backend,
    span: RevisionRange,
    verifier: Verifier,
    report: Callable[[LedgerViolation], None],
) -> None:
    """Applies every revision after the first, up to the last.

    The last revision may have no event, if a client wrote outside the prefix. So the end is also
    reached when no more events arrive and the verifier's data equals the content of etcd at the last
    revision.
    """
    reached, idle = span.first, 0
    while reached < span.last:
        before = reached
        # A watch without events is closed, and the next one continues after the same revision.
        idle_seconds = min(IDLE_SECONDS * 2**idle, LONGEST_IDLE_SECONDS)
        async with aclosing(_history(backend, reached, idle_seconds)) as history:
            async for revision, events in history:
                if revision > span.last:
                    return
                reached = max(reached, revision)
                for violation in _check(verifier, revision, events):
                    report(violation)
                if reached == span.last:
                    return
        if await _is_complete(backend, span.last, verifier):
            return
        idle = idle + 1 if reached == before else 0
        if idle == IDLE_ROUNDS:
            raise Unreadable(f"no history after revision {reached}")


def _check(verifier: Verifier, revision: int, events: Sequence[RawEvent]) -> list[LedgerViolation]:
    """Returns the violations of a revision, including wrong positions of events, by which watches resume."""
    if not events:
        return []
    found = verifier.apply(revision, [(event.key, event.record) for event in events])
    for index, event in enumerate(events):
        if event.position != index:
            found.append(
                LedgerViolation(revision, event.key, "position", str(index), str(event.position))
            )
            verifier.statistics.violations += 1
    return found


async def _history(
    backend: Backend, after: int, idle_seconds: float
) -> AsyncGenerator[tuple[int, Sequence[RawEvent]], None]:
    """Yields the events after a revision, until there has been none for `idle_seconds`."""
    events = backend.events(after)
    while True:
        try:
            async with asyncio.timeout(idle_seconds):
                batch = await anext(events)
        except (TimeoutError, StopAsyncIteration):
            return
        yield batch


async def _is_complete(backend: Backend, last: int, verifier: Verifier) -> bool:
    stored = {r.key: r.mod_revision for r in await _read_all(backend, last)}
    read = verifier.versions
    return _without_internal(stored) == _without_internal(read)


def _without_internal(versions: dict[str, int]) -> dict[str, int]:
    return {key: v for key, v in versions.items() if not key.startswith(INTERNAL)}
