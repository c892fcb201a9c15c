"""Two departments that spend money, and a way to let days pass."""

from collections.abc import AsyncIterator, Awaitable, Callable

import pytest
import pytest_asyncio

from admission.quota.history import spending_history
from tests.helpers.in_process.world import World, a_world
from tests.helpers.objects.builders import a_quota
from tests.helpers.objects.departments import a_team


@pytest_asyncio.fixture
async def world() -> AsyncIterator[World]:
    """Research pays 1 and 2 an hour in two namespaces, sales pays 10, and a namespace without a quota pays 100."""
    async with a_world() as made:
        for name, metric in (("research", "cpu"), ("sales", "example.com/secret")):
            await made.have(
                a_quota(
                    name=name,
                    namespace="platform",
                    scope="shared",
                    metrics={metric: "20"},
                    selects={"department": name},
                )
            )
        await made.have(a_team("vision", "vision"))
        await made.create_namespace("vision", "1", department="research", team="vision")
        await made.create_namespace("speech", "2", department="research")
        await made.create_namespace("shop", "10", department="sales", team="vision")
        await made.create_namespace("loose", "100")
        yield made


@pytest.fixture(params=["in ledgers", "in the history", "in overflow records"])
def later(
    request: pytest.FixtureRequest, world: World, monkeypatch: pytest.MonkeyPatch
) -> Callable[[int], Awaitable[None]]:
    """Lets days pass, with or without a leader that records them. No bill may depend on that."""
    if request.param == "in overflow records":
        monkeypatch.setattr(spending_history, "MAX_MONTH_BYTES", 0)

    async def wait(days: int) -> None:
        world.wait(days=days)
        if request.param != "in ledgers":
            await world.record_days()

    return wait
