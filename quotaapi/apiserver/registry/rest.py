"""The verbs of one resource, as the HTTP endpoints see them. `store` implements them for stored kinds."""

from collections.abc import Mapping, Sequence
from contextlib import AbstractAsyncContextManager
from dataclasses import dataclass, field
from typing import Protocol

from apis.meta.encoding.codec import Decoded
from apis.meta.resource import Resource
from apis.meta.storage.record import Record
from apis.meta.types.selectors import FieldSelector, LabelSelector
from apis.meta.user import ANONYMOUS, UserInfo
from apis.meta.values import valueclass
from quotaapi.apiserver.registry.request_options import (
    DeleteOptions,
    Transform,
    WriteOptions,
    Written,
)
from storage.interface import Page, Predicate, Subscription


@valueclass
class ListQuery:
    """The decoded query parameters of a list or watch. `resource_version` is None if it was absent or empty.

    For a kind that declares `list_parameters`, `parameters` has all parameters of a list as they were given.
    """

    labels: LabelSelector
    fields: FieldSelector
    resource_version: int | None = None
    match: str = ""
    limit: int = 0
    continue_token: str = ""
    spec_changes_only: bool = False
    """Whether a watch leaves out updates that keep the object's generation."""
    parameters: Mapping[str, Sequence[str]] = field(default_factory=dict)
    user: UserInfo = ANONYMOUS
    """Who asks for a list. It matters only to computed kinds whose answer depends on the caller's rights."""


@dataclass(slots=True)
class DeletedPage(Page):
    """The objects that a request has deleted, and the warnings of their admission."""

    warnings: tuple[str, ...] = ()


class Rest(Protocol):
    """The verbs of one resource. They raise StatusError, and callers need not handle anything else."""

    resource: Resource

    async def create(
        self, user: UserInfo, namespace: str, body: Decoded, options: WriteOptions
    ) -> Written: ...

    async def update(
        self,
        user: UserInfo,
        namespace: str,
        name: str,
        body: Decoded,
        options: WriteOptions,
        *,
        subresource: str = "",
    ) -> Written: ...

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
        """Patches an object. `size` is the number of bytes that the patch contains, or may produce by copying."""
        ...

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
        """Applies a configuration on the server's side. Creates a missing object, except through a subresource."""
        ...

    async def delete(
        self, user: UserInfo, namespace: str, name: str, options: DeleteOptions
    ) -> Written: ...

    async def delete_collection(
        self, user: UserInfo, namespace: str, query: ListQuery, options: DeleteOptions
    ) -> DeletedPage:
        """Deletes the selected objects, and returns them in their last state."""
        ...

    async def get(
        self, namespace: str, name: str, *, resource_version: int | None = None
    ) -> Record: ...

    async def list(self, namespace: str, query: ListQuery) -> Page: ...

    def watch(
        self, namespace: str, query: ListQuery, since: int
    ) -> AbstractAsyncContextManager[Subscription]:
        """Subscribes to the events of objects that match the query before or after their change."""
        ...

    def matches(self, query: ListQuery) -> Predicate | None:
        """Returns the query's selectors as a predicate, or None if everything matches."""
        ...

    async def current_version(self) -> int: ...
