"""The count of all objects for a Meter's status lets other tasks run, and skips what hasn't changed."""

import asyncio
from types import SimpleNamespace
from typing import Any
from unittest.mock import Mock

from quotaapi.kube.keys import Key
from quotaapi.meter.status.object_counts import COUNTED_AT_ONCE, ObjectCounter


def an_inventory(**counts: int) -> Any:
    priced = SimpleNamespace(amounts=lambda _limited: {}, price=None)
    keys = {name: {Key(name, f"pod-{number}") for number in range(count)} for name, count in counts.items()}
    return SimpleNamespace(
        objects=SimpleNamespace(values={key: priced for name in keys for key in keys[name]}),
        index=SimpleNamespace(keys_by_namespace=keys, changed_namespaces=set(keys)),
        context=SimpleNamespace(limited=frozenset()),
        config=SimpleNamespace(pricer=SimpleNamespace(uncontrolled=Mock(return_value=()))),
        is_selected=lambda _key: True,
    )


async def test_objects_can_change_while_they_are_counted() -> None:
    inventory = an_inventory(team=3 * COUNTED_AT_ONCE)
    asyncio.get_running_loop().call_soon(inventory.objects.values.clear)

    census = await ObjectCounter(inventory).count()

    assert not inventory.objects.values, "no other task ran during the count"
    assert census.objects == 3 * COUNTED_AT_ONCE


async def test_only_the_namespaces_that_have_changed_are_counted_again() -> None:
    inventory = an_inventory(quiet=100, busy=3, emptied=1)
    counter = ObjectCounter(inventory)
    await counter.count()
    inventory.config.pricer.uncontrolled.reset_mock()
    inventory.index.keys_by_namespace["busy"].pop()
    del inventory.index.keys_by_namespace["emptied"]
    inventory.index.changed_namespaces.update(("busy", "emptied"))

    counts = [(await counter.count()).objects for _ in range(2)]

    assert counts == [102, 102]
    assert inventory.config.pricer.uncontrolled.call_count == 2
