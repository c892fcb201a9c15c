"""Connects the server's controllers to the watch cache and to the reconcile loop.

The loop itself is in `quotaapi.kube.controller_loop`.

When this replica becomes the leader, a controller lists all the keys to reconcile. After that, each watch
event queues the keys that the event affects. The watches are opened before the keys are listed, so no change
is missed. If a watch ends, for example because the cache is rebuilt, all of this starts again. A controller
stores no state, so nothing is lost when the leader changes.

Keys are reconciled concurrently. So a webhook that hangs for one namespace doesn't delay the others, unless
all `WORKERS` of a controller are waiting for it.

Some events, such as a new quota or the end of a month, cause work for every namespace or claim. While clients are
writing, the loop and `for_each` start that work more slowly, so that pods don't wait behind it
(`quotaapi.apiserver.pacing`). Within a controller, a key that has just changed overtakes those that were only listed.
"""

import asyncio
from collections.abc import Awaitable, Callable, Collection, Iterable, Sequence
from contextlib import AsyncExitStack
from dataclasses import dataclass
from functools import partial
from typing import Final, NoReturn

from apis.garden.storage_keys import resource_prefix
from apis.group import GROUP
from apis.meta.errors import StatusError
from apis.meta.storage.record import InconsistentRecord, Record
from apis.meta.storage.transaction import TransactionError
from apis.meta.unstructured import at
from quotaapi.apiserver.pacing import pause_after_start
from quotaapi.controllers.runtime.context import ControllerContext
from quotaapi.kube.controller_loop import FIRST_RETRY_SECONDS, Again, ControllerLoop
from storage.interface import Event, Facts, ListOptions, StorageError, Subscription

EXPECTED: Final = (StatusError, TransactionError, StorageError, InconsistentRecord)
"""The errors that don't indicate a bug in a controller: an outage, a refusal, a change of leader, or an
unusable record.
"""

WORKERS: Final = 128
"""The maximum number of concurrent writes by one controller. These writes are batched into shared transactions."""

ALL: Final = "all"
"""The single key that is used by controllers that reconcile everything at once."""

_RACE_SECONDS: Final = 1.0
_IDLE_SECONDS: Final = 3600.0


@dataclass(frozen=True, slots=True)
class Watch:
    """Specifies a resource for a controller to watch.

    `keys` is a function that returns the keys to reconcile after an event. By default, this is the storage
    key of the changed object. If `index` names a watch cache index, only the objects in that index are
    watched. The change that removes an object from the index is still reported.
    """

    plural: str
    keys: Callable[[Event], Iterable[str]] = lambda event: (event.record.key,)
    index: str = ""

    def selects(self, facts: Facts) -> bool:
        return not self.index or bool(facts.indexes.get(self.index))


def indexes_changed(event: Event) -> bool:
    """Returns whether a watch event creates or removes its object, or changes any of the object's index values."""
    before = event.previous_facts
    after = event.facts
    return before is None or after is None or before.indexes != after.indexes


def indexed(facts: Facts | None, index: str) -> Sequence[str]:
    """Returns an object's values in a watch cache index. The result is empty if the object does not exist."""
    return () if facts is None else facts.indexes.get(index, ())


async def _all() -> Iterable[str]:
    return (ALL,)


@dataclass(frozen=True, slots=True)
class Controller:
    """A reconcile function, together with its triggers.

    * `keys` returns all keys to reconcile. It is called when the controller starts. If `resync_seconds` is
      set, it is called again at that interval.
    * `settle_seconds` is how long the controller waits after a watch event. This way, a burst of events
      causes only one call to `reconcile`.
    * `subscribe` connects an event source other than the watch cache. It is called when the controller
      starts, and receives a callback. The source can use that callback to queue a key.
    """

    name: str
    reconcile: Callable[[str], Awaitable[Again]]
    watches: Sequence[Watch] = ()
    keys: Callable[[], Awaitable[Iterable[str]]] = _all
    subscribe: Callable[[Callable[[str], None]], None] = lambda _add: None
    resync_seconds: float | None = None
    settle_seconds: float = 0.0
    longest_retry_seconds: float = 60.0
    expected: tuple[type[Exception], ...] = EXPECTED

    async def run(self, context: ControllerContext) -> None:
        """Runs the controller until it is cancelled, which happens when this replica stops being the leader."""
        loop: ControllerLoop[str] = ControllerLoop(
            self.name,
            self._reconcile,
            expected=self.expected,
            workers=WORKERS,
            longest_retry_seconds=self.longest_retry_seconds,
            clock=context.clock,
        )
        # The watches run in a loop of their own, so that they are retried after a failure like any other
        # work.
        feed: ControllerLoop[str] = ControllerLoop(self.name, partial(self._follow, context, loop), expected=EXPECTED)
        feed.add("its watches")
        self.subscribe(partial(loop.add, seconds=self.settle_seconds))
        async with asyncio.TaskGroup() as tasks:
            tasks.create_task(feed.run())
            await loop.run(pause_after_start)

    async def _reconcile(self, key: str) -> Again:
        try:
            return await self.reconcile(key)
        except StatusError as error:
            # A missing namespace or a webhook's refusal can have these reasons too, but those errors are not
            # transient.
            if error.reason not in ("NotFound", "Conflict") or at(error.details, "group") != GROUP:
                raise
            return _RACE_SECONDS  # Someone else was faster, and the cache will soon show it.

    async def _follow(self, context: ControllerContext, loop: ControllerLoop[str], _key: str) -> Again:
        """Feeds the work queue: it adds all keys once, and then the keys that each watch event affects.

        It returns when a watch ends, and is then called again.
        """
        async with AsyncExitStack() as stack:
            subscriptions = [
                await stack.enter_async_context(context.reader.watch(resource_prefix(watch.plural), 0, watch.selects))
                for watch in self.watches
            ]
            await self._add_all(loop)
            try:
                async with asyncio.TaskGroup() as tasks:
                    for watch, subscription in zip(self.watches, subscriptions, strict=True):
                        tasks.create_task(self._forward(watch, subscription, loop))
                    while self.resync_seconds is not None:
                        await asyncio.sleep(self.resync_seconds)
                        await self._add_all(loop)
            except* StorageError, TransactionError:
                pass  # If the problem persists, reopening the watches will raise it.
        return FIRST_RETRY_SECONDS if self.watches or self.resync_seconds else None

    async def _add_all(self, loop: ControllerLoop[str]) -> None:
        for key in await self.keys():
            loop.add(key, bulk=True)

    async def _forward(self, watch: Watch, subscription: Subscription, loop: ControllerLoop[str]) -> NoReturn:
        while True:
            for event in await subscription.next(_IDLE_SECONDS):
                for key in watch.keys(event):
                    loop.add(key, self.settle_seconds)


async def watched_keys(context: ControllerContext, *watches: Watch) -> list[str]:
    """Returns the storage keys of all watched objects. They are read from the watch cache."""
    keys: list[str] = []
    for watch in watches:
        options = ListOptions(resource_version=0, predicate=watch.selects)
        page = await context.reader.list(resource_prefix(watch.plural), options)
        keys += (record.key for record in page.records)
    return keys


def object_controller(
    name: str, context: ControllerContext, watch: Watch, reconcile: Callable[[Record], Awaitable[Again]]
) -> Controller:
    """Returns a controller that calls `reconcile` for each watched object.

    Every object is reconciled when the controller starts, and again whenever the object changes.
    """

    async def reconcile_key(key: str) -> Again:
        record = await context.get(key)
        return None if record is None else await reconcile(record)

    return Controller(name, reconcile_key, [watch], partial(watched_keys, context, watch))


async def for_each[T](items: Collection[T], work: Callable[[T], Awaitable[object]], workers: int = WORKERS) -> None:
    """Calls `work` for every item, with up to `workers` calls running concurrently.

    A failure doesn't stop the other calls. If any of them fail, one of the errors is raised at the end.
    """
    free = asyncio.Semaphore(workers)
    failure: Exception | None = None

    async def attempt(item: T) -> None:
        nonlocal failure
        try:
            await work(item)
        except Exception as error:  # noqa: BLE001 -- raised below, unless another one says more
            if failure is None or not isinstance(error, EXPECTED):
                failure = error
        finally:
            free.release()

    async with asyncio.TaskGroup() as tasks:
        for item in items:
            await free.acquire()
            tasks.create_task(attempt(item))
            await pause_after_start()
    if failure is not None:
        raise failure
