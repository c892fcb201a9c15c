"""The interfaces of storage: reads, lists and watches of records, and the backend below them.

Writes go through `apis.meta.storage.transactor.Transactor`, which `storage.cached_transactor`
implements.
"""

from collections.abc import AsyncGenerator, AsyncIterator, Callable, Collection, Mapping, Sequence
from contextlib import AbstractAsyncContextManager
from dataclasses import dataclass, field
from typing import Protocol

from apis.meta.storage.record import Record
from apis.meta.storage.transaction import Snapshot, Unavailable
from apis.meta.values import Object, valueclass


@valueclass
class Facts:
    """The values of an object that selectors and indexes use, like the result of GetAttrs in
    Kubernetes. `generation` is 0 if the object has none."""

    labels: Mapping[str, str] = field(default_factory=dict)
    fields: Mapping[str, str] = field(default_factory=dict)
    indexes: Mapping[str, tuple[str, ...]] = field(default_factory=dict)
    generation: int = 0


Extract = Callable[[str, Object], Facts]
"""Returns the facts of an object, given its key and the object. Never raises for a stored object."""

Predicate = Callable[[Facts], bool]
"""A compiled label and field selector."""


@dataclass(frozen=True, slots=True, eq=False)
class HiddenIndex:
    """An index of the hidden records under `prefix`; see `Reader.by_hidden_index`. Declare it as a constant.

    `values` returns the values under which a record is found. Hidden records can change thousands of times a second,
    so it is only called if the result of `source` has changed, which must be cheap. Neither function may raise.
    """

    prefix: str
    source: Callable[[Record], object]
    values: Callable[[Record], Collection[str]]


@dataclass(slots=True)
class Event:
    """One change of one key, as watchers of the whole prefix see it.

    `record` is the new value; for a removal the last value, with the version of the removal.
    `previous_facts` are those before the change (None for a new key), `facts` those after it (None
    for a removal): a watcher with a selector derives ADDED, MODIFIED or DELETED from both.
    `previous_record` is the value before the change, None for a new key. If the object leaves a
    watcher's selection, the watcher gets this value.
    """

    record: Record
    facts: Facts | None
    previous_facts: Facts | None
    previous_record: Record | None = None

    @property
    def resource_version(self) -> int:
        return self.record.resource_version

    @property
    def shown_bytes(self) -> int:
        """The size of the largest value that a watcher can get for this event."""
        size = len(self.record.body)
        previous = self.previous_record
        return size if previous is None else max(size, len(previous.body))


EventFilter = Callable[[Event], bool]
"""Decides whether a watch gets an event."""


@valueclass
class ListOptions:
    """The options of a list.

    If `resource_version` is None the list is linearizable, and if it is 0 any cached state will do.
    Other versions are interpreted by `match`: "", "NotOlderThan" or "Exact". A `limit` of 0 means no
    limit.
    """

    resource_version: int | None = None
    match: str = ""
    limit: int = 0
    continue_token: str = ""
    predicate: Predicate | None = None


@dataclass(slots=True, weakref_slot=True)
class Page:
    """A page of records in key order. `continue_token` is empty on the last; `remaining` is None if
    unknown.

    Several lists of one version may share a page.
    """

    records: Sequence[Record]
    resource_version: int
    continue_token: str = ""
    remaining: int | None = None


class StorageError(Exception):
    """A read that failed."""


class Expired(StorageError):
    """The version is compacted, or is from before etcd was restored. Clients get a 410."""


class UnreadableRecord(StorageError, Unavailable):
    """A stored value that this release does not understand. As with Unavailable, nothing was written."""


class TooLargeResourceVersion(StorageError):
    """The requested version is in the future. Clients get a 504 with Retry-After."""

    def __init__(self, requested: int, current: int) -> None:
        super().__init__(f"Too large resource version: {requested}, current: {current}")
        self.requested = requested
        self.current = current


class BadContinueToken(StorageError):
    """The continue token was not made by this server."""


class Subscription(Protocol):
    """A running watch: events in version order, each exactly once."""

    async def next(self, timeout_seconds: float) -> Sequence[Event]:
        """Returns the next events, or none if the time is up first.

        Raises Expired (what comes next is compacted, or of another history of etcd), Unavailable (the
        client has to resume, here later or on another replica).
        """
        ...

    @property
    def progress(self) -> int:
        """The version up to which every matching event was returned."""
        ...


class Reader(Protocol):
    """Gets, lists and watches, from the watch cache if it is new enough."""

    async def get(self, key: str, *, resource_version: int | None = None) -> Record | None:
        """Returns the record of a key, or None. Raises TooLargeResourceVersion and Unavailable.

        If `resource_version` is None the read is linearizable. Otherwise the result is not older than
        that version, so 0 accepts any cached state.
        """
        ...

    async def list(self, prefix: str, options: ListOptions) -> Page:
        """Returns a page. Raises Expired, TooLargeResourceVersion, BadContinueToken and Unavailable."""
        ...

    def watch(
        self,
        prefix: str,
        since: int,
        predicate: Predicate | None,
        *,
        spec_changes_only: bool = False,
    ) -> AbstractAsyncContextManager[Subscription]:
        """Opens a watch of every event after version `since`, or from now on if it is 0.

        With `spec_changes_only`, it leaves out updates that keep an object's generation.

        Raises on entry: TooLargeResourceVersion, Unavailable. If the version is compacted, `next`
        raises Expired. Leaving the block ends the watch.
        """
        ...

    def cached(self, prefix: str, *, not_older_than: int = 0) -> Sequence[Record] | None:
        """Returns the cache's records under a prefix, in key order; None if the cache is not loaded,
        or is older than the version `not_older_than`."""
        ...

    def by_index(
        self, resource: str, index: str, value: str, *, limit: int = 0
    ) -> Sequence[Record]:
        """Returns at most `limit` of the cache's records with an index value, in key order.

        They may be stale: use them for messages and reports, never for decisions.
        """
        ...

    def by_hidden_index(self, index: HiddenIndex, value: str) -> Sequence[Record]:
        """Returns the cache's hidden records with an index value, in key order. They may be stale.

        The first call with an index builds it, and the cache keeps it up to date from then on.
        """
        ...

    def index_values(self, resource: str, index: str) -> Sequence[str]:
        """Returns the values for which `by_index` finds records, like client-go's ListIndexFuncValues."""
        ...

    async def current_version(self) -> int:
        """Returns etcd's current list version, after giving the cache a moment to reach it."""
        ...

    @property
    def synced(self) -> bool:
        """Returns whether the cache is loaded and kept up to date."""
        ...


@valueclass
class RawPage:
    """The result of a range read at one revision.

    `more` is true if the limit left keys out. `count` is the number of keys, including those.
    """

    records: Sequence[Record]
    revision: int
    more: bool
    count: int


@valueclass
class RawEvent:
    """One etcd event; `record` is None for a delete."""

    key: str
    record: Record | None
    mod_revision: int
    position: int


@valueclass
class HistoryEvent:
    """An event of etcd's history, and the value before it, or None."""

    event: RawEvent
    before: Record | None


class Restores(Protocol):
    """The part of `storage.restore_detection.RestoreDetector` that the watch cache uses."""

    on_restore: Callable[[], None]

    def read_shows_restore(self, seen: int, current: int) -> bool: ...


class Backend(Protocol):
    """The reads of etcd, implemented by `storage.etcd.store`. Keys are relative to the server's
    prefix."""

    @property
    def restores(self) -> Restores: ...

    async def read(self, keys: Collection[str]) -> tuple[int, dict[str, Snapshot]]:
        """Returns the current revision and all `keys` at it, linearizably. Raises Unavailable."""
        ...

    async def range(
        self,
        prefix: str,
        *,
        start_after: str = "",
        end_before: str = "",
        limit: int = 0,
        revision: int = 0,
    ) -> RawPage:
        """Returns the keys under `prefix` in order: at a past revision, or linearizably if `revision`
        is 0.

        `start_after` and `end_before` narrow the range, and are not part of it. etcd counts the whole range whatever
        the `limit`, so read a long one with `storage.paging.read_pages`.

        Raises Expired (compacted), TooLargeResourceVersion (future), Unavailable.
        """
        ...

    async def current_revision(self) -> int:
        """Returns etcd's revision, linearizably. Concurrent callers share one request. Raises
        Unavailable."""
        ...

    def events(self, after_revision: int) -> AsyncIterator[tuple[int, Sequence[RawEvent]]]:
        """Yields each revision after `after_revision` with all its events under the prefix.

        A revision without events reports progress. Ends with Unavailable, after which the caller
        resumes, or with Expired if the events are compacted or etcd was restored.
        """
        ...

    def history(
        self, after_revision: int, until_revision: int
    ) -> AsyncGenerator[tuple[int, Sequence[HistoryEvent]], None]:
        """Yields past revisions with their events and the values before them.

        etcd must have reached `until_revision`. That revision or a later one is delivered, and then
        the caller closes the generator (`aclosing`).

        Raises Expired if an event or a value before it is compacted, UnreadableRecord and
        Unavailable.
        """
        ...
