"""Deletes all objects of a server, so that the next test can use it."""

import asyncio

from tests.helpers.clients.api import Api
from tests.helpers.waiting import until

EMPTYING_ORDER = (
    "Meter",
    "MeteredCluster",
    "QuotaRequest",
    "QuotaClaim",
    "Shoot",
    "CrossSecretBinding",
    "PrivateSecretBinding",
    "SecretBinding",
    "Quota",
    "ShootLimitRange",
    "CloudProfile",
)
"""Objects that refer to others come first."""


async def empty(api: Api) -> None:
    """Deletes all objects, and waits for those that a controller has to release."""

    async def is_empty() -> bool:
        left = False
        for kind in EMPTYING_ORDER:
            if objects := await api.items(kind):
                await asyncio.gather(*map(api.delete_object, objects))
                left = left or bool(await api.items(kind))
        return not left

    await until(is_empty, seconds=120)
