"""Stores a later expiration for a Shoot or a claim."""

from collections.abc import Awaitable, Callable
from datetime import datetime
from typing import Final

from apis.garden.v1beta1.gardener.shoot import EXPIRATION
from apis.garden.v1beta1.register import QUOTA_CLAIM, SHOOT
from apis.meta.resource import Resource
from apis.meta.types.times import format_rfc3339
from apis.meta.unstructured import at
from apis.meta.values import Object
from quotaapi.console.client.calls import ConsoleError, if_readable, path_of
from quotaapi.kube.api_client import JSON_PATCH, KubeClient
from quotaapi.kube.errors import Invalid

_UID: Final = ("metadata", "uid")
_DATES: Final = {SHOOT.plural: ("metadata", "annotations", EXPIRATION), QUOTA_CLAIM.plural: ("spec", "expirationTime")}


async def store_extension[T](
    client: KubeClient, send: Callable[..., Awaitable[T]], resource: Resource, seen: Object, until: datetime
) -> T:
    """Moves the expiration of the object `seen` to `until`, unless it was replaced or has another date by now.

    That protects a longer extension that somebody else has just made. The resourceVersion would do so too, but it
    also changes whenever a provisioner updates the status.

    `send` has the parameters of `KubeClient.request`, and its result is returned. Raises KubeError.
    """
    name = seen["metadata"]["name"]
    path = path_of(resource.plural, seen["metadata"]["namespace"], name)
    date = _DATES[resource.plural]
    patch = [{"op": "test", "path": _pointer(field), "value": at(seen, *field)} for field in (_UID, date)]
    patch.append({"op": "replace", "path": _pointer(date), "value": format_rfc3339(until)})
    try:
        return await send("PATCH", path, patch, content_type=JSON_PATCH)
    except Invalid as error:
        # A failed test has the same status as a webhook's or a policy's refusal.
        newest = await if_readable(client.request("GET", path))
        if newest is None or all(at(newest.body, *field) == at(seen, *field) for field in (_UID, date)):
            raise
        problem = f'"{name}" was changed or replaced in the meantime. Review it and try again.'
        raise ConsoleError(problem, 409) from error


def _pointer(field: tuple[str, ...]) -> str:
    return "".join(f"/{key.replace('/', '~1')}" for key in field)
