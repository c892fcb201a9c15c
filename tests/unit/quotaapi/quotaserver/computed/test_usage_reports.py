"""UsageReports: what they say, to whom, and in which pages."""

from collections.abc import AsyncIterator
from datetime import timedelta

import pytest
import pytest_asyncio

from admission.quota.charge_targets import usage_name
from apis.garden.v1beta1.shoot import EXPIRATION
from apis.meta.errors import StatusError
from apis.meta.values import Object
from quotaapi.apiserver.endpoints.request import query
from quotaapi.quotaserver.computed import usage_reporter
from quotaapi.quotaserver.subresources.usage import usage_query
from tests.builders import a_binding, a_claim, a_priced_profile, a_quota, a_request, a_shoot
from tests.unit.quotaapi.quotaserver.computed.world import START, World, a_world, costs

ONE = "garden-one"
TWO = "garden-two"


@pytest_asyncio.fixture
async def world() -> AsyncIterator[World]:
    """Two namespaces that use one quota. They pay 0.50 and 1.00 an hour."""
    async with a_world() as made:
        await made.have(a_priced_profile(small="0.5"), a_quota(scope="project"))
        for machines, namespace in enumerate((ONE, TWO), 1):
            binding = a_binding(namespace=namespace, quotas=["quota"])
            await made.have(binding, a_shoot(machines=machines, namespace=namespace))
        yield made


def names(items: list[Object]) -> list[str]:
    return [f"{item['metadata']['namespace']}/{item['metadata']['name']}" for item in items]


async def test_a_namespace_that_has_left_stays_only_in_the_bill(world: World) -> None:
    world.now += timedelta(hours=2)
    await world.delete("shoots", ONE, "shoot")
    await world.delete("crosssecretbindings", ONE, "binding")
    world.now += timedelta(days=10)

    report = await world.report(include="projects,bill", to="2026-01-31")

    (stayed,) = report["projects"]
    assert (stayed["charged"]["cost"], stayed["applied"]["left"]) == ("1", {"cpu": "16"})
    assert costs(report["bill"]) == [(ONE, "1"), (TWO, "60")]
    assert "bill" not in await world.report()
    with pytest.raises(StatusError, match="not found"):
        await world.report("garden-trial.quota", project=ONE)


@pytest.mark.parametrize("name", ["a.b", "x" * 253])
async def test_a_namespace_finds_its_report_by_the_name_of_the_applied_quota(
    world: World, name: str
) -> None:
    await world.have(a_quota(name=name), a_binding(name="other", namespace=ONE, quotas=[name]))

    report = await world.report(usage_name("garden-trial", name), project=ONE)

    assert (report["quotaRef"]["name"], report["projects"][0]["name"]) == (name, ONE)


async def test_a_namespace_that_has_deleted_everything_still_has_its_budget_spent(
    world: World,
) -> None:
    quota = a_quota(name="trial", scope="project")
    quota["spec"]["budget"] = {"metrics": {"machines": "2"}}
    binding = a_binding(namespace="garden-idle", quotas=["trial"])
    await world.have(quota, binding, a_shoot(machines=1, namespace="garden-idle"))
    world.now += timedelta(hours=3)
    await world.delete("shoots", "garden-idle", "shoot")
    world.now += timedelta(hours=1)

    (idle,) = (await world.report("garden-trial/trial"))["projects"]

    budget = idle["applied"]["budget"]["metrics"]["machines"]
    assert (idle["charged"], budget["spent"], budget["state"]) == ({}, "3", "Exhausted")


async def test_only_what_is_charged_on_the_quota_is_revealed_and_no_more_of_it(
    world: World,
) -> None:
    private = a_shoot("expiring", namespace=ONE)
    private["metadata"]["annotations"] = {EXPIRATION: "2026-02-01T00:00:00Z", "note": "private"}
    await world.have(
        private,
        a_claim(namespace=TWO, expirationTime="2026-03-01T00:00:00Z"),
        a_request(namespace=TWO, metrics={"cpu": "2"}),
        a_quota(name="other", scope="project"),
        a_binding(name="own", namespace=ONE, quotas=["other"]),
        a_shoot("elsewhere", namespace=ONE, binding="own"),
        a_request(namespace=ONE, quota="other", metrics={"cpu": "2"}),
    )

    report = await world.report()
    expiring = await world.report(include="objects", expiresBefore="2026-02-05T00:00:00Z")

    assert names(report["bindings"]) == [f"{ONE}/binding", f"{TWO}/binding"]
    assert names(report["requests"]) == [f"{TWO}/request"]
    assert names(report["objects"]) == [
        *(f"{ONE}/expiring", f"{ONE}/shoot", f"{TWO}/claim", f"{TWO}/shoot")
    ]
    assert "private" not in str(report)
    assert [obj["expirationTime"] for obj in expiring["objects"]] == ["2026-02-01T00:00:00Z"]
    assert "projects" not in expiring
    for selector, expected in {
        "kind=QuotaClaim,objectRef.resource!=pods": [f"{TWO}/claim"],
        "metadata.name=shoot": [f"{ONE}/shoot", f"{TWO}/shoot"],
    }.items():
        assert names((await world.report(fieldSelector=selector))["objects"]) == expected


async def test_a_quota_with_a_selector_reports_on_everything_in_its_namespaces(
    world: World,
) -> None:
    team = a_quota(name="team", scope="shared", selects={"team": "blue"})
    world.registry.namespaces.put("ci", {"team": "blue"})
    await world.have(team, a_claim(metrics={"pods": "3"}, namespace="ci", binding=None))

    report = await world.report("garden-trial/team")

    assert [(item["name"], item["rate"]["pods"]) for item in report["projects"]] == [("ci", "3")]
    assert (names(report["objects"]), report["bindings"]) == (["ci/claim"], [])


@pytest.mark.parametrize("limit", [1, 2, 3])
async def test_pages_have_every_item_once(world: World, limit: int) -> None:
    await world.have(a_claim(namespace=ONE), a_request(namespace=TWO, metrics={"cpu": "2"}))
    whole = await world.report()
    world.pages.clear()

    assert await world.report(limit=str(limit)) == whole
    sizes = [sum(map(len, page.values())) for page in world.pages]
    assert (sum(sizes), max(sizes), len(sizes)) == (8, limit, -(-8 // limit))


@pytest.mark.parametrize("limit", ["1", "500"])
async def test_objects_and_groups_are_sorted_over_all_namespaces_and_pages(
    world: World, limit: str
) -> None:
    for name, namespace, cpu, team in (
        ("a", ONE, "3", "x"),
        ("b", TWO, "96", ""),
        ("c", TWO, "500m", "x"),
    ):
        ref = {"workload": "Job/train", "labels": {"team": team}}
        await world.have(a_claim(name, {"requests.cpu": cpu}, namespace=namespace, objectRef=ref))

    async def groups(by: str, **more: str) -> list[tuple[str, int, str]]:
        report = await world.report(groupBy=by, limit=limit, **more)
        return [
            (group["name"], group["count"], group["charged"].get("requests.cpu"))
            for group in report["groups"]
        ]

    largest = await world.report(sortBy="cpu", limit=limit)

    assert names(largest["objects"]) == [
        f"{TWO}/b",
        f"{TWO}/shoot",
        f"{ONE}/a",
        f"{ONE}/shoot",
        f"{TWO}/c",
    ]
    assert await groups("workload", sortBy="cpu") == [
        (f"{TWO}/Job/train", 2, "96500m"),
        ("", 2, None),
        (f"{ONE}/Job/train", 1, "3"),
    ]
    assert await groups("label:team", fieldSelector="kind=QuotaClaim") == [
        ("", 1, "96"),
        ("x", 2, "3500m"),
    ]
    assert await groups("label:team", project=ONE) == [("", 1, None), ("x", 1, "3")]


async def test_a_page_ends_when_it_has_enough_amounts(
    world: World, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(usage_reporter, "MAX_AMOUNTS", 2)

    report = await world.report(include="projects")

    assert [len(page["projects"]) for page in world.pages] == [1, 1]
    assert [entry["name"] for entry in report["projects"]] == [ONE, TWO]


async def test_a_namespace_cannot_tell_the_quotas_of_others_from_missing_ones(world: World) -> None:
    for name in ("garden-trial.quota", "garden-trial.missing"):
        with pytest.raises(StatusError, match=f'appliedquotas.* "{name}" not found'):
            await world.report(name, project="garden-stranger")


@pytest.mark.parametrize(
    ("given", "message"),
    [
        ("include=bill&month=2026-01", 'unknown parameter "month"'),
        ("include=bill&quota=platform/sales", 'unknown parameter "quota"'),
        ("include=bill&groupBy=workload", 'invalid groupBy "workload"'),
        ("include=bill&continue=bill/x", 'invalid continue "x"'),
        ("project=a/b", 'invalid project "a/b"'),
        ("include=bill&metrics=gpu,gups", 'invalid metrics "gups"'),
        ("include=secrets", 'invalid include "secrets".* groups, projects, '),
        ("expiresBefore=soon", 'invalid expiresBefore "soon"'),
        ("fieldSelector=createdBy=x", 'invalid fieldSelector "createdBy=x"'),
        ("groupBy=label:", 'invalid groupBy "label:"'),
        ("groupBy=team", 'invalid groupBy "team"'),
        ("sortBy=gups", 'invalid sortBy "gups"'),
        ("continue=x", 'invalid continue "x"'),
        ("limit=-1", 'invalid limit "-1"'),
    ],
)
def test_a_wrong_parameter_is_named(given: str, message: str) -> None:
    with pytest.raises(StatusError, match=message) as raised:
        usage_query(query.parse(given), START)

    assert raised.value.code == 400


async def test_a_report_has_the_quota_and_its_applied_quotas_only_on_request(world: World) -> None:
    report = await world.report(include="quota,appliedQuotas", limit="1")
    listed = await world.registry.served["appliedquotas"].get(ONE, "garden-trial.quota")

    first, second = report["appliedQuotas"]
    assert (first["spec"], first["status"]) == (listed.object()["spec"], listed.object()["status"])
    assert second["metadata"]["namespace"] == TWO
    assert report["quota"]["spec"]["metrics"] == first["spec"]["metrics"]
    assert not {"quota", "appliedQuotas"} & (await world.report()).keys()
