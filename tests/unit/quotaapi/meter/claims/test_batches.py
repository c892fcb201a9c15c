"""How the meter gathers requests into batches, against a server that the test plays."""

import asyncio
from collections.abc import AsyncIterator, Callable
from dataclasses import dataclass, field
from typing import Any

import pytest

from quotaapi.kube.errors import Conflict, KubeUnavailable, error_of
from quotaapi.kube.kube_api import KubeResponse
from quotaapi.meter.claims import batches
from quotaapi.meter.claims.batches import Batcher
from tests.helpers.waiting import idle

LIMIT = 4


@dataclass
class Batch:
    paths: list[str]
    on_line: Callable[[Any], None]
    ended: asyncio.Future[None] = field(default_factory=asyncio.Future)

    def answer(self, index: int, code: int = 200) -> None:
        line = {"index": index, "code": code, "warnings": ['299 - "full"'], "body": {"at": index}}
        self.on_line(line)


class Scene:
    def __init__(self) -> None:
        client: Any = self
        self.batcher = Batcher(client, "/claims", LIMIT)
        self.asked: list[asyncio.Future[KubeResponse]] = []
        self.sent = asyncio.Queue[Batch]()

    async def request(self, _method: str, _path: str, items: Any, *, on_line: Any) -> None:
        batch = Batch([item["path"] for item in items], on_line)
        self.sent.put_nowait(batch)
        await batch.ended

    def ask(self, path: str, body: object = None) -> asyncio.Future[KubeResponse]:
        self.asked.append(asyncio.ensure_future(self.batcher.request("POST", path, body)))
        return self.asked[-1]


@pytest.fixture
async def scene(monkeypatch: pytest.MonkeyPatch) -> AsyncIterator[Scene]:
    monkeypatch.setattr(batches, "MAX_BATCH_DELAY_SECONDS", 600)
    scene = Scene()
    running = asyncio.ensure_future(scene.batcher.run())
    yield scene
    running.cancel()
    for caller in scene.asked:
        caller.cancel()
    await asyncio.gather(running, *scene.asked, return_exceptions=True)


async def test_what_gathers_goes_in_the_next_batch_unless_its_caller_has_gone(scene) -> None:
    scene.ask("a")
    first = await scene.sent.get()
    _, gone, _ = map(scene.ask, "bcd")
    await idle()
    gone.cancel()
    assert scene.sent.empty()

    first.ended.set_result(None)

    assert (first.paths, (await scene.sent.get()).paths) == (["a"], ["b", "d"])


async def test_each_caller_gets_its_own_answer_and_the_others_learn_of_a_loss(scene) -> None:
    lost, stored, outdated = map(scene.ask, "abc")
    batch = await scene.sent.get()

    batch.answer(2, 409)
    batch.answer(1)

    assert await stored == KubeResponse(200, {"at": 1}, ("full",))
    with pytest.raises(Conflict):
        await outdated
    batch.ended.set_result(None)
    with pytest.raises(KubeUnavailable) as raised:
        await lost
    assert raised.value.response_lost


async def test_a_slow_batch_does_not_keep_the_next_waiting(scene, monkeypatch) -> None:
    monkeypatch.setattr(batches, "MAX_BATCH_DELAY_SECONDS", 0.001)
    scene.ask("slow")
    await scene.sent.get()

    scene.ask("next")

    assert (await scene.sent.get()).paths == ["next"]


@pytest.mark.parametrize(("body", "size"), [("x", LIMIT), ("x" * 75_000, 2)], ids=["many", "long"])
async def test_a_batch_is_bounded(scene, body: str, size: int) -> None:
    for _ in range(3 * LIMIT):
        scene.ask("a", body)

    assert len((await scene.sent.get()).paths) == size


@pytest.mark.parametrize("code", [403, 404])
async def test_a_hub_that_was_uninstalled_counts_as_unavailable(scene, code: int) -> None:
    asked = scene.ask("a")

    (await scene.sent.get()).ended.set_exception(error_of(KubeResponse(code, {})))

    with pytest.raises(KubeUnavailable):
        await asked
