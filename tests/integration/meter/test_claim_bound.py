"""Gated pods take nothing of a limit on `pods`, but a namespace can't have any number of them."""

from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.helpers.meter.metered_cluster import MeteredCluster
from tests.helpers.meter.pods import GATES, create, pod
from tests.helpers.server.process import ServerProcess
from tests.helpers.waiting import until


@pytest.fixture
def server(tmp_path: Path) -> Iterator[ServerProcess]:
    with ServerProcess(tmp_path / "data", arguments=("--max-claims-per-namespace=3",)) as process:
        yield process


async def test_the_bound_refuses_new_pods_but_charges_those_that_exist(
    metered: MeteredCluster,
) -> None:
    async def create_gated(namespace: str) -> list[int]:
        pods = [pod(f"gated-{number}", namespace, schedulingGates=GATES) for number in range(5)]
        return [(await create(metered, gated)).status for gated in pods]

    async def all_have_claims() -> bool:
        return len(await metered.api.items("QuotaClaim", early)) == 5

    early = await metered.namespace({"pods": "2"})
    late = await metered.namespace({"pods": "2"})
    assert await create_gated(early) == [201] * 5
    await metered.start_meter()
    await metered.enforce()

    await until(all_have_claims)
    assert await create_gated(late) == [201] * 3 + [403] * 2
