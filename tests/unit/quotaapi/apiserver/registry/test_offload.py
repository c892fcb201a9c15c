"""Work on large objects: in threads, bounded, and with the same outcome."""

import asyncio
import threading
from collections.abc import Awaitable, Callable
from typing import Any

import pytest

from apis.meta.encoding import codec
from apis.meta.encoding.codec import Decoded
from apis.meta.errors import StatusError
from apis.meta.values import Object
from quotaapi.apiserver.offload import LARGE_BYTES, ThreadOffload
from quotaapi.apiserver.registry.request_options import WriteOptions, Written
from tests.helpers.in_process.registry_rig import NAMESPACE, USER, Rig, merging
from tests.helpers.objects.builders import a_quota
from tests.helpers.waiting import idle


def a_body(obj: Object, size: int) -> Decoded:
    return Decoded(codec.deep_copy(obj), size=size)


def labelled(**labels: str) -> Object:
    quota = a_quota(name="a")
    quota["metadata"]["labels"] = labels
    return quota


async def create(rig: Rig, size: int) -> Written:
    return await rig.store.create(USER, NAMESPACE, a_body(labelled(a="b"), size), WriteOptions())


async def update(rig: Rig, size: int) -> Written:
    created = await create(rig, 0)
    obj = labelled(a="c")
    obj["metadata"]["resourceVersion"] = str(created.resource_version)
    return await rig.store.update(USER, NAMESPACE, "a", a_body(obj, size), WriteOptions())


async def patch(rig: Rig, size: int) -> Written:
    await create(rig, 0)
    transform = merging({"metadata": {"labels": {"a": "d"}}})
    return await rig.store.patch(USER, NAMESPACE, "a", transform, WriteOptions(), size=size)


async def apply(rig: Rig, size: int) -> Written:
    config = a_body(labelled(a="e"), size)
    options = WriteOptions(field_manager="m")
    return await rig.store.apply(USER, NAMESPACE, "a", config, options)


async def refused(rig: Rig, size: int) -> Written:
    body = a_body(labelled(**{"no label!": "x"}), size)
    return await rig.store.create(USER, NAMESPACE, body, WriteOptions())


Write = Callable[[Rig, int], Awaitable[Written]]


@pytest.mark.parametrize("write", [create, update, patch, apply])
async def test_a_large_object_is_written_as_a_small_one_is(write: Write) -> None:
    assert await write(Rig(), LARGE_BYTES) == await write(Rig(), 0)


async def test_a_large_object_is_refused_as_a_small_one_is() -> None:
    told: list[Any] = []
    for size in (0, LARGE_BYTES):
        with pytest.raises(StatusError) as refusal:
            await refused(Rig(), size)
        told.append(refusal.value.status())

    small, large = told
    assert small["code"] == 422
    assert small == large


async def test_a_function_runs_in_another_thread_and_its_bytes_are_counted() -> None:
    offload = ThreadOffload()
    seen: list[tuple[int, int]] = []

    def step(factor: int) -> int:
        seen.append((threading.get_ident(), offload.waiting_bytes))
        return factor * 2

    assert await offload.run(100, step, 21) == 42
    ((thread, waiting),) = seen
    assert thread != threading.get_ident()
    assert waiting == 100
    assert offload.waiting_bytes == 0


async def test_an_exception_of_the_function_is_raised() -> None:
    offload = ThreadOffload()

    def step() -> None:
        raise ValueError("no")

    with pytest.raises(ValueError, match="no"):
        await offload.run(1, step)
    assert offload.waiting_bytes == 0


async def test_after_close_new_requests_get_503_and_started_ones_no_response() -> None:
    offload = ThreadOffload()
    offload.close()
    for _ in range(5):  # more often than there are threads: none stays taken
        with pytest.raises(StatusError) as refusal:
            await offload.begin(1, int, "1")
        assert refusal.value.code == 503
        with pytest.raises(ConnectionError):
            await offload.run(1, int, "1")
    assert offload.waiting_bytes == 0


class Gate:
    """Records steps in order. Each one continues when the test allows it."""

    def __init__(self) -> None:
        self.order: list[str] = []
        self.opened = threading.Event()
        self.begun = threading.Semaphore(0)
        self.ended = threading.Semaphore(0)

    def step(self, name: str) -> None:
        self.begun.release()
        assert self.opened.wait(30)
        self.order.append(name)
        self.ended.release()


async def test_new_requests_are_refused_while_too_many_bytes_wait() -> None:
    offload = ThreadOffload(max_waiting_bytes=100)
    gate = Gate()
    async with asyncio.TaskGroup() as running:
        running.create_task(offload.begin(1_000, gate.step, "alone, whatever its size"))
        await idle()
        with pytest.raises(StatusError) as refusal:
            await offload.begin(1, gate.step, "one more")
        running.create_task(offload.run(1, gate.step, "what was begun"))
        gate.opened.set()

    assert refusal.value.code == 429
    assert refusal.value.retry_after_seconds == 1
    assert sorted(gate.order) == ["alone, whatever its size", "what was begun"]


async def test_cancelled_callers_do_not_block_the_threads() -> None:
    offload = ThreadOffload()
    gate = Gate()
    holding = [asyncio.ensure_future(offload.begin(1, gate.step, f"holds {n}")) for n in range(2)]
    for _ in holding:
        assert await asyncio.to_thread(gate.begun.acquire, timeout=30)
    waiting = [asyncio.ensure_future(offload.run(1, gate.step, f"waits {n}")) for n in range(3)]
    await idle()
    for task in (holding[0], waiting[0], waiting[1]):
        task.cancel()
    gate.opened.set()
    await asyncio.wait((*holding, *waiting))
    for _ in range(3):  # the thread of one that has left goes on
        assert await asyncio.to_thread(gate.ended.acquire, timeout=30)

    assert sorted(gate.order) == ["holds 0", "holds 1", "waits 2"]
    assert await offload.run(1, lambda: "free") == "free"
    assert offload.waiting_bytes == 0


async def test_a_large_write_that_waits_for_its_object_is_counted_as_waiting() -> None:
    rig = Rig()
    offload = rig.store.options.offload
    await create(rig, 0)
    key = rig.store.options.key(NAMESPACE, "a")
    transform = merging({"metadata": {"labels": {"a": "d"}}})
    async with asyncio.TaskGroup() as tasks, rig.store.options.transactor.lock_object(key):
        tasks.create_task(rig.store.patch(USER, NAMESPACE, "a", transform, WriteOptions(), size=LARGE_BYTES))
        await idle()
        assert offload.waiting_bytes >= LARGE_BYTES
    assert offload.waiting_bytes == 0
