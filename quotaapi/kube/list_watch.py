"""Follows a collection of the cluster: lists it, then watches it from there, like client-go's Reflector."""

import asyncio
from collections.abc import AsyncGenerator, Awaitable, Callable, Mapping
from contextlib import aclosing
from typing import Any, Final, Protocol

from quotaapi.kube.api_client import KubeClient, KubeUnavailable
from quotaapi.kube.kube_api import METADATA_LIST, METADATA_ONLY
from quotaapi.kube.retry import RetryPauses

WATCH_SECONDS: Final = 300
PAUSE_SECONDS: Final = 1.0
"""After each watch, so that watches that end at once do not become a busy loop."""
PAGE_OBJECTS: Final = 500
"""client-go's page size."""

_JSON: Final = "application/json"

Object = Mapping[str, Any]


class _NotServed(KubeUnavailable):
    """The cluster has no such resource."""


class ResourceEventHandler(Protocol):
    """Receives the state of a collection, then every change. The methods are synchronous, so that
    other tasks see consistent states only."""

    def replace(self, items: list[Object]) -> None: ...
    def put(self, item: Object) -> None: ...
    def remove(self, item: Object) -> None: ...
    def disconnected(self, cause: str) -> None:
        """List or watch failed. Until the next call the state may be stale."""
        ...


async def list_and_watch(
    client: KubeClient,
    path: str,
    handler: ResourceEventHandler,
    *,
    metadata_only: bool = True,
    optional: bool = False,
    sleep: Callable[[float], Awaitable[None]] = asyncio.sleep,
    watch_seconds: int = WATCH_SECONDS,
) -> None:
    """Runs until it is cancelled.

    `optional`: the collection is empty until the cluster serves it. A 404 after that is a failure: it may come from a
    proxy without a backend, and must not turn all policies off.
    """
    as_list = f"{METADATA_LIST},{_JSON}" if metadata_only else _JSON
    as_object = f"{METADATA_ONLY},{_JSON}" if metadata_only else _JSON
    version = ""
    retry = RetryPauses(path)
    while True:
        pause_seconds = PAUSE_SECONDS
        try:
            if not version:
                items, version = await _list(client, path, as_list)
                optional = False
                handler.replace(items)
                del items  # or they stay in memory as long as the watch lasts
            query = {"resourceVersion": version, "allowWatchBookmarks": "true"}
            events = client.watch(path, query=query, accept=as_object, seconds=watch_seconds)
            version = await _apply(events, handler, version, retry.succeeded)
            retry.succeeded()
        except KubeUnavailable as error:
            if optional and isinstance(error, _NotServed):
                handler.replace([])
            else:
                handler.disconnected(str(error))
            pause_seconds = retry.failed(str(error))
            version = ""
        await sleep(pause_seconds)


async def _list(client: KubeClient, path: str, accept: str) -> tuple[list[Object], str]:
    """The objects and their resourceVersion."""
    items: list[Object] = []
    query = {"limit": str(PAGE_OBJECTS)}
    while True:
        response = await client.request("GET", path, query=query, accept=accept)
        if not response.ok:
            raise (_NotServed if response.status == 404 else KubeUnavailable)(response.message)
        page = response.body
        if not isinstance(page, Mapping) or "items" not in page:
            raise KubeUnavailable("the response is not a list")
        # Items of built-in kinds lack these fields, unlike the objects of a watch.
        typed = {
            "apiVersion": page.get("apiVersion"),
            "kind": page.get("kind", "").removesuffix("List"),
        }
        items += (typed | item for item in page["items"] or ())
        metadata = page.get("metadata", {})
        if not metadata.get("continue"):
            return items, metadata.get("resourceVersion", "")
        query["continue"] = metadata["continue"]


async def _apply(
    events: AsyncGenerator[Mapping[str, Any], None],
    handler: ResourceEventHandler,
    version: str,
    succeeded: Callable[[], None],
) -> str:
    """The resourceVersion from which to watch next; empty: it has expired, so list again.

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
