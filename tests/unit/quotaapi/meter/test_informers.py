"""An informer of a collection whose etcd is restored."""

import asyncio
from collections.abc import AsyncGenerator
from typing import Any

from apis.meta.values import Object
from quotaapi.kube.kube_api import KubeResponse
from quotaapi.meter.informers import TransformingInformer
from quotaapi.meter.keys import Key
from tests.background import run_during_test
from tests.waiting import until


class Restored:
    """A cluster that ends the first watch without an error, and comes back with older objects."""

    def __init__(self) -> None:
        self._name, self._version = "new", "100"

    async def request(self, *_what: object, **_how: object) -> KubeResponse:
        items = [{"metadata": {"name": self._name}}]
        return KubeResponse(200, {"items": items, "metadata": {"resourceVersion": self._version}})

    async def watch(self, *_what: object, **_how: object) -> AsyncGenerator[Object, None]:
        if self._name == "old":
            await asyncio.Event().wait()
        self._name, self._version = "old", "50"
        yield {"type": "BOOKMARK", "object": {"metadata": {"resourceVersion": "100"}}}


async def test_a_watch_that_ends_early_is_followed_by_a_list() -> None:
    client: Any = Restored()
    changes: list[str] = []
    informer = TransformingInformer(
        client, "/api/v1/nodes", bool, lambda key, _before: changes.append(key.name)
    )

    run_during_test(informer.run())

    await until(lambda: informer.values.keys() == {Key("", "old")})
    assert sorted(changes) == ["new", "new", "old"]
