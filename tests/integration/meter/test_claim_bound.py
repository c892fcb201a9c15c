"""Gated pods take nothing of a limit on `pods`, but a namespace can't have any number of them."""

from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.helpers.facts import mentions
from tests.helpers.meter.metered_cluster import MeteredCluster
from tests.helpers.meter.pods import GATES, create, pod
from tests.helpers.server.process import ServerProcess
from tests.helpers.waiting import until


@pytest.fixture
def server(tmp_path: Path) -> Iterator[ServerProcess]:
    with ServerProcess(tmp_path / "data", arguments=("--max-claims-per-namespace=5",)) as process:
        yield process


async def test_the_bound_refuses_new_pods_but_charges_those_that_exist(metered: MeteredCluster) -> None:
    async def create_gated(namespace: str) -> list[int]:
        pods = [pod(f"gated-{number}", namespace, schedulingGates=GATES) for number in range(7)]
        return [(await create(metered, gated)).status for gated in pods]

    async def all_have_claims() -> bool:
        return len(await metered.api.items("QuotaClaim", early)) == 7

    early = await metered.namespace({"pods": "2"})
    late = await metered.namespace({"pods": "2"})
    assert await create_gated(early) == [201] * 7
    await metered.start_meter()
    await metered.enforce()

    await until(all_have_claims)
    assert await create_gated(late) == [201] * 5 + [403] * 2


@pytest.mark.parametrize(("action", "code"), [("Deny", 403), ("Warn", 201)])
async def test_the_bound_warns_at_80_percent_and_records_its_refusals(
    metered: MeteredCluster, action: str, code: int
) -> None:
    team = await metered.namespace({"requests.cpu": "100"})
    await metered.start_meter()
    await metered.enforce(action=action)

    async def recorded(path: str = "refusals") -> list[tuple[object, ...]]:
        rows = (await metered.api.request("GET", f"namespaces/{team}/{path}")).body["items"]
        fields = ("workload", "metric", "maxRequested", "action", "count")
        return sorted((*map(row.get, fields), "quotaRef" in row) for row in rows)

    admitted = [await metered.create_pod(f"web-{number}", team) for number in range(5)]
    assert [len(answer.warnings) for answer in admitted] == [0, 0, 0, 1, 1]
    assert mentions(admitted[3].warnings[0], "4", "5", "quotaclaims")

    assert (await metered.create_pod("trial", team, dry_run=True)).status == code
    extra = await metered.create_pod("extra", team)
    assert extra.status == code
    assert mentions("".join(extra.warnings) or extra.message, "exceeded quota:", "5", "quotaclaims")
    assert (await metered.create_pod("large", team, "200")).status == code

    await until(lambda: recorded("quotas/quota/refusals"))
    assert await recorded("quotas/quota/refusals") == [("Pod/large", "requests.cpu", "200", action, 1, True)]
    assert await recorded() == [(f"Pod/{name}", "quotaclaims", "1", action, 1, False) for name in ("extra", "large")]


async def test_any_number_of_pods_can_finish_one_after_another(metered: MeteredCluster) -> None:
    team = await metered.namespace({"pods": "100"})
    await metered.start_meter()
    await metered.enforce()

    for number in range(16):
        assert (await metered.create_pod(f"step-{number}", team)).status == 201
        await metered.finish_pod(f"step-{number}", team)

    await metered.until_no_claims(team)
