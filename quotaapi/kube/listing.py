"""Lists a collection page by page, and adapts the page size so that no page takes too much memory or time.

The `limit` parameter counts objects, but tenants control the size of their objects: 500 pods can be 4 GB of
JSON. So the first page is small, and each later page is sized according to the number of bytes in the
previous one. If a page is still too large or too slow, it is abandoned, and the list resumes from the same
position with a page of one object.
"""

from collections.abc import AsyncGenerator, Callable, Mapping
from typing import TYPE_CHECKING, Final, NamedTuple

from apis.meta.unstructured import text_at
from apis.meta.values import Object
from quotaapi.kube.errors import KubeUnavailable
from quotaapi.kube.kube_api import KubeResponse

if TYPE_CHECKING:  # A stand-alone server does not load the `kubernetes` library.
    from quotaapi.kube.api_client import KubeClient


FIRST_PAGE_OBJECTS: Final = 16
MAX_PAGE_OBJECTS: Final = 500
"""client-go's page size."""

MAX_PAGE_BYTES: Final = 2 * 1024 * 1024
"""The maximum size of a page, in bytes of JSON. Pages are sized to use about half of this.

The limit is low because JSON such as `[{},{}]` takes up 25 times as much memory once it is decoded.
"""

_PAGE_SIZE_FACTOR: Final = 4


class Progress(NamedTuple):
    """A list's resourceVersion, which is the same for all pages, and whether the last page has been read."""

    version: str
    is_complete: bool


async def list_all[T](
    client: KubeClient, path: str, selection: Mapping[str, str], reduce: Callable[[Object], T]
) -> tuple[list[T], str]:
    """Lists a collection, and calls `reduce` on each object.

    Returns a pair: the results of those calls, and the list's resourceVersion. Raises KubeError if a request
    fails.
    """
    items: list[T] = []
    pages = [page async for page in list_pages(client, path, selection, lambda obj: items.append(reduce(obj)))]
    return items, pages[-1].version


async def list_pages(
    client: KubeClient, path: str, selection: Mapping[str, str], visit: Callable[[Object], None]
) -> AsyncGenerator[Progress]:
    """Lists a collection, calls `visit` on each object, and yields after each page. Raises KubeError."""
    query = dict(selection)
    limit = FIRST_PAGE_OBJECTS
    while True:
        query["limit"] = str(limit)
        max_bytes = MAX_PAGE_BYTES if limit > 1 else None
        try:
            response = await client.request("GET", path, query=query, max_bytes=max_bytes)
        except KubeUnavailable as error:
            if limit == 1 or not error.response_lost:
                raise
            limit = 1
            continue
        for item in items_of(response):
            visit(item)
        query["continue"] = text_at(response.body, "metadata", "continue")
        progress = Progress(text_at(response.body, "metadata", "resourceVersion"), not query["continue"])
        fitting = limit * MAX_PAGE_BYTES // 2 // max(response.size, 1)
        limit = max(1, min(fitting, limit * _PAGE_SIZE_FACTOR, MAX_PAGE_OBJECTS))
        del response  # Otherwise, two pages would be in memory at once.
        yield progress
        if progress.is_complete:
            return


def items_of(response: KubeResponse) -> list[Object]:
    """Returns the objects in a list response. Raises KubeUnavailable if the response isn't a list."""
    page = response.body
    if not isinstance(page, Mapping) or "items" not in page:
        raise KubeUnavailable("the response is not a list")
    # In lists of built-in kinds, the items lack these fields, whereas objects in watch events have them.
    typed = {"apiVersion": page.get("apiVersion"), "kind": page.get("kind", "").removesuffix("List")}
    return [typed | item for item in page["items"] or ()]
