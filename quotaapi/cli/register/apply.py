"""Writes one object of the registration to the cluster, and waits for the cluster to react."""

import asyncio
from collections.abc import Callable
from contextlib import suppress
from typing import Final

from apis.meta.values import Object
from quotaapi.cli.register.objects import NAME, describe, path_of
from quotaapi.kube.api_client import APPLY, KubeClient
from quotaapi.kube.errors import KubeUnavailable
from quotaapi.kube.objects import find

_POLL_SECONDS: Final = 1


class RegistrationFailed(Exception):
    """Raised when the server can't be registered. The message tells the user why."""


async def apply(client: KubeClient, obj: Object) -> str:
    """Applies an object, and returns a result line in kubectl's style.

    The line ends in "created", "configured" or "unchanged".
    """
    path = path_of(obj)
    query = {"fieldManager": NAME, "force": "true"}
    before = await find(client, path)
    after = (await client.request("PATCH", path, obj, query=query, content_type=APPLY)).body
    if before is None:
        return f"{describe(obj)} created"
    is_same = before["metadata"].get("resourceVersion") == after["metadata"].get("resourceVersion")
    return f"{describe(obj)} {'unchanged' if is_same else 'configured'}"


async def poll(client: KubeClient, path: str, is_done: Callable[[Object | None], bool], seconds: int) -> Object | None:
    """Reads an object until `is_done` accepts it or the time is up, and returns its last state."""
    found = await find(client, path)
    with suppress(TimeoutError):
        async with asyncio.timeout(seconds):
            while not is_done(found):
                await asyncio.sleep(_POLL_SECONDS)
                with suppress(KubeUnavailable):
                    found = await find(client, path)
    return found
