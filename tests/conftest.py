"""For all tests: their order, a check for leftover asyncio tasks, and hypothesis profiles."""

import asyncio
import inspect
import os
from asyncio.sslproto import SSLProtocolState
from collections.abc import AsyncIterator

import hypothesis
import pytest
import pytest_asyncio

from tests import background
from tests.harness.metrics import Counted
from tests.waiting import idle

# Hypothesis has no deadlines, because they fail on slow machines; pytest-timeout limits each test.
# CI always uses the same examples, so that a failure is caused by the change.
hypothesis.settings.register_profile("dev", max_examples=20, deadline=None)
hypothesis.settings.register_profile("ci", max_examples=100, deadline=None, derandomize=True)
hypothesis.settings.load_profile("ci" if os.environ.get("CI") else "dev")


@pytest.hookimpl(trylast=True)
def pytest_collection_modifyitems(items: list[pytest.Item]) -> None:
    """Begins with the files that have slow tests, so that no worker is left alone with one at the end."""
    slow = {item.path for item in items if item.get_closest_marker("slow")}
    items.sort(key=lambda item: item.path not in slow)


def _abort_tls_shutdowns() -> bool:
    """Whether there were any. aiohttp does not wait for the end of a connection whose response has said `Connection:
    close`. If the loop ended first, the socket's ResourceWarning would fail a later test."""
    transports = getattr(asyncio.get_running_loop(), "_transports", {})
    closing = [
        transport
        for transport in transports.values()
        if getattr(transport.get_protocol(), "_state", None) is SSLProtocolState.SHUTDOWN
    ]
    for transport in closing:
        transport.abort()
    return bool(closing)


@pytest.fixture
def counted() -> Counted:
    """The growth of metrics during the test: `counted("name_total", label="value")`."""
    return Counted()


@pytest_asyncio.fixture
async def _no_leftover_tasks() -> AsyncIterator[None]:
    before = asyncio.all_tasks()

    def left() -> set[asyncio.Task[object]]:
        return asyncio.all_tasks() - before - {asyncio.current_task()}

    yield
    await background.cancel_all()
    if _abort_tls_shutdowns():
        await asyncio.sleep(0)
    # Tasks that have just been cancelled or woken still have to finish.
    if left():
        await idle()
    assert not left(), f"tasks left behind: {sorted(map(repr, left()))}"


@pytest.fixture(autouse=True)
def _tasks_are_owned(request: pytest.FixtureRequest) -> None:
    """Fail a test that leaves asyncio tasks behind."""
    if inspect.iscoroutinefunction(getattr(request.node, "function", None)):
        request.getfixturevalue("_no_leftover_tasks")
