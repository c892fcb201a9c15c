"""Short runs of the scenarios with an etcd cluster, its storage, and clocks. `hack/soak` runs them for longer."""

import pytest

from tests.faults.scenarios import BRIEF, SCENARIOS, clocks, cluster, of, storage
from tests.helpers.kubernetes.workplace import missing

pytestmark = [pytest.mark.integration, pytest.mark.slow, pytest.mark.timeout(900)]


@pytest.mark.parametrize("name", of(cluster, storage))
async def test_promises_hold(name: str) -> None:
    await SCENARIOS[name](BRIEF)


async def test_promises_hold_when_the_clock_jumps() -> None:
    if clocks.LIBRARY is None:
        missing("libfaketime is not installed")
    await clocks.clock_jumps(BRIEF)
