"""A bill reveals nothing about other departments, or about earlier owners of a name."""

import re

import pytest

from apis.meta.errors import StatusError
from tests.builders import a_binding, a_claim, a_quota
from tests.unit.quotaapi.quotaserver.computed.bills.departments import NAMESPACES, RESEARCH, a_team
from tests.unit.quotaapi.quotaserver.computed.world import World, costs


async def test_a_quotas_report_reveals_nothing_of_another_department(world: World, later) -> None:
    await world.have(
        a_quota(
            name="audit", namespace="platform", scope="shared", metrics={"gpu": "1"}, selects={}
        ),
        a_team("cashiers", "vision", parent="platform/sales"),
        a_quota(name="trial", scope="project"),
        a_binding(namespace="vision", quotas=["trial"]),
        a_claim("bound", {"cost": "5"}, namespace="vision"),
    )
    await world.follow(*NAMESPACES)
    await later(2)
    await world.correct("hidden", "shop", "2026-01-30", "-1")

    reports = [
        await world.quota_bill(quota, groupBy=by, project=namespace, interval=interval)
        for quota in (RESEARCH, "leads/vision")
        for by in ("namespace", "label:department", "quota")
        for namespace in ("", "shop")
        for interval in ("", "day")
    ]
    reports.append(await world.report(RESEARCH))

    assert costs(reports[0]) == [("speech", "96"), ("vision", "288")]
    assert reports[0]["restricted"] == ["cpu"]
    assert not re.search("shop|sales|cashiers|audit|gpu|trial|secret|hidden|loose", str(reports))
    assert RESEARCH not in str(await world.quota_bill("leads/vision", groupBy="quota"))
    assert await world.quota_bill(RESEARCH, project="shop") == await world.quota_bill(
        RESEARCH, project="missing"
    )


async def test_reusing_the_name_of_a_deleted_quota_reveals_none_of_its_days(
    world: World, later
) -> None:
    await world.have(a_team("shared-name", "vision", parent="platform/sales"))
    await world.follow("shop")
    await later(2)
    await world.correct("hidden", "shop", "2026-01-30", "-1")
    await world.delete("quotas", "leads", "shared-name")
    with pytest.raises(StatusError, match="not found"):
        await world.quota_bill("leads/shared-name")

    await world.have(a_team("shared-name", "vision"))
    before_the_leader = await world.page("leads/shared-name", {"include": "projects,objects,bill"})
    await world.follow(*NAMESPACES)
    await later(1)
    bill = await world.quota_bill("leads/shared-name")

    assert costs(bill) == [("vision", "36")]
    assert not re.search("shop|sales|hidden", str((before_the_leader, bill)))
    assert costs(await world.bill("quota=leads/shared-name")) == [
        *(("shop", "360"), ("shop", "-1"), ("vision", "36"))
    ]


async def test_a_namespace_that_changes_departments_takes_no_past_day_along(
    world: World, later
) -> None:
    await later(2)
    await world.correct("hidden", "shop", "2026-01-30", "-1")
    await world.relabel("shop", department="research")
    await later(1)

    joined = await world.quota_bill(RESEARCH, project="shop")
    left = await world.quota_bill("platform/sales")

    assert costs(joined) == [("shop", "360")]
    assert not re.search("sales|hidden", str(joined))
    assert (costs(left), left["inUse"]["rows"]) == ([("shop", "360"), ("shop", "-1")], [])


async def test_a_recreated_namespace_reveals_nothing_of_its_predecessor(
    world: World, later
) -> None:
    await later(1)
    await world.delete("quotaclaims", "shop", "claim")
    await world.correct("hidden", "shop", "2026-01-30", "-1")
    world.registry.namespaces.remove("shop")
    gone = await world.bill(within="shop")
    await later(1)

    await world.create_namespace("shop", "", department="research")
    unused = await world.bill("metrics=", within="shop")
    await world.have(a_claim(metrics={"cost": "3"}, namespace="shop", binding=None))
    world.wait(hours=1)
    questions = ("", "groupBy=quota", "groupBy=label:department", "quota=platform/sales")
    used = [await world.bill(question, within="shop") for question in questions]

    assert (gone["rows"], unused["rows"], len(gone["warnings"])) == ([], [], 1)
    assert [costs(bill) for bill in used] == [
        *([("shop", "3")], [(RESEARCH, "3")], [("research", "3")], [])
    ]
    assert not re.search("sales|secret|hidden", str((gone, unused, used)))
    assert costs(await world.bill("namespace=shop")) == [("shop", "243"), ("shop", "-1")]
