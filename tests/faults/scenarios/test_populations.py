"""Short runs of the scenarios with many replicas, objects and watchers. `hack/soak` runs them for longer."""

import pytest

from tests.faults.scenarios import BRIEF, SCENARIOS, connections, lists, of, replicas, resources, watches

pytestmark = [pytest.mark.integration, pytest.mark.slow, pytest.mark.timeout(900)]

LEAK_SEARCHES = [pytest.param(name, marks=pytest.mark.exhaustive) for name in of(resources)]


@pytest.mark.parametrize("name", [*of(connections, lists, replicas, watches), *LEAK_SEARCHES])
async def test_promises_hold(name: str) -> None:
    await SCENARIOS[name](BRIEF)
