"""Keeps a copy of a collection: lists it, then watches it from there, like client-go's informer.

Each object is converted as it arrives, so only what the caller needs stays in memory. While the collection cannot be
read, the copy stays as it is, even after a 404: that may come from a proxy without a backend, and must neither turn
policies off nor release claims. Callbacks are synchronous, so other tasks see only consistent states.
"""

import asyncio
import logging
import time
from collections.abc import Awaitable, Callable, Mapping
from contextlib import aclosing
from http import HTTPStatus
from typing import TYPE_CHECKING, Final, Generic, TypeVar

from apis.meta.backoff import Backoff
from apis.meta.unstructured import text_at
from apis.meta.values import Object
from quotaapi.kube.errors import Forbidden, KubeError, NotFound
from quotaapi.kube.keys import Key, key_of
from quotaapi.kube.listing import list_all

if TYPE_CHECKING:  # A stand-alone server does not load the `kubernetes` library.
    from quotaapi.kube.api_client import KubeClient

_log = logging.getLogger(__name__)

T = TypeVar("T")

WATCH_SECONDS: Final = 300
PAUSE_SECONDS: Final = 1.0
"""The shortest pause between two lists, so that watches that end at once do not become a busy loop."""
LONGEST_PAUSE_SECONDS: Final = 10.0
"""This is also the longest time that this server stays unready after kube-apiserver has restarted."""


class RetryPauses:
    """Pauses between attempts to read `subject` from a cluster. They double, and each new cause is logged once.

    Errors of the `expected` types are logged as information instead of as warnings.
    """

    def __init__(self, subject: str, expected: tuple[type[Exception], ...] = ()) -> None:
        self._expected = expected
        self._subject = subject
        self._cause = ""
        self._backoff = Backoff(PAUSE_SECONDS, LONGEST_PAUSE_SECONDS)

    def failed(self, error: Exception) -> float:
        """Records a failure, and returns the seconds to wait before the next attempt."""
        if str(error) != self._cause:
            traceback = None if isinstance(error, KubeError) else error
            level = logging.INFO if isinstance(error, self._expected) else logging.WARNING
            _log.log(
                level, "cannot read %s, retrying: %s", self._subject, error, exc_info=traceback
            )
        self._cause = str(error)
        return self._backoff.next()

    def succeeded(self) -> None:
        if self._cause:
            _log.info("%s can be read again", self._subject)
        self._cause = ""
        self._backoff.reset()


def without_managed_fields(obj: Object) -> Object:
    """Converts an object for callers that need all of it."""
    obj["metadata"].pop("managedFields", None)
    return obj


class Informer(Generic[T]):
    """Keeps `convert(object)` in `values` for each object at `path`, while `run` runs.

    `changed(key, value before)` is called for each value that changes, `listed()` after each list, and `updated()`
    after each list, event or failure.

    `selector` is a field selector. Objects for which `key` returns None are left out. An `optional`
    collection is empty until the cluster first serves it. `relist_seconds` has it listed that often in any case,
    which is all that happens without `watch`. `watch_query` has further parameters for its watches.
    `expected` has the types of errors that the caller can cope with. They are logged as information, not as warnings.

    `synced` is set by the first list, and `tried` by each list or failure. `error` is the failure since the last list.
    `is_watching` is false from the end of a watch that needs a new list until that list has been read.
    During that time, `has_expired` is true if the server ended the watch with a 410, as it does after a restore of etcd.
    """

    def __init__(
        self,
        client: "KubeClient",
        path: str,
        convert: Callable[[Object], T],
        changed: Callable[[Key, T | None], None] = lambda _key, _before: None,
        *,
        listed: Callable[[], None] = lambda: None,
        updated: Callable[[], None] = lambda: None,
        selector: str = "",
        key: Callable[[Object], Key | None] = key_of,
        optional: bool = False,
        relist_seconds: int = 0,
        watch: bool = True,
        watch_query: Mapping[str, str] | None = None,
        expected: tuple[type[Exception], ...] = (),
    ) -> None:
        self._client = client
        self.path = path
        self._convert = convert
        self._key = key
        self._changed = changed
        self._listed = listed
        self._updated = updated
        self._selection = {"fieldSelector": selector} if selector else {}
        self._optional = optional
        self._relist_seconds = relist_seconds
        self._watches = watch
        self._watch_query = {**self._selection, **(watch_query or {})}
        self._retry = RetryPauses(path, expected)
        self.values: dict[Key, T] = {}
        self.synced = asyncio.Event()
        self.tried = asyncio.Event()
        self.error: Exception | None = None
        self.is_watching = False
        self.has_expired = False

    @property
    def fault(self) -> str:
        """Says why the values are unknown or may be stale. It is empty if they are current."""
        if self.error:
            return f"cannot read {self.path}: {self.error}"
        return "" if self.synced.is_set() else f"{self.path} has not been listed yet"

    @property
    def missing(self) -> bool:
        return isinstance(self.error, NotFound)

    @property
    def forbidden(self) -> bool:
        return isinstance(self.error, Forbidden)

    async def run(self, sleep: Callable[[float], Awaitable[None]] = asyncio.sleep) -> None:
        """Runs until cancelled."""
        while True:
            try:
                await self._follow(await self._list())
            # No response of a cluster, however odd, may end the process. `fault` reports it.
            except Exception as error:  # noqa: BLE001
                self._failed(error)
                await sleep(self._retry.failed(error))
            else:
                self._retry.succeeded()
                await sleep(PAUSE_SECONDS if self._watches else self._relist_seconds)

    def put(self, obj: Object) -> None:
        if (key := self._key(obj)) is not None:
            before = self.values.get(key)
            self.values[key] = self._convert(obj)
            if before != self.values[key]:
                self._changed(key, before)

    def remove(self, obj: Object) -> None:
        if (key := self._key(obj)) is not None and key in self.values:
            self._changed(key, self.values.pop(key))

    def replace(self, values: dict[Key, T]) -> None:
        """Replaces all values: by those of a list, or by none if the resource is known to be gone."""
        before = self.values
        self.values = values
        self.synced.set()
        for key in before.keys() | values.keys():
            if before.get(key) != values.get(key):
                self._changed(key, before.get(key))

    async def _list(self) -> str:
        items, version = await list_all(
            self._client, self.path, self._selection, lambda it: (self._key(it), self._convert(it))
        )
        self._optional = False
        self.error = None
        self.has_expired = False
        self.replace({key: value for key, value in items if key is not None})
        self.tried.set()
        self._listed()
        self._updated()
        return version

    async def _follow(self, version: str) -> None:
        """Watches from a list's resourceVersion until a new list is due."""
        self.is_watching = self._watches
        try:
            while self._watches and (version := await self._watch(version)):
                pass
        finally:
            self.is_watching = False

    async def _watch(self, version: str) -> str:
        """Applies the events of one watch. Returns the resourceVersion to go on from, or "" if a list is due.

        A list is due after a watch that ends early: etcd may have been restored, and a watch from a version in its
        future is silent.
        """
        seconds = self._relist_seconds or WATCH_SECONDS
        earliest_end = time.monotonic() + seconds - PAUSE_SECONDS
        query = {**self._watch_query, "resourceVersion": version, "allowWatchBookmarks": "true"}
        events = self._client.watch(self.path, query=query, seconds=seconds)
        async with aclosing(events):
            async for event in events:
                # A list is no success yet, since the client may have the right to list but not to watch.
                self._retry.succeeded()
                kind = event.get("type")
                obj = event["object"]
                if kind == "ERROR":
                    self.has_expired = obj.get("code") == HTTPStatus.GONE
                    return ""
                version = text_at(obj, "metadata", "resourceVersion") or version
                if kind != "BOOKMARK":
                    (self.remove if kind == "DELETED" else self.put)(obj)
                    self._updated()
        return "" if self._relist_seconds or time.monotonic() < earliest_end else version

    def _failed(self, error: Exception) -> None:
        self.error = error
        if self._optional and self.missing:
            self.error = None
            self.synced.set()
        self.tried.set()
        self._updated()
