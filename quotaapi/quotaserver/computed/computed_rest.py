"""The base class for kinds that are computed rather than stored. They support a few verbs and refuse all others."""

# ruff: noqa: ARG002 -- a refusal depends only on the verb

from contextlib import AbstractAsyncContextManager

from apis.meta import errors
from apis.meta.encoding.codec import Decoded
from apis.meta.errors import StatusError
from apis.meta.resource import Resource
from apis.meta.storage.record import Record
from apis.meta.user import UserInfo
from quotaapi.apiserver.registry import selection
from quotaapi.apiserver.registry.request_options import DeleteOptions, Transform, WriteOptions, Written
from quotaapi.apiserver.registry.rest import DeletedPage, ListQuery
from storage.interface import Page, Predicate, Subscription


class ComputedRest:
    """A `Rest` that answers every verb with 405. Subclasses override the verbs that their kind supports."""

    def __init__(self, resource: Resource) -> None:
        self.resource = resource

    async def create(self, user: UserInfo, namespace: str, body: Decoded, options: WriteOptions) -> Written:
        raise self._refusal("create")

    async def update(
        self, user: UserInfo, namespace: str, name: str, body: Decoded, options: WriteOptions, *, subresource: str = ""
    ) -> Written:
        raise self._refusal("update")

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
        raise self._refusal("patch")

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
        raise self._refusal("patch")

    async def delete(self, user: UserInfo, namespace: str, name: str, options: DeleteOptions) -> Written:
        raise self._refusal("delete")

    async def delete_collection(
        self, user: UserInfo, namespace: str, query: ListQuery, options: DeleteOptions
    ) -> DeletedPage:
        raise self._refusal("deletecollection")

    async def get(self, namespace: str, name: str, *, resource_version: int | None = None) -> Record:
        raise self._refusal("get")

    async def list(self, namespace: str, query: ListQuery) -> Page:
        raise self._refusal("list")

    def watch(self, namespace: str, query: ListQuery, since: int) -> AbstractAsyncContextManager[Subscription]:
        raise self._refusal("watch")

    def matches(self, query: ListQuery) -> Predicate | None:
        return selection.predicate(query)

    async def current_version(self) -> int:
        raise self._refusal("watch")

    def _refusal(self, verb: str) -> StatusError:
        return errors.method_not_allowed(self.resource, verb)
