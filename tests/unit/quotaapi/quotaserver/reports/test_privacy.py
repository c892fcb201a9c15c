"""A report reveals nothing about other departments, or about earlier owners of a name."""

import re

import pytest

from apis.meta.errors import StatusError
from apis.meta.values import Object
from tests.helpers.in_process.world import World, costs
from tests.helpers.objects.builders import a_binding, a_claim, a_quota
from tests.helpers.objects.departments import NAMESPACES, RESEARCH, a_team

OF_NAMESPACES = ("namespace", "quota", "label:department", "label:team")
OF_OBJECTS = ("workload", "creator", "object", "object-label:app")


async def everything(world: World, parameters: str = "", **scope: str) -> list[Object]:
    """Returns all pages of the bill and the usage report, in every grouping."""
    found = []
    for plural, groupings in (("bills", (*OF_NAMESPACES, "workload")), ("usagereports", OF_NAMESPACES + OF_OBJECTS)):
        for grouping in groupings:
            found += await world.pages(plural, f"groupBy={grouping}&limit=1&{parameters}", **scope)
    for report in found:
        del report["metadata"]["resourceVersion"]
    return found


@pytest.mark.parametrize("scope", [{"quota": RESEARCH}, {"quota": "leads/vision"}, {"within": "vision"}], ids=str)
async def test_nothing_that_another_department_does_changes_a_report(world: World, scope: dict[str, str]) -> None:
    filters = ["", "label=team=vision", "label=department=sales"]
    filters += (
        ["namespace=shop", "namespace=till"] if "quota" in scope else ["quota=platform/sales", "quota=leads/till"]
    )
    world.wait(days=2)
    before = [await everything(world, parameters, **scope) for parameters in filters]

    await world.have(a_team("till", "vision", parent="platform/sales"))
    await world.create_namespace("till", "7", department="sales", team="vision")
    await world.correct("hidden", "shop", "2026-01-30", "-1")
    await world.delete("quotaclaims", "shop", "claim")
    await world.follow("shop")

    assert [await everything(world, parameters, **scope) for parameters in filters] == before
    assert all(report["rows"] for report in before[0])


async def test_a_namespace_sees_only_its_own_share_of_its_quotas(world: World) -> None:
    await world.have(a_team("speech", "speech"))
    world.wait(hours=1)

    reports = await everything(world, within="vision") + await everything(world, f"quota={RESEARCH}", within="vision")

    assert not re.search("speech|shop|sales|secret|loose|namespaceCount|namespaceSelector|'limits'", str(reports))
    of_others = await everything(world, "quota=platform/sales", within="vision")
    assert of_others == await everything(world, "quota=platform/missing", within="vision")


async def test_last_months_bill_of_a_department_is_its_own_after_the_companys(world: World, later) -> None:
    await later(4)

    scopes: list[dict[str, str]] = [{}, {"quota": RESEARCH}, {"quota": "platform/sales"}, {"within": "vision"}]
    bills = [await world.bill("to=2026-01-31", **scope) for scope in scopes]

    assert [bill["total"]["spent"]["cost"] for bill in bills] == ["6780", "180", "600", "60"]


async def test_a_quotas_report_reveals_nothing_of_another_department(world: World, later) -> None:
    await world.have(
        a_quota(name="audit", namespace="platform", scope="shared", metrics={"gpu": "1"}, selects={}),
        a_team("cashiers", "vision", parent="platform/sales"),
        a_quota(name="trial", scope="project"),
        a_binding(namespace="vision", quotas=["trial"]),
        a_claim("bound", {"cost": "5"}, namespace="vision"),
    )
    await world.follow(*NAMESPACES)
    await later(2)
    await world.correct("hidden", "shop", "2026-01-30", "-1")

    reports = [
        await world.quota_bill(quota, groupBy=by, namespace=namespace, interval=interval)
        for quota in (RESEARCH, "leads/vision")
        for by in ("namespace", "label:department", "quota")
        for namespace in ("", "shop")
        for interval in ("", "day")
    ]
    reports += await everything(world, quota=RESEARCH)

    assert costs(reports[0]) == [("speech", "96"), ("vision", "288")]
    assert reports[0]["restricted"] == ["cpu"]
    assert not re.search("shop|sales|cashiers|audit|gpu|trial|secret|hidden|loose", str(reports))
    assert RESEARCH not in str(await everything(world, quota="leads/vision"))
    assert await world.quota_bill(RESEARCH, namespace="shop") == await world.quota_bill(RESEARCH, namespace="missing")


async def test_reusing_the_name_of_a_deleted_quota_reveals_none_of_its_days(world: World, later) -> None:
    await world.have(a_team("shared-name", "vision", parent="platform/sales"))
    await world.follow("shop")
    await later(2)
    await world.correct("hidden", "shop", "2026-01-30", "-1")
    await world.delete("quotas", "leads", "shared-name")
    with pytest.raises(StatusError, match="not found"):
        await world.quota_bill("leads/shared-name")

    await world.have(a_team("shared-name", "vision"))
    before_the_leader = await everything(world, quota="leads/shared-name")
    await world.follow(*NAMESPACES)
    await later(1)
    bill = await world.quota_bill("leads/shared-name")

    assert costs(bill) == [("vision", "36")]
    assert not re.search("shop|sales|hidden", str((before_the_leader, bill)))
    assert costs(await world.bill("quota=leads/shared-name")) == [*(("shop", "360"), ("shop", "-1"), ("vision", "36"))]


async def test_a_namespace_that_changes_departments_takes_no_past_day_along(world: World, later) -> None:
    await later(2)
    await world.correct("hidden", "shop", "2026-01-30", "-1")
    await world.relabel("shop", department="research")
    await later(1)

    joined = await world.quota_bill(RESEARCH, namespace="shop")
    left = await world.quota_bill("platform/sales")

    assert costs(joined) == [("shop", "360")]
    assert not re.search("sales|hidden", str(joined))
    assert (costs(left), (await world.usage(quota="platform/sales"))["rows"]) == ([("shop", "360"), ("shop", "-1")], [])


async def test_a_recreated_namespace_reveals_nothing_of_its_predecessor(world: World, later) -> None:
    await later(1)
    await world.delete("quotaclaims", "shop", "claim")
    await world.correct("hidden", "shop", "2026-01-30", "-1")
    world.registry.namespaces.remove("shop")
    gone = await world.bill(within="shop")
    await later(1)

    await world.create_namespace("shop", "", department="research")
    unused = await world.bill("metrics=", within="shop")
    assert not re.search("sales|secret|hidden", str(await everything(world, within="shop")))
    await world.have(a_claim(metrics={"cost": "3"}, namespace="shop", binding=None))
    world.wait(hours=1)
    questions = ("", "groupBy=quota", "groupBy=label:department", "quota=platform/sales")
    used = [await world.bill(question, within="shop") for question in questions]

    assert (gone["rows"], unused["rows"], len(gone["warnings"])) == ([], [], 1)
    assert [costs(bill) for bill in used] == [*([("shop", "3")], [(RESEARCH, "3")], [("research", "3")], [])]
    assert not re.search("sales|secret|hidden", str((gone, unused, used)))
    assert costs(await world.bill("namespace=shop")) == [("shop", "243"), ("shop", "-1")]
