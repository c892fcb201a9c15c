"""Reads the past changes under a key prefix from etcd, revision by revision, and passes them to a verifier."""

import asyncio
from collections.abc import AsyncGenerator, AsyncIterator, Callable, Iterable, Sequence
from contextlib import aclosing
from dataclasses import dataclass

from apis.meta.storage.keys import INTERNAL, UNCACHED
from apis.meta.storage.record import Record
from quotaapi.cli.progress import ShowProgress, no_progress
from quotaapi.cli.verify.stored_objects import LedgerViolation
from quotaapi.cli.verify.verifier import Verifier
from storage.interface import Backend, Expired, RawEvent
from storage.paging import read_pages

IDLE_SECONDS = 1.0
"""How long to wait for the next event before checking whether the verifier has already seen every change."""
LONGEST_IDLE_SECONDS = 8.0
"""The maximum time to wait for events on one watch.

Every new watch makes etcd search its history from the start, which takes a while if etcd is busy. So the wait
doubles after each watch without events, up to this limit.

The limit must stay low, because `storage.etcd.watch` writes a progress key when a watch has been quiet for
too long, and a verification must not write anything.
"""
IDLE_ROUNDS = 12
"""The verification fails after this many consecutive watches without events."""


class Unreadable(Exception):
    """Raised when the requested revisions can't be read completely."""


class Compacted(Unreadable):
    """Raised when the first revision has been compacted."""


@dataclass(frozen=True, slots=True)
class RevisionRange:
    """An inclusive range of etcd revisions. A `first` of 0 means the oldest revision, and a `last` of 0 the newest."""

    first: int = 0
    last: int = 0


async def verify(
    backend: Backend,
    span: RevisionRange,
    verifier: Verifier,
    report: Callable[[LedgerViolation], None],
    *,
    with_history: bool = False,
    show: ShowProgress = no_progress,
) -> RevisionRange:
    """Checks every revision in `span`, and returns the range that was actually checked.

    If `with_history` is set, it also reads the whole history of spending, as of the last revision. The older
    the store is, the longer this takes. Raises Unreadable, StorageError and Unavailable.
    """
    newest = await backend.current_revision()
    last = span.last or newest
    first = span.first or await _oldest(backend, last)
    if first > last:
        raise Unreadable(f"revision {first} is after revision {last}")
    if last > newest:
        raise Unreadable(f"revision {last} does not exist yet: the newest is {newest}")
    show("Checking the stored objects", 0, 0)
    try:
        async for page in _read_present(backend, first):
            verifier.add(page)
    except Expired:
        oldest = await _oldest(backend, newest)
        raise Compacted(f"revision {first} has been compacted: the oldest available revision is {oldest}") from None
    for violation in verifier.load(first):
        report(violation)
    await _follow(backend, RevisionRange(first, last), verifier, report, show)
    if with_history:
        show("Checking the history of the bill", 0, 0)
        for violation in await _check_history(backend, last, verifier):
            report(violation)
    if not (verifier.versions or verifier.statistics.changes):
        raise Unreadable(f"there are no keys from revision {first} to {last}")
    return RevisionRange(first, last)


async def _oldest(backend: Backend, last: int) -> int:
    """Returns the oldest revision that isn't compacted. etcd doesn't report it, so this uses binary search."""
    low = 1
    high = last
    while low < high:
        middle = (low + high) // 2
        try:
            await backend.range("", limit=1, revision=middle)
        except Expired:
            low = middle + 1
        else:
            high = middle
    return low


def _read_present(backend: Backend, revision: int) -> AsyncIterator[Sequence[Record]]:
    """Yields all records at a revision, except for the spending of past days.

    That history can be many times larger than the rest.
    """
    return read_pages(backend, "", revision=revision, end_before=UNCACHED)


async def _look_up(backend: Backend, keys: Iterable[str], revision: int) -> dict[str, Record]:
    """Returns the records that existed under `keys` at a past revision."""
    found: dict[str, Record] = {}
    for key in keys:
        page = await backend.range(key, end_before=key + "\0", revision=revision)
        found.update((record.key, record) for record in page.records)
    return found


async def _check_history(backend: Backend, revision: int, verifier: Verifier) -> list[LedgerViolation]:
    check = verifier.history_check(revision)
    async for page in read_pages(backend, UNCACHED, revision=revision):
        check.add(page)
    check.finish()
    return verifier.counted(check.findings)


async def _follow(
    backend: Backend,
    span: RevisionRange,
    verifier: Verifier,
    report: Callable[[LedgerViolation], None],
    show: ShowProgress,
) -> None:
    """Watches etcd, and passes each revision to the verifier.

    It starts after `span.first`, and ends with `span.last`.

    The watch only delivers revisions that changed one of quotaapi's keys, so `span.last` might never arrive.
    Whenever events stop arriving, this function therefore compares the verifier's data with etcd's data at
    `span.last`. If they match, nothing is missing, and it returns.
    """
    reached = span.first
    idle = 0
    while reached < span.last:
        before = reached
        # A watch without events is closed, and the next one continues after the same revision.
        idle_seconds = min(IDLE_SECONDS * 2**idle, LONGEST_IDLE_SECONDS)
        async with aclosing(_history(backend, reached, idle_seconds)) as history:
            async for revision, events in history:
                if revision > span.last:
                    return
                reached = max(reached, revision)
                show("Checking the revisions", reached - span.first, span.last - span.first)
                for violation in await _check(backend, verifier, revision, events):
                    report(violation)
                if reached == span.last:
                    return
        if await _is_complete(backend, span.last, verifier):
            return
        idle = idle + 1 if reached == before else 0
        if idle == IDLE_ROUNDS:
            raise Unreadable(f"no history after revision {reached}")


async def _check(
    backend: Backend, verifier: Verifier, revision: int, events: Sequence[RawEvent]
) -> list[LedgerViolation]:
    """Checks one revision, and returns its violations.

    It also checks that the revision's events are numbered 0, 1, 2 and so on in their `position` field. That
    number is part of an object's resourceVersion, so a wrong one would make a client's watch resume at the
    wrong place.
    """
    if not events:
        return []
    changes = [(event.key, event.record) for event in events]
    history = await _look_up(backend, verifier.wanted_history(changes), revision - 1)
    found = verifier.apply(revision, changes, history)
    for index, event in enumerate(events):
        if event.position != index:
            found.append(LedgerViolation(revision, event.key, "position", str(index), str(event.position)))
            verifier.statistics.violations += 1
    return found


async def _history(backend: Backend, after: int, idle_seconds: float) -> AsyncGenerator[tuple[int, Sequence[RawEvent]]]:
    """Yields the events after a revision, and stops once no event has arrived for `idle_seconds`."""
    events = backend.events(after)
    while True:
        try:
            async with asyncio.timeout(idle_seconds):
                batch = await anext(events)
        except TimeoutError, StopAsyncIteration:
            return
        yield batch


async def _is_complete(backend: Backend, last: int, verifier: Verifier) -> bool:
    """Returns whether the verifier has caught up with revision `last`.

    It has caught up if every object and every ledger has the same version in the verifier as in etcd.
    """
    unseen = sum(not key.startswith(INTERNAL) for key in verifier.versions)
    async for page in _read_present(backend, last):
        for record in page:
            if record.key.startswith(INTERNAL):
                continue
            if verifier.versions.get(record.key) != record.mod_revision:
                return False
            unseen -= 1
    return unseen == 0
