"""Encodes watch events as lines of JSON. Each event is encoded only once, however many clients are watching.

Most watches ask for whole objects. The objects are stored as JSON, so their lines are assembled from the
stored bytes without copying them.

Other watches ask for Tables or PartialObjectMetadata, for which the object has to be decoded and converted.
The first of these watches to send an event does the conversion, and caches the line for the others.
"""

from collections.abc import Sequence
from contextlib import suppress
from threading import Lock
from typing import Any, Final

from cachetools import LRUCache

from apis.meta.encoding import codec
from apis.meta.resource import Resource
from apis.meta.storage.record import Record
from apis.meta.values import Object
from quotaapi.apiserver.endpoints.request.negotiation import Representation, Shape
from quotaapi.apiserver.endpoints.response import transform
from quotaapi.apiserver.endpoints.response.streaming import Bytes
from quotaapi.apiserver.endpoints.response.transform import Tables
from storage.interface import Event, Predicate

ADDED: Final = "ADDED"
MODIFIED: Final = "MODIFIED"
DELETED: Final = "DELETED"
INITIAL_EVENTS_END: Final = "k8s.io/initial-events-end"

MAX_CACHED_BYTES: Final = 16 * 1024 * 1024

Change = tuple[str, Record]
"""An event type and its object, as seen by one particular watcher."""


def event_type(event: Event, predicate: Predicate | None) -> str:
    """Returns the event's type as seen by a watcher whose selector is `predicate`.

    The type is ADDED, MODIFIED or DELETED, depending on whether the object matches the selector before and
    after the change. If it matches in neither case, the result is an empty string, and the event shouldn't be
    sent.
    """
    previous = event.previous_facts
    facts = event.facts
    was = previous is not None and (predicate is None or predicate(previous))
    is_ = facts is not None and (predicate is None or predicate(facts))
    if was:
        return MODIFIED if is_ else DELETED
    return ADDED if is_ else ""


def visible_changes(events: Sequence[Event], predicate: Predicate | None) -> list[Change]:
    """Returns an (event type, record) pair for each event that a watcher should receive.

    `predicate` is the watcher's selector.
    """
    return [(kind, _shown(event, kind)) for event in events if (kind := event_type(event, predicate))]


def _line_parts(kind: str, *obj: Bytes) -> tuple[Bytes, ...]:
    return b'{"type":"%b","object":' % kind.encode(), *obj, b"}\n"


def _line(kind: str, obj: Object) -> bytes:
    return b"".join(_line_parts(kind, codec.encode(obj)))


def error_event(status: Object) -> bytes:
    return _line("ERROR", status)


class LineCache:
    """A thread-safe cache of recently encoded Table and PartialObjectMetadata events, shared by all watches."""

    def __init__(self, max_bytes: int = MAX_CACHED_BYTES) -> None:
        self._lines: LRUCache[tuple[str, str, str, int], tuple[bytes, bytes]] = LRUCache(
            max_bytes, getsizeof=lambda entry: len(entry[0]) + len(entry[1])
        )
        self._lock = Lock()

    def get(self, form: str, kind: str, record: Record) -> bytes | None:
        with self._lock:
            body, line = self._lines.get(_cache_key(form, kind, record), (b"", None))
        # Compare the bodies, because after etcd is restored from a backup, a resourceVersion can be reused
        # for different content.
        return line if body == record.body else None

    def put(self, form: str, kind: str, record: Record, line: bytes) -> None:
        # The cache raises ValueError for an entry that exceeds its total size.
        with self._lock, suppress(ValueError):
            self._lines[_cache_key(form, kind, record)] = record.body, line


def _cache_key(form: str, kind: str, record: Record) -> tuple[str, str, str, int]:
    return form, kind, record.key, record.resource_version


class WatchEncoder:
    """Encodes the events of one watch. `tables` is set if the client asked for Tables.

    `form` names the output format that the client asked for, and is used to look up lines in the shared
    cache. Two watches of the same resource share their cached lines if they have the same `form`.
    """

    def __init__(
        self, resource: Resource, representation: Representation, tables: Tables | None, form: str, cache: LineCache
    ) -> None:
        self._resource = resource
        self._version = representation.version
        self._plain = representation.shape is Shape.OBJECT
        self._tables = tables
        self._form = form
        self._cache = cache
        # As in kube-apiserver, only the first event of a watch includes the Table's column definitions.
        self._columns_due = tables is not None

    def bytes_to_decode(self, changes: Sequence[Change]) -> int:
        """Returns how many bytes of stored JSON `encode` would have to decode for these changes.

        The caller uses this to decide whether to run `encode` in a thread.
        """
        if self._plain:
            return 0
        form = self._cached_form()
        return sum(
            len(record.body)
            for kind, record in changes
            if self._columns_due or self._cache.get(form, kind, record) is None
        )

    def encode(self, changes: Sequence[Change]) -> list[Bytes]:
        """Returns the encoded events for the changes, as a list of chunks to be written in order."""
        if not self._plain:
            return [self._converted(kind, record) for kind, record in changes]
        return [part for kind, record in changes for part in _line_parts(kind, *record.json_parts())]

    def _converted(self, kind: str, record: Record) -> bytes:
        columns = self._take_columns()
        form = self._cached_form() + ("/columns" if columns else "")
        line = self._cache.get(form, kind, record)
        if line is None:
            if self._tables is None:
                line = _line(kind, transform.partial(record.object(), self._version))
            else:
                line = _line(kind, self._tables.of_one(record, columns=columns))
            self._cache.put(form, kind, record, line)
        return line

    def _cached_form(self) -> str:
        """Returns the cache key for this watch's output format.

        For Tables, the key includes the current second, because the rows show the objects' ages and soon
        become outdated.
        """
        return self._form if self._tables is None else f"{self._form}/{self._tables.second}"

    def _take_columns(self) -> bool:
        due = self._columns_due
        self._columns_due = False
        return due

    def bookmark(self, resource_version: int, *, ends_initial_events: bool = False) -> bytes:
        """Returns a BOOKMARK event, which gives the resourceVersion from which the watch can be resumed."""
        metadata: dict[str, Any] = {"resourceVersion": str(resource_version)}
        if ends_initial_events:
            metadata["annotations"] = {INITIAL_EVENTS_END: "true"}
        obj: Object = {"kind": self._resource.kind, "apiVersion": self._resource.api_version, "metadata": metadata}
        if self._tables is not None:
            obj = self._tables.of((), metadata, columns=self._take_columns())
        elif not self._plain:
            obj = transform.partial(obj, self._version)
        return _line("BOOKMARK", obj)


def _shown(event: Event, kind: str) -> Record:
    """Returns the object to send with an event.

    If the object still exists but no longer matches the selector, this is the last version that did match.
    """
    if kind == DELETED and event.facts is not None and event.previous_record is not None:
        record = event.record
        previous = event.previous_record
        return Record(record.key, record.mod_revision, record.position, previous.body, previous.header)
    return event.record
