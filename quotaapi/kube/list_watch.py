"""Follows a collection of the cluster: lists it, then watches it from there, like client-go's Reflector."""

import asyncio
import logging
import time
from collections.abc import AsyncGenerator, Awaitable, Callable, Mapping
from contextlib import aclosing
from typing import Any, Final, Protocol, TypeVar

from apis.meta.backoff import Backoff
from quotaapi.kube.api_client import KubeClient
from quotaapi.kube.errors import KubeError, KubeUnavailable, NotFound
from quotaapi.kube.kube_api import KubeResponse

_log = logging.getLogger(__name__)

FIRST_PAUSE_SECONDS: Final = 1.0
LONGEST_PAUSE_SECONDS: Final = 10.0
"""This is also the longest time that this server stays unready after kube-apiserver has restarted."""


class RetryPauses:
    """Pauses between attempts to read from the cluster. They double, and each new cause is logged
    once."""

    def __init__(self, subject: str) -> None:
        """Starts with the shortest pause. `subject` names what is read, for the log."""
        self._subject = subject
        self._cause = ""
        self._backoff = Backoff(FIRST_PAUSE_SECONDS, LONGEST_PAUSE_SECONDS)

    def failed(self, cause: str) -> float:
        """Records a failure, and returns the seconds to wait before the next attempt."""
        if cause != self._cause:
            _log.warning("cannot read %s, retrying: %s", self._subject, cause)
        self._cause = cause
        return self._backoff.next()

    def succeeded(self) -> None:
        if self._cause:
            _log.info("%s can be read again", self._subject)
        self._cause = ""
        self._backoff.reset()


WATCH_SECONDS: Final = 300
PAUSE_SECONDS: Final = 1.0
"""The pause after each watch, so that watches that end at once do not become a busy loop."""
PAGE_OBJECTS: Final = 500
"""client-go's page size."""

_JSON: Final = "application/json"

Object = Mapping[str, Any]
T = TypeVar("T")


class ResourceEventHandler(Protocol):
    """Receives the state of a collection, then every change. The methods are synchronous, so that
    other tasks see consistent states only."""

    def replace(self, items: list[Any]) -> None: ...
    def put(self, item: Object) -> None: ...
    def remove(self, item: Object) -> None: ...
    def disconnected(self, cause: str) -> None:
        """Reports that a list or watch failed. Until the next call the state may be stale."""
        ...


async def list_and_watch(
    client: KubeClient,
    path: str,
    handler: ResourceEventHandler,
    *,
    optional: bool = False,
    selector: str = "",
    reduce: Callable[[Object], object] = lambda item: item,
    mistrust_restarts: bool = False,
    sleep: Callable[[float], Awaitable[None]] = asyncio.sleep,
    watch_seconds: int = WATCH_SECONDS,
) -> None:
    """Passes the collection at `path` and all its changes to `handler`, until cancelled.

    If `optional` is set, the collection is empty until the cluster serves it. A 404 after that is a
    failure: it may come from a proxy without a backend, and must not turn all policies off.

    `selector` is a field selector. `reduce` replaces each object of a list as its page arrives, so that
    a large collection is never in memory as a whole. If `mistrust_restarts` is set, a watch that ends
    early is followed by a list: etcd may have been restored, and a watch from a version in its future
    is silent.
    """
    version = ""
    selection = {"fieldSelector": selector} if selector else {}
    retry = RetryPauses(path)
    while True:
        pause_seconds = PAUSE_SECONDS
        try:
            if not version:
                items, version = await list_all(client, path, selection, reduce)
                optional = False
                handler.replace(items)
                del items  # or they stay in memory as long as the watch lasts
            query = {**selection, "resourceVersion": version, "allowWatchBookmarks": "true"}
            earliest_end = time.monotonic() + watch_seconds - PAUSE_SECONDS
            events = client.watch(path, query=query, accept=_JSON, seconds=watch_seconds)
            version = await _apply(events, handler, version, retry.succeeded)
            if mistrust_restarts and time.monotonic() < earliest_end:
                version = ""
            retry.succeeded()
        except KubeError as error:
            if optional and isinstance(error, NotFound):
                handler.replace([])
            else:
                handler.disconnected(str(error))
            pause_seconds = retry.failed(str(error))
            version = ""
        await sleep(pause_seconds)


async def list_all(
    client: KubeClient, path: str, selection: Mapping[str, str], reduce: Callable[[Object], T]
) -> tuple[list[T], str]:
    """Returns what `reduce` makes of each object, and the list's resourceVersion. Raises KubeError."""
    items: list[T] = []
    query = {**selection, "limit": str(PAGE_OBJECTS)}
    while True:
        response = await client.request("GET", path, query=query)
        items += map(reduce, items_of(response))
        metadata = response.body.get("metadata", {})
        if not metadata.get("continue"):
            return items, metadata.get("resourceVersion", "")
        query["continue"] = metadata["continue"]


def items_of(response: KubeResponse) -> list[dict[str, Any]]:
    """Returns the objects in the response to a list. Raises KubeError."""
    page = response.body
    if not isinstance(page, Mapping) or "items" not in page:
        raise KubeUnavailable("the response is not a list")
    # Items of built-in kinds lack these fields, unlike the objects of a watch.
    typed = {
        "apiVersion": page.get("apiVersion"),
        "kind": page.get("kind", "").removesuffix("List"),
    }
    return [typed | item for item in page["items"] or ()]


async def _apply(
    events: AsyncGenerator[Mapping[str, Any], None],
    handler: ResourceEventHandler,
    version: str,
    succeeded: Callable[[], None],
) -> str:
    """Passes events to `handler`. Returns the resourceVersion to watch from next; empty if it has
    expired.

    `succeeded` is called for each event. A successful list is not enough, since the server may have
    the permission to list but not to watch.
    """
    async with aclosing(events):
        async for event in events:
            succeeded()
            kind, item = event.get("type"), event["object"]
            if kind == "ERROR":
                return ""
            if kind in ("ADDED", "MODIFIED"):
                handler.put(item)
            elif kind == "DELETED":
                handler.remove(item)
            version = item.get("metadata", {}).get("resourceVersion", version)
    return version
