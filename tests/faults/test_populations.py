"""Short runs of the scenarios with many replicas, objects and watchers. `hack/soak` runs them for longer."""

import pytest

from tests.faults.scenarios import (
    BRIEF,
    SCENARIOS,
    connections,
    lists,
    of,
    replicas,
    resources,
    watches,
)

pytestmark = [pytest.mark.integration, pytest.mark.slow, pytest.mark.timeout(900)]


@pytest.mark.parametrize("name", of(connections, lists, replicas, resources, watches))
async def test_promises_hold(name: str) -> None:
    await SCENARIOS[name](BRIEF)
