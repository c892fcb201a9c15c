"""Keeps a local copy of a collection by listing it and then watching for changes, like client-go's informer.

Each object is converted as it arrives, so only the data that the caller needs stays in memory. Callbacks are
synchronous, so other tasks only ever see a consistent state.

While the collection can't be read, the copy is left unchanged. That is true even after a 404, which may just
come from a proxy without a backend. Emptying the copy in that case would turn off policies or release quota
that is still in use.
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

WATCH_SECONDS: Final = 45
"""How long each watch lasts. The next one resumes from its last bookmark, without a list.

Behind a proxy, only the end of a watch tells a quiet collection from a dead connection. A dead one is abandoned after
55 seconds, which leaves 35 seconds to list the collection before the copy is 90 seconds old.
"""
PAUSE_SECONDS: Final = 1.0
"""The minimum pause between two lists, which prevents a busy loop if watches end immediately."""
LONGEST_PAUSE_SECONDS: Final = 10.0
"""The maximum pause between retries. It also limits how long this server stays unready after kube-apiserver
restarts.
"""


class RetryPauses:
    """Computes the backoff between attempts to read `subject` from a cluster, and logs the failures.

    The pause doubles after each failure, and each new cause is logged once. Errors of the `expected` types
    are logged at the info level instead of as warnings.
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
            _log.log(level, "cannot read %s, retrying: %s", self._subject, error, exc_info=traceback)
        self._cause = str(error)
        return self._backoff.next()

    def succeeded(self) -> None:
        if self._cause:
            _log.info("%s can be read again", self._subject)
        self._cause = ""
        self._backoff.reset()


def without_managed_fields(obj: Object) -> Object:
    """Removes `managedFields` from an object. This is the `convert` function for callers that need the whole object."""
    obj["metadata"].pop("managedFields", None)
    return obj


class Informer(Generic[T]):
    """Keeps a local copy of the collection at `path` up to date while `run` is running.

    Each object is passed to `convert`, and the result is stored in `values`.

    The callbacks are:

    * `changed(key, old_value)`, called for each value that changes;
    * `listed()`, called after each list;
    * `updated()`, called after each list, event or failure.

    The options are:

    * `selector`, a field selector;
    * `key`, which returns an object's key, or None to skip the object;
    * `optional`, which treats the collection as empty until the cluster first serves it;
    * `relist_seconds`, which forces a new list at this interval (if `watch` is false, these lists are the
      only updates);
    * `watch_query`, extra query parameters for watches;
    * `expected`, the error types that the caller can cope with, which are logged at the info level instead of
      as warnings.

    These attributes show the informer's state:

    * `synced` is set after the first successful list.
    * `tried` is set after the first attempt to list, even if it failed.
    * `error` is the most recent failure since the last successful list.
    * `is_watching` is false while the informer is waiting for a new list, so `values` may be stale.
    * `heard_at` is the monotonic time of the last sign of life: a list, an event or the regular end of a watch.
    * `has_expired` is true during that wait if the last watch ended with a 410, as happens after etcd is
      restored from a backup.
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
        self.heard_at = time.monotonic()

    @property
    def fault(self) -> str:
        """The reason why the values are unknown or may be stale, or an empty string if they are current."""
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
            # No response from the cluster, however unexpected, may end the process. `fault` reports the
            # error.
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
        """Replaces all values, and calls `changed` for each one that differs.

        This is called with the result of each list. Pass an empty dict if the resource no longer exists.
        """
        before = self.values
        self.values = values
        self.synced.set()
        for key in before.keys() | values.keys():
            if before.get(key) != values.get(key):
                self._changed(key, before.get(key))

    async def _list(self) -> str:
        items, version = await list_all(
            self._client, self.path, self._selection, lambda obj: (self._key(obj), self._convert(obj))
        )
        self.heard_at = time.monotonic()
        self._optional = False
        self.error = None
        self.has_expired = False
        self.replace({key: value for key, value in items if key is not None})
        self.tried.set()
        self._listed()
        self._updated()
        return version

    async def _follow(self, version: str) -> None:
        """Watches for changes, starting at a list's resourceVersion, until a new list is needed."""
        self.is_watching = self._watches
        try:
            while self._watches and (version := await self._watch(version)):
                pass
        finally:
            self.is_watching = False

    async def _watch(self, version: str) -> str:
        """Runs one watch and applies its events.

        Returns the resourceVersion to resume from, or "" to list again.

        If a watch ends early, etcd might have been restored from a backup. Our resourceVersion could then be
        ahead of etcd's, and a resumed watch would deliver no events. So in that case, we list again.
        """
        seconds = self._relist_seconds or WATCH_SECONDS
        earliest_end = time.monotonic() + seconds - PAUSE_SECONDS
        query = {**self._watch_query, "resourceVersion": version, "allowWatchBookmarks": "true"}
        events = self._client.watch(self.path, query=query, seconds=seconds)
        async with aclosing(events):
            async for event in events:
                # A successful list isn't enough to reset the backoff, because the client may be allowed to
                # list but not to watch.
                self._retry.succeeded()
                kind = event.get("type")
                obj = event["object"]
                if kind == "ERROR":
                    self.has_expired = obj.get("code") == HTTPStatus.GONE
                    return ""
                self.heard_at = time.monotonic()
                version = text_at(obj, "metadata", "resourceVersion") or version
                if kind != "BOOKMARK":
                    (self.remove if kind == "DELETED" else self.put)(obj)
                    self._updated()
        self.heard_at = time.monotonic()
        return "" if self._relist_seconds or time.monotonic() < earliest_end else version

    def _failed(self, error: Exception) -> None:
        self.error = error
        if self._optional and self.missing:
            self.error = None
            self.synced.set()
        self.tried.set()
        self._updated()
