"""Replays the scenarios, and compares the responses with kube-apiserver's."""

from collections.abc import Iterator

import pytest

from tests.conformance.api.deviations import DEVIATIONS
from tests.conformance.api.playback import play
from tests.conformance.api.scenarios import SCENARIOS
from tests.conformance.api.transcript import differences
from tests.helpers.objects.recorded_responses import recorded_responses
from tests.helpers.server.process import ServerProcess

pytestmark = pytest.mark.integration

EXPECTED = recorded_responses()


@pytest.fixture(scope="module")
def server(tmp_path_factory: pytest.TempPathFactory) -> Iterator[ServerProcess]:
    with ServerProcess(tmp_path_factory.mktemp("conformance") / "data") as running:
        yield running


def test_every_recording_and_every_deviation_has_a_scenario() -> None:
    assert EXPECTED.keys() == SCENARIOS.keys() >= {deviation.scenario for deviation in DEVIATIONS}


@pytest.mark.parametrize("name", SCENARIOS)
async def test_responses_differ_only_in_wording_and_the_listed_deviations(server, name: str) -> None:
    async with server.client() as session:
        transcript = await play(session, SCENARIOS[name], namespace=f"replay-{name}")

    differing = {
        index: found
        for index, pair in enumerate(zip(EXPECTED[name], transcript, strict=True))
        if (found := [difference for difference in differences(*pair) if not difference.is_wording])
    }
    assert differing.keys() == {deviation.index for deviation in DEVIATIONS if deviation.scenario == name}, differing
