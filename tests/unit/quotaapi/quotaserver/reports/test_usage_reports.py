"""UsageReports: what they say, to whom, and in which pages."""

import re
from collections.abc import AsyncIterator
from datetime import timedelta

import pytest
import pytest_asyncio

from admission.quota.model.charge_targets import usage_name
from apis.garden.v1beta1.gardener.shoot import EXPIRATION
from apis.meta.errors import StatusError
from apis.meta.values import Object
from quotaapi.quotaserver.reports.usage import page as usage_page
from tests.helpers.in_process.world import World, a_world, costs
from tests.helpers.objects.builders import a_binding, a_claim, a_priced_profile, a_quota, a_request, a_shoot

ONE = "garden-one"
TWO = "garden-two"
QUOTA = "garden-trial/quota"


@pytest_asyncio.fixture
async def world() -> AsyncIterator[World]:
    """Two namespaces that use one quota. They pay 0.50 and 1.00 an hour."""
    async with a_world() as made:
        await made.have(a_priced_profile(small="0.5"), a_quota(scope="project"))
        for machines, namespace in enumerate((ONE, TWO), 1):
            made.registry.namespaces.put(namespace, {})
            binding = a_binding(namespace=namespace, quotas=["quota"])
            await made.have(binding, a_shoot(machines=machines, namespace=namespace))
        yield made


def names(items: list[Object]) -> list[str]:
    return [f"{item['metadata']['namespace']}/{item['metadata']['name']}" for item in items]


async def objects(world: World, parameters: str = "", quota: str = QUOTA) -> list[Object]:
    return [row["object"] for row in (await world.usage(f"groupBy=object&{parameters}", quota=quota))["rows"]]


async def test_a_namespace_that_has_left_stays_only_in_the_bill(world: World) -> None:
    world.now += timedelta(hours=2)
    await world.delete("shoots", ONE, "shoot")
    await world.delete("crosssecretbindings", ONE, "binding")
    world.now += timedelta(days=10)

    (stayed,) = (await world.usage(quota=QUOTA))["rows"]

    assert (stayed["used"]["cost"], stayed["appliedQuota"]["status"]["left"]) == ("1", {"cpu": "16"})
    assert costs(await world.quota_bill(QUOTA, to="2026-01-31")) == [(ONE, "1"), (TWO, "60")]
    assert (await world.usage(f"quota={QUOTA}", within=ONE))["rows"] == []


@pytest.mark.parametrize("name", ["a.b", "x" * 253])
async def test_a_namespace_has_a_row_for_a_quota_that_it_does_not_use_yet(world: World, name: str) -> None:
    await world.have(a_quota(name=name), a_binding(name="other", namespace=ONE, quotas=[name]))

    (row,) = (await world.usage(f"quota=garden-trial/{name}", within=ONE))["rows"]

    assert (row["name"], row["used"], "bindings" in row) == (ONE, {}, False)
    assert row["appliedQuota"]["metadata"]["name"] == usage_name("garden-trial", name)


async def test_a_namespace_that_has_deleted_everything_still_has_its_budget_spent(world: World) -> None:
    quota = a_quota(name="trial", scope="project")
    quota["spec"]["budget"] = {"metrics": {"machines": "2"}}
    binding = a_binding(namespace="garden-idle", quotas=["trial"])
    await world.have(quota, binding, a_shoot(machines=1, namespace="garden-idle"))
    world.now += timedelta(hours=3)
    await world.delete("shoots", "garden-idle", "shoot")
    world.now += timedelta(hours=1)

    (idle,) = (await world.usage(quota="garden-trial/trial"))["rows"]

    budget = idle["appliedQuota"]["status"]["budget"]["metrics"]["machines"]
    assert (idle["used"], budget["spent"], budget["state"]) == ({}, "3", "Exhausted")


async def test_only_what_is_charged_on_the_quota_is_revealed_and_no_more_of_it(world: World) -> None:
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

    bindings = [binding for row in (await world.usage(quota=QUOTA))["rows"] for binding in row["bindings"]]
    requests = [record.object() for record in (await world.read("quotarequests", quota=QUOTA)).records]
    charged = await objects(world)

    assert names(bindings) == [f"{ONE}/binding", f"{TWO}/binding"]
    assert names(requests) == [f"{TWO}/request"]
    assert names(charged) == [f"{ONE}/expiring", f"{ONE}/shoot", f"{TWO}/claim", f"{TWO}/shoot"]
    assert not re.search("private|managedFields", str((bindings, requests, charged)))
    assert charged[0]["expirationTime"] == "2026-02-01T00:00:00Z"
    for selector, expected in {
        "kind=QuotaClaim,objectRef.resource!=pods": [f"{TWO}/claim"],
        "expirationTime!=": [f"{ONE}/expiring", f"{TWO}/claim"],
        "metadata.name=shoot": [f"{ONE}/shoot", f"{TWO}/shoot"],
    }.items():
        assert names(await objects(world, f"objectFieldSelector={selector}")) == expected


async def test_a_quota_with_a_selector_reports_on_everything_in_its_namespaces(world: World) -> None:
    team = a_quota(name="team", scope="shared", selects={"team": "blue"})
    world.registry.namespaces.put("ci", {"team": "blue"})
    await world.have(team, a_claim(metrics={"pods": "3"}, namespace="ci", binding=None))

    (row,) = (await world.usage(quota="garden-trial/team"))["rows"]

    assert (row["name"], row["running"]["pods"], "bindings" in row) == ("ci", "3", False)
    assert (row["labels"], row["quotaRefs"]) == ({"team": "blue"}, [{"namespace": "garden-trial", "name": "team"}])
    assert names(await objects(world, quota="garden-trial/team")) == ["ci/claim"]


@pytest.mark.parametrize("limit", [1, 2, 3])
async def test_pages_have_every_row_once_and_the_sum_of_the_later_rows(world: World, limit: int) -> None:
    await world.have(*(a_claim(f"claim-{number}", namespace=ONE) for number in range(6)))
    whole = await world.usage("groupBy=object")

    pages = await world.pages("usagereports", f"groupBy=object&limit={limit}")

    assert [row for page in pages for row in page["rows"]] == whole["rows"]
    assert all(page["total"] == whole["total"] for page in pages)
    assert [page["remainder"]["count"] for page in pages[:-1]] == list(range(8 - limit, 0, -limit))
    by_name = await world.read("usagereports", "groupBy=object&limit=1")
    with pytest.raises(StatusError, match="invalid continue"):
        await world.usage(f"groupBy=object&sortBy=cpu&continue={by_name.continue_token}")


async def test_the_requests_of_a_quota_have_pages_and_a_filter(world: World) -> None:
    await world.have(*(a_request(namespace=namespace, metrics={"cpu": "2"}) for namespace in (ONE, TWO)))

    first = await world.read("quotarequests", "limit=1", quota=QUOTA)
    second = await world.read("quotarequests", f"limit=1&continue={first.continue_token}", quota=QUOTA)

    assert names([record.object() for record in (*first.records, *second.records)]) == [
        f"{ONE}/request",
        f"{TWO}/request",
    ]
    assert second == await world.read("quotarequests", f"namespace={TWO}", quota=QUOTA)


@pytest.mark.parametrize("limit", ["1", "500"])
async def test_objects_and_groups_are_sorted_over_all_namespaces_and_pages(world: World, limit: str) -> None:
    for name, namespace, cpu, team in (("a", ONE, "3", "x"), ("b", TWO, "96", ""), ("c", TWO, "500m", "x")):
        ref = {"workload": "Job/train", "labels": {"team": team}}
        await world.have(a_claim(name, {"requests.cpu": cpu}, namespace=namespace, objectRef=ref))

    async def groups(by: str, more: str) -> list[tuple[str, int, str]]:
        report = await world.usage(f"groupBy={by}&limit={limit}&{more}", quota=QUOTA)
        return [(group["name"], group["count"], group["used"].get("requests.cpu")) for group in report["rows"]]

    largest = await objects(world, f"sortBy=cpu&limit={limit}")

    assert names(largest) == [f"{TWO}/b", f"{TWO}/shoot", f"{ONE}/a", f"{ONE}/shoot", f"{TWO}/c"]
    assert await groups("workload", "sortBy=cpu") == [
        (f"{TWO}/Job/train", 2, "96.5"),
        ("", 2, None),
        (f"{ONE}/Job/train", 1, "3"),
    ]
    assert await groups("object-label:team", "objectFieldSelector=kind=QuotaClaim") == [("", 1, "96"), ("x", 2, "3.5")]
    assert await groups("object-label:team", f"namespace={ONE}") == [("", 1, None), ("x", 1, "3")]


async def test_a_page_ends_when_it_has_enough_amounts(world: World, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(usage_page, "MAX_AMOUNTS", 2)

    pages = await world.pages("usagereports")

    assert [[row["name"] for row in page["rows"]] for page in pages] == [[ONE], [TWO]]


async def test_a_namespace_cannot_tell_the_quotas_of_others_from_missing_ones(world: World) -> None:
    await world.create_namespace("garden-stranger", "1")

    of_others = await world.usage(f"groupBy=quota&quota={QUOTA}", within="garden-stranger")

    assert of_others["rows"] == []
    assert of_others == await world.usage("groupBy=quota&quota=garden-trial/missing", within="garden-stranger")


@pytest.mark.parametrize(
    ("given", "message"),
    [
        ("project=a", 'unknown parameter "project".* namespace'),
        ("from=2026-01-01", 'unknown parameter "from"'),
        ("quota=platform/sales", 'invalid quota "platform/sales".* URL'),
        ("namespace=a/b", 'invalid namespace "a/b"'),
        ("label=team", 'invalid label "team"'),
        ("within=creator=ada", "invalid within .* groupBy"),
        ("objectFieldSelector=kind=Shoot", "invalid objectFieldSelector .* groupBy"),
        ("groupBy=object&within=label:team=x", 'invalid within "label:team=x"'),
        ("groupBy=object&objectFieldSelector=owner=x", 'invalid objectFieldSelector "owner=x"'),
        ("continue=%C3%A9", "invalid continue"),
        ("groupBy=label:", 'invalid groupBy "label:"'),
        ("groupBy=team", 'invalid groupBy "team"'),
        ("sortBy=gups", 'invalid sortBy "gups"'),
        ("continue=x", 'invalid continue "x"'),
    ],
)
async def test_a_wrong_parameter_is_named(world: World, given: str, message: str) -> None:
    with pytest.raises(StatusError, match=message) as raised:
        await world.usage(given, quota=QUOTA)

    assert raised.value.code == 400


async def test_a_row_has_the_same_applied_quota_as_the_namespace(world: World) -> None:
    first, second = (row["appliedQuota"] for row in (await world.usage(quota=QUOTA))["rows"])
    listed = (await world.registry.served["appliedquotas"].get(ONE, "garden-trial.quota")).object()

    assert (first["spec"], first["status"]) == (listed["spec"], listed["status"])
    assert second["metadata"]["namespace"] == TWO


async def test_every_quota_is_one_row_and_so_are_the_namespaces_without_one(world: World) -> None:
    await world.have(a_quota(name="unused"), a_binding(namespace="idle", quotas=["quota"]))
    await world.create_namespace("idle", "3")
    await world.create_namespace("loose", "4")

    report = await world.usage("groupBy=quota")

    assert [(row["name"], row["namespaceCount"], row["used"].get("cost")) for row in report["rows"]] == [
        ("", 2, "7"),
        (QUOTA, 3, "1.5"),
        ("garden-trial/unused", 0, None),
    ]
    assert report["total"]["used"]["cost"] == "8.5"
    assert report["rows"][1]["limits"] == [
        {"metric": "cpu", "hard": "60", "hardPerNamespace": "20", "used": "6", "state": "BelowThreshold"}
    ]
    assert [row["name"] for row in (await world.usage(f"groupBy=quota&namespace={ONE}"))["rows"]] == [QUOTA]


@pytest.mark.parametrize(("hard", "state"), [("2", "Exhausted"), ("2.5", "NearLimit"), ("3", "BelowThreshold")])
async def test_a_quotas_row_has_the_current_state_of_its_limits_and_budgets(
    world: World, hard: str, state: str
) -> None:
    quota = a_quota(name="team", scope="shared", metrics={"cost": hard}, selects={"team": "x"})
    quota["spec"]["budget"] = {"period": "Month", "metrics": {"cost": "48"}}
    await world.have(quota)
    await world.create_namespace("lab", "2", team="x")
    world.wait(hours=6)

    (row,) = (await world.usage("groupBy=quota", quota="garden-trial/team"))["rows"]

    limit, budget = row["limits"]
    assert limit == {"metric": "cost", "hard": hard, "used": "2", "state": state}
    assert (budget["period"], budget["spent"], budget["exhaustionTime"]) == ("Month", "12", "2026-01-30T12:00:00Z")


async def test_replicas_add_up_by_cluster_as_they_do_one_by_one(world: World) -> None:
    for number, (cluster, cpus) in enumerate([("east", "1"), ("east", "1"), ("east", "4"), ("west", "1")]):
        pod = {"cluster": cluster, "resource": "pods", "name": f"pod-{number}"}
        await world.have(a_claim(pod["name"], {"requests.cpu": cpus}, namespace=ONE, objectRef=pod))

    rows = (await world.usage("groupBy=cluster"))["rows"]

    assert rows == (await world.usage("groupBy=cluster&objectFieldSelector=metadata.name!=none"))["rows"]
    assert (rows[0]["name"], rows[0]["used"]["requests.cpu"], rows[0]["pendingCount"]) == ("east", "6", 3)
