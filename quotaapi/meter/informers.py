"""Informers that keep only what the meter needs of each object, like client-go's NewTransformingInformer.

Unlike `quotaapi.kube.informer`, they say which object has changed, and tell a missing resource from an empty one.
"""

import asyncio
from collections.abc import Callable, Mapping
from typing import Any, Final, Generic, TypeVar

from apis.meta.values import Object
from quotaapi.kube.api_client import KubeClient
from quotaapi.kube.errors import KubeError
from quotaapi.kube.list_watch import RetryPauses, list_all, list_and_watch
from quotaapi.meter.keys import Key, key_of

T = TypeVar("T")

POLL_SECONDS: Final = 2.0


class TransformingInformer(Generic[T]):
    """Keeps `convert(object)` for each object, and calls `changed(key, value before)` if that changes.

    Objects for which `key` returns None are left out. `missing` is true while the API lacks the
    resource, and `forbidden` while the client lacks the right. `fault` says why the values are unknown
    or may be stale. `synced` is set by the first list, and `tried` by every list or failure.
    """

    def __init__(
        self,
        client: KubeClient,
        path: str,
        convert: Callable[[Object], T],
        changed: Callable[[Key, T | None], None],
        *,
        selector: str = "",
        key: Callable[[Mapping[str, Any]], Key | None] = key_of,
    ) -> None:
        self._client, self._path, self._selector = client, path, selector
        self._convert, self._changed, self._key = convert, changed, key
        self.values: dict[Key, T] = {}
        self.synced, self.tried = asyncio.Event(), asyncio.Event()
        self.missing = self.forbidden = False
        self.fault = f"{path} has not been listed yet"

    async def run(self) -> None:
        await list_and_watch(
            self._client,
            self._path,
            self,
            selector=self._selector,
            reduce=self._reduce,
            mistrust_restarts=True,
        )

    def _reduce(self, item: Mapping[str, Any]) -> tuple[Key | None, T]:
        return self._key(item), self._convert(dict(item))

    def replace(self, items: list[tuple[Key | None, T]]) -> None:
        self.missing, self.forbidden, self.fault = False, False, ""
        self.tried.set()
        self._set({key: value for key, value in items if key is not None})

    def clear(self) -> None:
        """Empties the copy of a resource that is known to be gone."""
        self._set({})

    def _set(self, values: dict[Key, T]) -> None:
        before, self.values = self.values, values
        self.synced.set()
        for key in before.keys() | self.values.keys():
            if before.get(key) != self.values.get(key):
                self._changed(key, before.get(key))

    def put(self, item: Mapping[str, Any]) -> None:
        if (key := self._key(item)) is not None:
            before, self.values[key] = self.values.get(key), self._convert(dict(item))
            if before != self.values[key]:
                self._changed(key, before)

    def remove(self, item: Mapping[str, Any]) -> None:
        if (key := self._key(item)) is not None and key in self.values:
            self._changed(key, self.values.pop(key))

    def disconnected(self, cause: str) -> None:
        # The values stay: a 404 may come from a proxy without a backend.
        self.missing = cause.startswith("HTTP 404")
        self.forbidden = cause.startswith("HTTP 403")
        self.fault = f"cannot read {self._path}: {cause}"
        self.tried.set()


class PollingInformer(TransformingInformer[T]):
    """A TransformingInformer of a small collection that cannot be watched."""

    async def run(self) -> None:
        retry = RetryPauses(self._path)
        while True:
            try:
                items, _ = await list_all(self._client, self._path, {}, self._reduce)
            except KubeError as error:
                self.disconnected(str(error))
                await asyncio.sleep(retry.failed(str(error)))
            else:
                self.replace(items)
                retry.succeeded()
                await asyncio.sleep(POLL_SECONDS)
