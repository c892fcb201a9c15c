"""Runs the server's controllers in the test process, either one pass at a time or continuously as on the leader."""

from collections.abc import Callable, Coroutine, Mapping
from datetime import datetime, timedelta
from typing import Any
from unittest.mock import AsyncMock, NonCallableMock

from admission.quota.model.view_cache import ViewCache
from quotaapi.apiserver.registry.rest import Rest
from quotaapi.apiserver.registry.store import Store
from quotaapi.controllers.runtime.context import ControllerContext, WriteRunner
from quotaapi.controllers.runtime.controller import Controller, for_each
from quotaapi.controllers.shoots.expiration import shoot_expiration
from quotaapi.kube.controller_loop import Again
from quotaapi.kube.events import EventRecorder
from tests.helpers.background import run_during_test
from tests.helpers.waiting import idle


async def directly[T](write: Coroutine[Any, Any, T]) -> T:
    """Runs a write in the current task, instead of starting a separate task for it."""
    return await write


def context_of(
    served: Mapping[str, Rest], *, clock: Callable[[], datetime] | None = None, run_write: WriteRunner = directly
) -> ControllerContext:
    """Returns a context for controllers that write only through the registry."""
    stores = {plural: rest for plural, rest in served.items() if isinstance(rest, Store)}
    options = next(iter(stores.values())).options
    absent = NonCallableMock(spec=[])
    return ControllerContext(
        backend=absent,
        reader=options.reader,
        transactor=options.transactor,
        views=ViewCache(),
        evaluator=absent,
        resolver=absent,
        stores=stores,
        fencing_token=absent,
        run_write=run_write,
        clock=clock or options.clock,
    )


def steady_expiration(context: ControllerContext, recorder: EventRecorder | None) -> Controller:
    """Returns the controller that deletes expired Shoots, on a server that has never been away."""
    return shoot_expiration(context, recorder, lambda: timedelta.max, timedelta(days=1), AsyncMock(return_value=[]))


async def reconcile_all(
    make: Callable[..., Controller], context: ControllerContext, *arguments: object
) -> dict[str, Again]:
    """Creates a controller and reconciles every key once, as a new leader does.

    Returns the results keyed by object name. If any reconciliation fails, raises one of the errors.
    """
    return await reconcile_again(make(context, *arguments), context)


async def reconcile_again(controller: Controller, context: ControllerContext) -> dict[str, Again]:
    """Like `reconcile_all`, but uses an existing controller, which may have state from earlier calls."""
    results: dict[str, Again] = {}

    async def reconcile(key: str) -> None:
        results[key.rpartition("/")[2]] = await controller.reconcile(key)

    await context.reader.current_version()
    await for_each(list(await controller.keys()), reconcile)
    return results


async def start(make: Callable[..., Controller], context: ControllerContext, *arguments: object) -> None:
    """Runs a controller until the test ends. Returns once it is idle, so it sees later changes through its watches."""
    await context.reader.current_version()
    run_during_test(make(context, *arguments).run(context))
    await idle()
