"""Short runs of the scenarios with an etcd cluster, its storage, and clocks. `hack/soak` runs them for longer."""

import pytest

from tests.faults.scenarios import BRIEF, SCENARIOS, clocks, cluster, of, storage

pytestmark = [pytest.mark.integration, pytest.mark.slow, pytest.mark.timeout(900)]


@pytest.mark.parametrize("name", of(clocks, cluster, storage))
async def test_promises_hold(name: str) -> None:
    await SCENARIOS[name](BRIEF)
