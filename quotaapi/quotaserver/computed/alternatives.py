"""Finds the machine types with which a refused Shoot would be admitted, for a QuotaReview's `status.alternatives`."""

import asyncio
from collections.abc import Awaitable, Callable
from typing import Final

from admission.shoots.largest_group import ReviewedShoot, WorkerGroup
from apis.garden.v1beta1.gardener.workers import workers_of
from apis.meta.values import Object

_MAX_GROUPS: Final = 3
_MAX_TYPES: Final = 6
"""The maximum number of types that are suggested for one worker group."""

_MAX_PRICED: Final = 6000
"""The maximum number of times that a worker group is priced. Each type that is tried prices all of them."""

_MAX_VALIDATED: Final = 24
_MAX_VALIDATED_BYTES: Final = 256 * 1024
"""With `_MAX_VALIDATED`, this limits the Shoots that go through validating admission, which may call webhooks."""


async def alternatives(reviewed: ReviewedShoot, allows: Callable[[Object], Awaitable[bool]], size: int) -> list[Object]:
    """Returns the most similar machine types that would be admitted, for each of the first groups that has any.

    `allows` runs validating admission on a Shoot, whose size in bytes is about `size`. It is only asked about the types
    that fit the quotas and the limit ranges, so the search can get past hundreds that don't.
    """
    count = len(workers_of(reviewed.shoot))
    groups = [WorkerGroup(reviewed, index) for index in range(min(count, _MAX_GROUPS))]
    validations = min(_MAX_VALIDATED, _MAX_VALIDATED_BYTES // max(size, 1))
    found = []
    for group in groups:
        admitted: list[str] = []
        for name in group.similar_types()[: _MAX_PRICED // (count * len(groups))]:
            if len(admitted) == _MAX_TYPES or not validations:
                break
            if (shoot := group.fitting_shoot(name)) is not None:
                validations -= 1
                if await allows(shoot):
                    admitted.append(name)
            await asyncio.sleep(0)
        if admitted:
            found.append({"name": group.name, "machineTypes": admitted})
    return found
