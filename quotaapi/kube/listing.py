"""Lists a collection in pages whose memory and time are bounded, whatever its objects are.

`limit` counts objects, but tenants choose their size: 500 pods can be 4 GB of JSON. So the first page is small, and
each further one is sized by the bytes of the page before. A page that is too large or too slow all the same is
abandoned, and the list goes on from the same place with a single object.
"""

from collections.abc import Callable, Mapping
from typing import TYPE_CHECKING, Final, TypeVar

from apis.meta.unstructured import text_at
from apis.meta.values import Object
from quotaapi.kube.errors import KubeUnavailable
from quotaapi.kube.kube_api import KubeResponse

if TYPE_CHECKING:  # A stand-alone server does not load the `kubernetes` library.
    from quotaapi.kube.api_client import KubeClient

T = TypeVar("T")

FIRST_PAGE_OBJECTS: Final = 16
MAX_PAGE_OBJECTS: Final = 500
"""client-go's page size."""

MAX_PAGE_BYTES: Final = 2 * 1024 * 1024
"""Pages aim at half of this. Decoded, JSON such as `[{},{}]` takes 25 times its size."""

_GROWTH: Final = 4


async def list_all(
    client: "KubeClient", path: str, selection: Mapping[str, str], reduce: Callable[[Object], T]
) -> tuple[list[T], str]:
    """Returns what `reduce` makes of each object, and the list's resourceVersion. Raises KubeError."""
    items: list[T] = []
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
        items += map(reduce, items_of(response))
        query["continue"] = text_at(response.body, "metadata", "continue")
        if not query["continue"]:
            return items, text_at(response.body, "metadata", "resourceVersion")
        fitting = limit * MAX_PAGE_BYTES // 2 // max(response.size, 1)
        limit = max(1, min(fitting, limit * _GROWTH, MAX_PAGE_OBJECTS))
        del response  # or two pages are in memory


def items_of(response: KubeResponse) -> list[Object]:
    """Returns the objects in the response to a list. Raises KubeUnavailable if it is something else."""
    page = response.body
    if not isinstance(page, Mapping) or "items" not in page:
        raise KubeUnavailable("the response is not a list")
    # Items of built-in kinds lack these fields, unlike the objects of a watch.
    typed = {
        "apiVersion": page.get("apiVersion"),
        "kind": page.get("kind", "").removesuffix("List"),
    }
    return [typed | item for item in page["items"] or ()]
