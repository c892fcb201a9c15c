"""An informer of a cluster whose etcd is restored, or that gives odd responses."""

import asyncio
from collections.abc import AsyncGenerator
from typing import Any
from unittest.mock import AsyncMock

from apis.meta.values import Object
from quotaapi.kube.informer import Informer
from quotaapi.kube.keys import Key
from quotaapi.kube.kube_api import KubeResponse
from tests.helpers.background import run_during_test
from tests.helpers.waiting import until


class Restored:
    """A cluster that ends the first watch without an error, and comes back with older objects."""

    def __init__(self) -> None:
        self._name = "new"
        self._version = "100"

    async def request(self, *_what: object, **_how: object) -> KubeResponse:
        items = [{"metadata": {"name": self._name}}]
        return KubeResponse(200, {"items": items, "metadata": {"resourceVersion": self._version}})

    async def watch(self, *_what: object, **_how: object) -> AsyncGenerator[Object, None]:
        if self._name == "old":
            await asyncio.Event().wait()
        self._name = "old"
        self._version = "50"
        yield {"type": "BOOKMARK", "object": {"metadata": {"resourceVersion": "100"}}}


async def test_a_watch_that_ends_early_is_followed_by_a_list() -> None:
    client: Any = Restored()
    changes: list[str] = []
    informer = Informer(client, "/api/v1/nodes", bool, lambda key, _before: changes.append(key.name))

    run_during_test(informer.run())

    await until(lambda: informer.values.keys() == {Key("", "old")})
    assert sorted(changes) == ["new", "new", "old"]


async def test_an_expired_watch_is_remembered_until_the_next_list() -> None:
    class Expiring(Restored):
        async def watch(self, *what: object, **how: object) -> AsyncGenerator[Object, None]:
            async for _ in super().watch(*what, **how):
                yield {"type": "ERROR", "object": {"code": 410}}

    client: Any = Expiring()
    informer = Informer(client, "/api/v1/nodes", bool)
    while_pausing: list[bool] = []

    async def pause(_seconds: float) -> None:
        while_pausing.append(informer.has_expired)

    run_during_test(informer.run(pause))

    await until(lambda: Key("", "old") in informer.values)
    assert (while_pausing, informer.has_expired) == ([True], False)


async def test_an_odd_response_is_reported_and_ends_nothing() -> None:
    client = AsyncMock()
    client.request.return_value = KubeResponse(200, {"items": [7]})
    informer = Informer(client, "/api/v1/nodes", bool)

    run_during_test(informer.run())

    await until(lambda: client.request.call_count > 1)
    assert informer.fault.startswith("cannot read /api/v1/nodes: ")
