"""An informer of a cluster whose etcd is restored, whose lists take long, or that gives odd responses."""

import asyncio
from collections.abc import AsyncGenerator
from typing import Any
from unittest.mock import AsyncMock, Mock

import pytest

from apis.meta.values import Object
from quotaapi.kube.errors import KubeUnavailable
from quotaapi.kube.informer import MAX_ABANDONED_LISTS, Informer, RestoreSafeInformer
from quotaapi.kube.keys import Key
from quotaapi.kube.kube_api import KubeResponse
from tests.helpers.background import run_during_test
from tests.helpers.waiting import idle, until


class Restored:
    """A cluster that ends the first watch without an error, and comes back with older objects."""

    def __init__(self) -> None:
        self._name = "new"
        self._version = "100"

    async def request(self, *_what: object, **_how: object) -> KubeResponse:
        items = [{"metadata": {"name": self._name}}]
        return KubeResponse(200, {"items": items, "metadata": {"resourceVersion": self._version}})

    async def watch(self, *_what: object, **_how: object) -> AsyncGenerator[Object]:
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


async def test_after_an_expired_watch_the_values_are_stale_until_the_next_list() -> None:
    class Expiring(Restored):
        async def watch(self, *what: object, **how: object) -> AsyncGenerator[Object]:
            async for _ in super().watch(*what, **how):
                yield {"type": "ERROR", "object": {"code": 410}}

    client: Any = Expiring()
    informer = Informer(client, "/api/v1/nodes", bool)
    while_pausing: list[bool] = []

    async def pause(_seconds: float) -> None:
        while_pausing.append(informer.is_watching)

    run_during_test(informer.run(pause))

    await until(lambda: Key("", "old") in informer.values)
    assert (while_pausing, informer.is_watching) == ([False], True)


@pytest.mark.parametrize(
    ("informer", "last_event", "arrives_at", "ends_at", "is_resumed"),
    [
        pytest.param(RestoreSafeInformer, "BOOKMARK", 45, 45, True, id="a final bookmark"),
        pytest.param(RestoreSafeInformer, "BOOKMARK", 48, 48, True, id="a slow check"),
        pytest.param(RestoreSafeInformer, "ADDED", 45, 45, False, id="no bookmark"),
        pytest.param(RestoreSafeInformer, "BOOKMARK", 30, 45, False, id="a periodic bookmark"),
        pytest.param(RestoreSafeInformer, "BOOKMARK", 30, 30, False, id="a server that stops"),
        pytest.param(RestoreSafeInformer, "BOOKMARK", 60, 60, False, id="frozen before the bookmark"),
        pytest.param(RestoreSafeInformer, "BOOKMARK", 45, 60, False, id="frozen after the bookmark"),
        pytest.param(Informer, "ADDED", 30, 45, True, id="Kubernetes needs no bookmark"),
    ],
)
async def test_our_watches_are_only_resumed_from_a_timely_final_bookmark(
    monkeypatch: pytest.MonkeyPatch,
    *,
    informer: type[Informer[bool]],
    last_event: str,
    arrives_at: int,
    ends_at: int,
    is_resumed: bool,
) -> None:
    monotonic = Mock(return_value=0)
    monkeypatch.setattr("quotaapi.kube.informer.time", Mock(monotonic=monotonic))

    async def watch(*_what: object, **_how: object) -> AsyncGenerator[Object]:
        if client.watch.call_count > 1:
            await asyncio.Event().wait()
        monotonic.return_value = arrives_at
        yield {"type": last_event, "object": {"metadata": {"name": "new", "resourceVersion": "101"}}}
        monotonic.return_value = ends_at

    client = Mock(request=Mock(wraps=Restored().request), watch=Mock(wraps=watch))
    run_during_test(informer(client, "/things", bool).run())

    await until(lambda: client.watch.call_count == 2)
    assert client.request.call_count == (1 if is_resumed else 2)


async def test_an_odd_response_is_reported_and_ends_nothing() -> None:
    client = AsyncMock()
    client.request.return_value = KubeResponse(200, {"items": [7]})
    informer = Informer(client, "/api/v1/nodes", bool)

    run_during_test(informer.run())

    await until(lambda: client.request.call_count > 1)
    assert informer.fault.startswith("cannot read /api/v1/nodes: ")


def an_object(name: str, size: int) -> Object:
    return {"metadata": {"name": name}, "size": size}


class Scripted:
    """An informer, and a cluster that only sends the pages and events that the test gives it."""

    def __init__(self) -> None:
        self._pages = asyncio.Queue[KubeResponse]()
        self._events = asyncio.Queue[Object]()
        self.lists = 0
        client: Any = self
        self.informer = Informer(client, "/api/v1/nodes", lambda obj: [obj["size"]])
        run_during_test(self.informer.run(AsyncMock()))

    @property
    def sizes(self) -> dict[str, int]:
        return {key.name: size for key, (size,) in self.informer.values.items()}

    async def page(self, *, is_last: bool = False, **sizes: int) -> None:
        metadata = {"resourceVersion": "1", "continue": "" if is_last else "more"}
        items = [an_object(name, size) for name, size in sizes.items()]
        self._pages.put_nowait(KubeResponse(200, {"items": items, "metadata": metadata}))
        await idle()

    async def event(self, kind: str, name: str = "", size: int = 0) -> None:
        self._events.put_nowait({"type": kind, "object": an_object(name, size)})
        await idle()

    async def request(self, *_what: object, query: Object, **_how: object) -> KubeResponse:
        self.lists += "continue" not in query
        return await self._pages.get()

    async def watch(self, *_what: object, **_how: object) -> AsyncGenerator[Object]:
        while (event := await self._events.get())["type"] != "FAILURE":
            yield event
        raise KubeUnavailable("connection reset")


async def test_events_arrive_during_a_list_and_no_page_undoes_them() -> None:
    cluster = Scripted()
    await cluster.page(first=1, changed=1, deleted=1, missed=1, is_last=True)
    await cluster.event("ERROR")
    await cluster.page(first=2)

    await cluster.event("MODIFIED", "changed", 3)
    await cluster.event("DELETED", "deleted")
    await cluster.event("ADDED", "added", 3)
    assert cluster.sizes == {"first": 2, "changed": 3, "missed": 1, "added": 3}
    assert not cluster.informer.is_watching

    await cluster.page(changed=2, deleted=2, is_last=True)
    assert cluster.sizes == {"first": 2, "changed": 3, "added": 3}
    assert cluster.informer.is_watching


async def test_a_list_keeps_no_second_copy_of_an_unchanged_value() -> None:
    cluster = Scripted()
    await cluster.page(node=1, is_last=True)
    (before,) = cluster.informer.values.values()
    await cluster.event("ERROR")

    await cluster.page(node=1, is_last=True)

    assert cluster.informer.values[Key("", "node")] is before


async def test_a_list_starts_over_if_its_watch_fails_but_not_forever() -> None:
    cluster = Scripted()
    await cluster.page(gone=1, is_last=True)
    await cluster.event("ERROR")
    before = cluster.lists

    for _ in range(MAX_ABANDONED_LISTS + 1):
        await cluster.page(first=1)
        await cluster.event("FAILURE")
        await cluster.page(second=1)
    await cluster.page(third=1, is_last=True)

    assert cluster.lists == before + MAX_ABANDONED_LISTS + 1
    assert cluster.sizes.keys() == {"first", "second", "third"}
    assert cluster.informer.fault
