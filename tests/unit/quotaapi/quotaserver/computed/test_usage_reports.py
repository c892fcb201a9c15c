"""UsageReports: what they say, to whom, and in which pages."""

from collections.abc import AsyncIterator, Mapping
from datetime import UTC, date, datetime, timedelta
from urllib.parse import urlencode

import pytest
import pytest_asyncio

from apis.garden.v1beta1.shoot import EXPIRATION
from apis.garden.v1beta1.usagereport import LISTS
from apis.meta.encoding.codec import Decoded
from apis.meta.errors import StatusError
from apis.meta.types.quantity import NANOS
from apis.meta.values import Object
from quotaapi.apiserver.endpoints.request import query
from quotaapi.apiserver.registry.request_options import DeleteOptions, WriteOptions
from quotaapi.console.usage_reports import daily_spending, read_report
from quotaapi.quotaserver.computed.usage_reporter import MAX_AMOUNTS, UsageReporter
from quotaapi.quotaserver.subresources.usage import usage_query
from tests.builders import a_binding, a_claim, a_priced_profile, a_quota, a_request, a_shoot
from tests.fakes.registry_rig import USER
from tests.fakes.stored_registry import StoredRegistry, a_stored_registry
from tests.harness.api import PLURALS

ONE, TWO = "garden-one", "garden-two"


class World:
    """A registry whose clock only the test moves. It begins at noon, three days before February."""

    registry: StoredRegistry

    def __init__(self) -> None:
        self.now = datetime(2026, 1, 29, 12, tzinfo=UTC)
        self.max_amounts = MAX_AMOUNTS
        self.pages: list[Object] = []

    async def have(self, *objects: Object) -> None:
        for obj in objects:
            rest, namespace = self.registry.served[PLURALS[obj["kind"]]], obj["metadata"]
            await rest.create(USER, namespace.get("namespace", ""), Decoded(obj), WriteOptions())

    async def delete(self, plural: str, namespace: str, name: str) -> None:
        await self.registry.served[plural].delete(USER, namespace, name, DeleteOptions())

    async def report(self, name: str = "quota", **parameters: str) -> Object:
        return await read_report(self._page, name, parameters)

    async def _page(self, name: str, parameters: Mapping[str, str]) -> Object:
        """Returns the page of a quota, or that of an AppliedQuota if the name has a dot."""
        registry, asked = self.registry, usage_query(query.parse(urlencode(parameters)), self.now)
        reporter = UsageReporter(
            registry.reader,
            registry.backend,
            registry.dependencies,
            registry.resolver,
            max_amounts=self.max_amounts,
        )
        if "." in name:
            return await reporter.of_applied_quota(name, asked)
        page = await reporter.of_quota("garden-trial", name, asked)
        self.pages.append({each: [*page.get(each, ())] for each in LISTS})
        return page


@pytest_asyncio.fixture
async def world() -> AsyncIterator[World]:
    """Two projects on one quota. They pay 0.50 and 1.00 an hour."""
    made = World()
    async with a_stored_registry(clock=lambda: made.now) as made.registry:
        await made.have(a_priced_profile(small="0.5"), a_quota(scope="project"))
        for machines, namespace in enumerate((ONE, TWO), 1):
            binding = a_binding(namespace=namespace, quotas=["quota"])
            await made.have(binding, a_shoot(machines=machines, namespace=namespace))
        yield made


def names(items: list[Object]) -> list[str]:
    return [f"{each['metadata']['namespace']}/{each['metadata']['name']}" for each in items]


async def test_a_month_has_its_own_days_and_idle_days_are_one_span(world: World) -> None:
    world.now += timedelta(days=4)
    await world.have(a_claim(metrics={"cost": "2"}, namespace=ONE))
    world.now += timedelta(hours=1)

    january = await world.report(month="2026-01", metrics="cost")
    february = await world.report(month="2026-02", metrics="cost")

    assert january["projects"][0]["history"] == [
        {"date": "2026-01-29", "days": 1, "spent": {"cost": "6"}},
        {"date": "2026-01-30", "days": 2, "spent": {"cost": "12"}},
    ]
    assert [each["spent"] for each in january["projects"]] == [{"cost": "30"}, {"cost": "60"}]
    assert [each["spent"] for each in february["projects"]] == [{"cost": "20.5"}, {"cost": "37"}]
    assert daily_spending(february, "cost") == {
        date(2026, 2, 1): 36 * NANOS,
        date(2026, 2, 2): 215 * NANOS // 10,
    }


async def test_a_project_that_has_left_stays_in_the_days_on_which_it_has_spent(
    world: World,
) -> None:
    world.now += timedelta(hours=2)
    await world.delete("shoots", ONE, "shoot")
    await world.delete("crosssecretbindings", ONE, "binding")
    world.now += timedelta(days=10)

    left, stayed = (await world.report(month="2026-01"))["projects"]
    own = await world.report("garden-trial.quota", project=ONE)

    assert (left["spent"]["cost"], left["charged"], "applied" in left) == ("1", {}, False)
    assert (stayed["charged"]["cost"], stayed["applied"]["left"]) == ("1", {"cpu": "16"})
    assert own["projects"] == [left]
    assert [each["name"] for each in (await world.report(days="3"))["projects"]] == [TWO]


async def test_a_project_that_has_deleted_everything_still_has_its_budget_spent(
    world: World,
) -> None:
    quota = a_quota(name="trial", scope="project")
    quota["spec"]["budget"] = {"metrics": {"machines": "2"}}
    binding = a_binding(namespace="garden-idle", quotas=["trial"])
    await world.have(quota, binding, a_shoot(machines=1, namespace="garden-idle"))
    world.now += timedelta(hours=3)
    await world.delete("shoots", "garden-idle", "shoot")
    world.now += timedelta(hours=1)

    (idle,) = (await world.report("trial"))["projects"]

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
    assert [each["expires"] for each in expiring["objects"]] == ["2026-02-01T00:00:00Z"]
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
    world.now += timedelta(hours=2)

    report = await world.report("team")

    assert [(each["name"], each["spent"]["pods"]) for each in report["projects"]] == [("ci", "6")]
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
async def test_objects_and_groups_are_sorted_over_all_projects_and_pages(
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
            (it["name"], it["count"], it["charged"].get("requests.cpu")) for it in report["groups"]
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


async def test_a_page_ends_when_it_has_enough_history(world: World) -> None:
    world.now += timedelta(days=10)
    world.max_amounts = 50

    report = await world.report(include="history")

    assert [len(page["projects"]) for page in world.pages] == [1, 1]
    assert [each["name"] for each in report["projects"]] == [ONE, TWO]


async def test_a_project_cannot_tell_the_quotas_of_others_from_missing_ones(world: World) -> None:
    for name in ("garden-trial.quota", "garden-trial.missing"):
        with pytest.raises(StatusError, match=f'appliedquotas.* "{name}" not found'):
            await world.report(name, project="garden-stranger")


@pytest.mark.parametrize(
    ("given", "message"),
    [
        ("month=2026-13", 'invalid month "2026-13": must be a month such as 2026-11'),
        ("month=2026-01&days=3", "give either month, or"),
        ("month=2026-01&to=2026-01-03", "give either month, or"),
        ("from=2026-02-01&to=2026-01-01", "must be 2026-01-01 or earlier"),
        ("to=0001-01-01", 'invalid to "0001-01-01"'),
        ("days=0", "must be between 1 and 400"),
        ("project=a/b", 'invalid project "a/b"'),
        ("metrics=gpu,gups", 'invalid metrics "gups"'),
        ("include=secrets", "must be one of groups, projects, "),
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
        usage_query(query.parse(given), World().now)

    assert raised.value.code == 400
