"""The loop, the errors, the concurrency and the requests that controllers share."""

import asyncio
import logging
from collections.abc import AsyncIterator, Awaitable, Callable, Coroutine, Sequence
from contextlib import asynccontextmanager
from typing import Any, Final, NoReturn, Protocol, TypeVar

from apis.meta.errors import StatusError
from apis.meta.storage.record import Record
from apis.meta.storage.transaction import TransactionError
from apis.meta.types.selectors import FieldSelector, LabelSelector
from apis.meta.user import UserInfo
from apis.meta.values import Object
from quotaapi.apiserver.registry.request_options import DeleteOptions
from quotaapi.apiserver.registry.rest import ListQuery, Rest
from storage.interface import StorageError

_log = logging.getLogger(__name__)

T = TypeVar("T")

FAILURES: Final = (StatusError, TransactionError, StorageError)
"""Temporary errors, after which a controller retries: etcd is unavailable, or another replica leads."""

UNREADABLE: Final = (ValueError, LookupError)
"""Errors on records that do not fit together, or that only a newer release can read. They must not stop the work on
others: resync repairs ledgers, and the newer release processes its records."""

_SECONDS_PER_JOB: Final = 0.1
_MAX_SECONDS: Final = 1.0
_MAX_JOBS: Final = 128

_CACHED: Final = ListQuery(LabelSelector.parse(""), FieldSelector.parse("", ()), resource_version=0)

Job = Callable[[], Coroutine[Any, Any, None]]
"""A piece of work that handles its own errors."""


class WriteRunner(Protocol):
    """Runs a write to its end, even if the caller is cancelled."""

    async def __call__(self, write: Coroutine[Any, Any, T]) -> T: ...


class JobGroup:
    """Runs a controller's jobs in order, but does not let one that waits for a slow webhook hold up the others.

    Otherwise a webhook that hangs for one project would delay the expiration of every other project's Shoots.
    """

    def __init__(self, tasks: asyncio.TaskGroup) -> None:
        self._tasks = tasks
        self._room = asyncio.Semaphore(_MAX_JOBS)

    async def run(self, *jobs: Job) -> None:
        """Runs jobs concurrently and waits for them. Slow jobs continue in the background, up to a limit."""
        started = []
        for job in jobs:
            await self._room.acquire()
            started.append(self._tasks.create_task(job()))
            started[-1].add_done_callback(lambda _task: self._room.release())
        await asyncio.wait(started, timeout=min(_SECONDS_PER_JOB * len(jobs), _MAX_SECONDS))


@asynccontextmanager
async def job_group() -> AsyncIterator[JobGroup]:
    """Provides a JobGroup, and waits for all of its jobs at the end of the block."""
    async with asyncio.TaskGroup() as tasks:
        yield JobGroup(tasks)


async def repeat(
    work: Callable[[], Awaitable[object]], pause_seconds: float, purpose: str
) -> NoReturn:
    """Does `work` at once and after each pause, also if it has failed. `purpose` completes "cannot" in the log."""
    while True:
        try:
            await work()
        except (*FAILURES, *UNREADABLE) as error:
            _log.warning("cannot %s, retrying: %s", purpose, error)
        await asyncio.sleep(pause_seconds)


async def cached_records(rest: Rest) -> Sequence[Record]:
    """Lists a resource in all namespaces from the watch cache. Raises StatusError."""
    return (await rest.list("", _CACHED)).records


async def delete_if(
    condition: Callable[[Object], bool],
    obj: Object,
    rest: Rest,
    user: UserInfo,
    run_write: WriteRunner,
) -> bool:
    """Deletes an object if its newest version meets the condition, and returns whether it did. Failures are logged.

    A precondition on the resourceVersion would instead spare an object that its users write all the time.
    """
    namespace, name, uid = (obj["metadata"][key] for key in ("namespace", "name", "uid"))
    options = DeleteOptions(uid=uid, condition=condition)
    try:
        await run_write(rest.delete(user, namespace, name, options))
    except (StatusError, *UNREADABLE) as error:
        if not (isinstance(error, StatusError) and error.reason in ("NotFound", "Conflict")):
            _log.warning("cannot delete %s %s/%s: %s", rest.resource.kind, namespace, name, error)
        return False
    return True
