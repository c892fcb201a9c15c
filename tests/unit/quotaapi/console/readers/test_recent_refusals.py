"""No refusal is left off the first screen silently, whatever else the server has recorded."""

from collections.abc import AsyncIterator
from contextlib import suppress
from dataclasses import dataclass
from typing import cast
from urllib.parse import urlencode

import pytest
import pytest_asyncio

from apis.meta.errors import StatusError
from apis.meta.values import Object
from quotaapi.console.client.calls import path_of
from quotaapi.console.client.reads import Listing, Read
from quotaapi.console.readers.quota_reader import Asker
from quotaapi.console.readers.recent_refusals import read_latest
from quotaapi.kube.errors import error_of
from quotaapi.kube.kube_api import KubeResponse
from tests.helpers.in_process.world import World, a_world
from tests.helpers.objects.builders import a_claim, a_quota

QUOTAS = {
    metric: a_quota(name=metric, namespace="owners", scope="shared", metrics={metric: "1"}, selects={})
    for metric in ("gpu", "cpu", "memory")
}
QUOTAS["memory"]["spec"]["action"] = "Warn"

EVERYTHING = {path_of("refusals"): ""}
EACH_QUOTA = {f"{path_of('quotas', 'owners', name)}/refusals": f"owners/{name}" for name in QUOTAS}


@dataclass
class User:
    """May list the quotas, and read the reports in `paths`. Each path maps to the quota that it covers, if any."""

    world: World
    paths: dict[str, str]
    home = "owners"
    everywhere = False

    async def is_administrator(self) -> bool:
        return False

    async def items(self, plural: str, *_: str) -> list[Object]:
        return list(QUOTAS.values()) if plural == "quotas" else []

    async def fetch(self, read: Read) -> Listing:
        if read.path not in self.paths:
            raise error_of(KubeResponse(403, {}))
        page = await self.world.read("refusals", urlencode(read.parameters), quota=self.paths[read.path])
        return Listing([record.object() for record in page.records], "")


@pytest_asyncio.fixture
async def world() -> AsyncIterator[World]:
    async with a_world() as made:
        await made.have(*QUOTAS.values())
        await made.create_namespace("lab", "")
        yield made


async def exceed(world: World, name: str, *metrics: str) -> None:
    world.wait(hours=1)
    with suppress(StatusError):
        await world.have(a_claim(name, dict.fromkeys(metrics, "2"), namespace="lab", binding=None))
    await world.registry.recorder.flush()


async def latest(world: World, paths: dict[str, str]) -> tuple[list[str], str]:
    rows, caveat = await read_latest(cast("Asker", User(world, paths)), world.now, limit=3)
    return [row.workload.removeprefix("QuotaClaim/") for row in rows], caveat


@pytest.mark.parametrize("paths", [EVERYTHING, EACH_QUOTA])
async def test_warnings_do_not_crowd_out_a_refusal(world: World, paths: dict[str, str]) -> None:
    await exceed(world, "train", "gpu")
    for name in "abcd":
        await exceed(world, name, "memory")

    assert await latest(world, paths) == (["train"], "")


async def test_the_owner_of_two_quotas_sees_what_each_refused_in_one_namespace(world: World) -> None:
    await exceed(world, "train", "gpu")
    await exceed(world, "build", "cpu")
    await exceed(world, "both", "cpu", "gpu")

    assert await latest(world, EACH_QUOTA) == (["both", "build", "train"], "")


async def test_many_old_refusals_in_one_report_do_not_hide_the_latest_in_another(world: World) -> None:
    for metric in ("cpu", "cpu", "gpu"):
        await exceed(world, "train", metric)

    rows, _ = await read_latest(cast("Asker", User(world, EACH_QUOTA)), world.now, limit=3)

    assert rows[0].last_time == world.now


@pytest.mark.parametrize(("hours", "is_missing"), [(0, True), (24, False)])
async def test_the_user_is_told_if_recent_refusals_do_not_fit(world: World, hours: int, is_missing: bool) -> None:
    await exceed(world, "train", "gpu")
    world.wait(hours=hours)
    for name in "abc":
        await exceed(world, name, "cpu")

    names, caveat = await latest(world, EVERYTHING)

    assert (names, "too many" in caveat) == (["c", "b", "a"], is_missing)


async def test_an_unknown_action_is_rejected(world: World) -> None:
    with pytest.raises(StatusError, match="Deny or Warn"):
        await world.read("refusals", "action=deny")
