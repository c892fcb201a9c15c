"""The count of all objects for a Meter's status lets other tasks run."""

import asyncio
from types import SimpleNamespace
from typing import cast

from quotaapi.kube.keys import Key
from quotaapi.meter.inventory.cache import Inventory
from quotaapi.meter.status.object_counts import COUNTED_AT_ONCE, count_objects


async def test_objects_can_change_while_they_are_counted() -> None:
    priced = SimpleNamespace(amounts=lambda _limited: {}, price=None)
    objects = {Key("team", f"pod-{number}"): priced for number in range(3 * COUNTED_AT_ONCE)}
    inventory = SimpleNamespace(
        objects=SimpleNamespace(values=objects),
        context=SimpleNamespace(limited=frozenset()),
        pricer=SimpleNamespace(uncontrolled=lambda _price, _limited: ()),
        is_selected=lambda _key: True,
    )
    asyncio.get_running_loop().call_soon(objects.clear)

    census = await count_objects(cast("Inventory", inventory))

    assert not objects, "no other task ran during the count"
    assert census.objects == 3 * COUNTED_AT_ONCE
