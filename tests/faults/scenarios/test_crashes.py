"""Short runs of the scenarios with kill -9 and network faults. `hack/soak` runs them for longer."""

import pytest

from tests.faults.scenarios import BRIEF, SCENARIOS, crash, network, of

pytestmark = [pytest.mark.integration, pytest.mark.slow, pytest.mark.timeout(900)]


@pytest.mark.parametrize("name", of(crash, network))
async def test_promises_hold(name: str) -> None:
    await SCENARIOS[name](BRIEF)
