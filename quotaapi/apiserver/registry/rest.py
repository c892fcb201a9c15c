"""The interface through which the HTTP endpoints call a resource's verbs.

For kinds that are stored in etcd, it is implemented by `store.Store`.
"""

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
from quotaapi.apiserver.registry.request_options import DeleteOptions, Transform, WriteOptions, Written
from storage.interface import Page, Predicate, Subscription


@valueclass
class ListQuery:
    """The decoded query parameters of a list or watch.

    `resource_version` is None if it was absent or empty. Some kinds accept additional query parameters (see
    `Resource.list_parameters`). For a list of such a kind, `parameters` contains all query parameters as raw
    strings.
    """

    labels: LabelSelector
    fields: FieldSelector
    resource_version: int | None = None
    match: str = ""
    limit: int = 0
    continue_token: str = ""
    spec_changes_only: bool = False
    """Whether a watch omits updates that don't change the object's generation."""
    parameters: Mapping[str, Sequence[str]] = field(default_factory=dict)
    user: UserInfo = ANONYMOUS
    """The user who requested the list.

    It is only used for kinds that are computed on request rather than stored, if their results depend on the
    user's permissions.
    """


@dataclass(slots=True)
class DeletedPage(Page):
    """The objects that a deletecollection request has deleted, along with the warnings from admission."""

    warnings: tuple[str, ...] = ()


class Rest(Protocol):
    """The API verbs of one resource.

    They raise StatusError on failure, and callers needn't handle any other exception.
    """

    resource: Resource

    async def create(self, user: UserInfo, namespace: str, body: Decoded, options: WriteOptions) -> Written: ...

    async def update(
        self, user: UserInfo, namespace: str, name: str, body: Decoded, options: WriteOptions, *, subresource: str = ""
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
        """Patches an object.

        `size` estimates the work involved, in bytes. It includes the patch itself, and the data that a JSON
        patch might add with `copy` operations. Large patches are applied in a thread.
        """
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
        """Performs a server-side apply, creating the object if it doesn't exist.

        A request for a subresource never creates the object, and gets a 404 instead.
        """
        ...

    async def delete(self, user: UserInfo, namespace: str, name: str, options: DeleteOptions) -> Written: ...

    async def delete_collection(
        self, user: UserInfo, namespace: str, query: ListQuery, options: DeleteOptions
    ) -> DeletedPage:
        """Deletes the selected objects, and returns their last state."""
        ...

    async def get(self, namespace: str, name: str, *, resource_version: int | None = None) -> Record: ...

    async def list(self, namespace: str, query: ListQuery) -> Page: ...

    def watch(self, namespace: str, query: ListQuery, since: int) -> AbstractAsyncContextManager[Subscription]:
        """Subscribes to the events that come after the resourceVersion `since`.

        An event is included if its object matches the query either before or after the change.
        """
        ...

    def matches(self, query: ListQuery) -> Predicate | None:
        """Returns the query's selectors as a predicate, or None if everything matches."""
        ...

    async def current_version(self) -> int: ...
