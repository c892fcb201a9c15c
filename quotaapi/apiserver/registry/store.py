"""Implements `rest.Rest` for any stored kind.

Each verb is implemented in its own module. This module applies two rules that are common to all of them:
clients can't modify a read-only kind, and storage errors are translated into API errors.
"""

from collections.abc import Awaitable, Callable
from contextlib import AbstractAsyncContextManager

from apis.meta import errors
from apis.meta.encoding.codec import Decoded
from apis.meta.storage.record import Record
from apis.meta.user import UserInfo
from quotaapi.apiserver.offload import LARGE_BYTES
from quotaapi.apiserver.registry import create, deletion, interpret, reading, selection, server_side_apply, update
from quotaapi.apiserver.registry.request_options import DeleteOptions, Transform, WriteOptions, Written
from quotaapi.apiserver.registry.rest import DeletedPage, ListQuery
from quotaapi.apiserver.registry.store_options import StoreOptions
from storage.interface import Page, Predicate, Subscription


class Store:
    """Implements the API verbs for one stored resource.

    The mutating methods must not be cancelled, so the caller runs them in a task that outlives the client's
    connection.
    """

    def __init__(self, options: StoreOptions) -> None:
        self.resource = options.resource
        self.options = options

    async def create(self, user: UserInfo, namespace: str, body: Decoded, options: WriteOptions) -> Written:
        """Creates an object. The body's value is modified in place."""
        return await self._write(
            "create", "", lambda: create.create(self.options, user, namespace, body, options), body.size
        )

    async def update(
        self, user: UserInfo, namespace: str, name: str, body: Decoded, options: WriteOptions, *, subresource: str = ""
    ) -> Written:
        target = update.Target(user, namespace, name, options, subresource, body.size)
        return await self._write("update", name, lambda: update.update(self.options, target, body), body.size)

    async def patch(
        self,
        user: UserInfo,
        namespace: str,
        name: str,
        transform: Transform,
        options: WriteOptions,
        *,
        subresource: str = "",
        size: int = 0,
    ) -> Written:
        target = update.Target(user, namespace, name, options, subresource, size)
        return await self._write("patch", name, lambda: update.patch(self.options, target, transform), size)

    async def apply(
        self,
        user: UserInfo,
        namespace: str,
        name: str,
        config: Decoded,
        options: WriteOptions,
        *,
        subresource: str = "",
    ) -> Written:
        target = update.Target(user, namespace, name, options, subresource, config.size)
        return await self._write(
            "patch", name, lambda: server_side_apply.apply(self.options, target, config), config.size
        )

    async def delete(self, user: UserInfo, namespace: str, name: str, options: DeleteOptions) -> Written:
        return await self._write("delete", name, lambda: deletion.delete(self.options, user, namespace, name, options))

    async def delete_collection(
        self, user: UserInfo, namespace: str, query: ListQuery, options: DeleteOptions
    ) -> DeletedPage:
        return await self._write(
            "deletecollection", "", lambda: deletion.delete_collection(self.options, user, namespace, query, options)
        )

    async def get(self, namespace: str, name: str, *, resource_version: int | None = None) -> Record:
        try:
            return await reading.get(self.options, namespace, name, resource_version)
        except interpret.LOWER_ERRORS as error:
            raise interpret.read_error(error) from error

    async def list(self, namespace: str, query: ListQuery) -> Page:
        try:
            return await reading.list_page(self.options, namespace, query)
        except interpret.LOWER_ERRORS as error:
            raise interpret.read_error(error) from error

    def watch(self, namespace: str, query: ListQuery, since: int) -> AbstractAsyncContextManager[Subscription]:
        return reading.watch(self.options, namespace, query, since)

    def matches(self, query: ListQuery) -> Predicate | None:
        return selection.predicate(query)

    async def current_version(self) -> int:
        try:
            return await self.options.reader.current_version()
        except interpret.LOWER_ERRORS as error:
            raise interpret.read_error(error) from error

    async def _write[T](self, verb: str, name: str, carry_out: Callable[[], Awaitable[T]], size: int = 0) -> T:
        """Runs a mutating operation, and translates any storage errors into API errors.

        Raises a 405 error if the resource doesn't support `verb`. `size` is the size of the request body,
        which stays in memory until the operation finishes.
        """
        if verb not in self.resource.verbs:
            raise errors.method_not_allowed(self.resource, verb)
        try:
            if size < LARGE_BYTES:
                return await carry_out()
            with self.options.offload.count_waiting(size):
                return await carry_out()
        except interpret.LOWER_ERRORS as error:
            raise interpret.write_error(error, self.resource, verb, name) from error
