"""Who hears of which deletion. A machine costs 1 an hour, and February begins in 60 hours."""

from collections.abc import AsyncIterator
from datetime import timedelta

import pytest

from apis.garden.v1beta1.gardener.secretbindings import NOTIFY
from apis.garden.v1beta1.gardener.shoot import EXPIRATION, REGULAR_EXPIRATION, SPENT_BUDGETS
from apis.meta.types.times import format_rfc3339
from apis.meta.values import Object
from quotaapi.quotaserver.metrics.announcements import MAX_ANNOUNCED
from quotaapi.quotaserver.metrics.expirations import expiration_metrics
from quotaapi.quotaserver.prediction.survey import make_survey
from tests.helpers.in_process.world import START, World, a_world
from tests.helpers.objects.builders import a_binding, a_priced_profile, a_quota, a_shoot

PRIVATE = "PrivateSecretBinding"
DELETION = "shoot_deletion_timestamp_seconds"


@pytest.fixture
async def world() -> AsyncIterator[World]:
    async with a_world() as world:
        await world.have(a_priced_profile(small="1", gp2="0"), share("aws"), share("gcp"))
        await world.create_namespace("blue", "", team="blue")
        yield world


def share(name: str, scope: str = "project", **spec: object) -> Object:
    quota = a_quota(name=name, scope=scope, metrics={"cpu": "10000"})
    quota["spec"] |= spec
    return quota


def expiring(cost: int, period: str = "Once") -> Object:
    return {"metrics": {"cost": str(cost)}, "period": period, "whenSpent": "Expire"}


def addressed(name: str, address: str, **fields) -> Object:
    binding = a_binding(name=name, namespace="blue", secret=name, **fields)
    binding["metadata"]["annotations"] = {NOTIFY: address}
    return binding


def ending(name: str, binding: str, hours: int, **fields) -> Object:
    shoot = a_shoot(name, namespace="blue", binding=binding, **fields)
    shoot["metadata"]["annotations"] = {EXPIRATION: format_rfc3339(START + timedelta(hours=hours))}
    return shoot


def after(hours: int) -> float:
    return (START + timedelta(hours=hours)).timestamp()


async def series(world: World, name: str, *labels: str, surveys: bool = True) -> list[tuple]:
    """Returns some labels and the value of each series of a metric."""
    sources = world.registry.sources
    await sources.reader.current_version()
    if surveys:
        await make_survey(sources, world.now)
    families = expiration_metrics(sources.reader, sources.views, sources.survey, world.now)
    (family,) = (family for family in families if family.name == f"quotaapi_{name}")
    return sorted((*(sample.labels.get(label, "") for label in labels), sample.value) for sample in family.samples)


async def for_projects(world: World, *labels: str) -> list[tuple]:
    return [found[1:] for found in await series(world, DELETION, "shoot", *labels) if found[0]]


async def test_each_cluster_is_only_named_to_the_address_of_its_own_binding(world: World) -> None:
    await world.have(addressed("one", "one@x", quotas=["aws"]), addressed("two", "two@x", quotas=["aws"]))
    await world.have(a_binding(name="silent", namespace="blue", quotas=["aws"]))
    await world.have(ending("a", "one", 10), ending("b", "one", 20), ending("far", "one", 200))
    await world.have(ending("d", "two", 40), ending("e", "silent", 50))

    assert await series(world, DELETION, "recipient", "quota", "shoot") == [
        *(("", "aws", "", after(hours)) for hours in (10, 20, 40, 50)),
        ("one@x", "", "a", after(10)),
        ("one@x", "", "b", after(20)),
        ("two@x", "", "d", after(40)),
    ]


@pytest.mark.parametrize(
    ("of_total", "of_share", "of_project", "told"),
    [
        ("sue@x", "sue@x", "", [("sue@x", "share")]),
        ("Sue@X", "sue@x", "ann@x", [("ann@x", ""), ("sue@x", "share")]),
        ("sue@x", "", "", [("sue@x", "total")]),
        ("sue@x", "tom@x", "", [("sue@x", "total"), ("tom@x", "share")]),
        ("sue@x", "sue@x", "SUE@x", [("SUE@x", "")]),
        ("", "", "", [("", "share")]),
    ],
)
async def test_each_address_hears_once(world: World, of_total: str, of_share: str, of_project: str, told) -> None:
    total = share("total", "secret", **({"contact": of_total} if of_total else {}))
    await world.have(total, share("share", **({"notify": of_share, "contact": "other@x"} if of_share else {})))
    await world.have(addressed("one", of_project, quotas=["total", "share"]), ending("a", "one", 10))

    assert await series(world, DELETION, "recipient", "quota") == [(*labels, after(10)) for labels in told]


async def test_the_default_receiver_hears_of_a_cluster_without_a_quota(world: World) -> None:
    await world.have(addressed("one", "", kind=PRIVATE), ending("a", "one", 10, binding_kind=PRIVATE))

    assert await series(world, DELETION, "recipient", "quota", "shoot") == [("", "", "", after(10))]


@pytest.mark.parametrize(("deadline", "announced"), [(59, 59), (61, 90)])
async def test_a_deadline_after_the_months_end_is_not_announced(world: World, deadline: int, announced: int) -> None:
    postponed = ending("a", "one", deadline)
    annotations = postponed["metadata"]["annotations"]
    annotations[SPENT_BUDGETS] = f"garden-trial/monthly={annotations[EXPIRATION]}"
    annotations[REGULAR_EXPIRATION] = format_rfc3339(START + timedelta(hours=90))
    await world.have(share("monthly", budget=expiring(10, "Month")), addressed("one", "one@x", quotas=["monthly"]))
    await world.have(postponed)
    world.wait(hours=10)

    assert await for_projects(world) == [(after(announced),)]
    assert await series(world, "shoot_next_expiration_timestamp_seconds") == [(after(announced),)]


async def test_a_date_on_two_accounts_with_one_share_is_one_series_for_the_sponsor(world: World) -> None:
    await world.have(share("both", notify="sue@x"))
    await world.have(addressed("aws", "blue@x", quotas=["both"]), addressed("gcp", "blue@x", quotas=["both"]))
    await world.have(ending("a", "aws", 10), ending("b", "gcp", 10))

    assert await series(world, DELETION, "recipient", "shoot", "expiration_time") == [
        (*labels, f"{after(10):.0f}", after(10)) for labels in (("blue@x", "a"), ("blue@x", "b"), ("sue@x", ""))
    ]


async def test_only_the_earlier_of_a_clusters_dates_is_announced(world: World) -> None:
    await world.have(share("tight", budget=expiring(25), notify="sue@x"), addressed("aws", "blue@x", quotas=["tight"]))
    await world.have(ending("early", "aws", 5), ending("late", "aws", 60))

    assert await series(world, DELETION, "recipient", "shoot", "expiration_time", "prediction") == [
        ("blue@x", "early", f"{after(5):.0f}", "", after(5)),
        ("blue@x", "late", "", "crosssecretbindings/aws", after(44)),
        ("sue@x", "", "", "crosssecretbindings/aws", after(44)),
        ("sue@x", "", f"{after(5):.0f}", "", after(5)),
    ]
    assert await series(world, "shoot_predicted_expiration_timestamp_seconds", "quota") == [("tight", after(44))]


async def test_a_new_cluster_is_not_announced_before_it_has_been_predicted(world: World) -> None:
    await world.have(share("tight", budget=expiring(20)), addressed("aws", "blue@x", quotas=["tight"]))
    assert await series(world, DELETION) == []

    await world.have(ending("late", "aws", 60))

    assert await series(world, DELETION, surveys=False) == []


@pytest.mark.parametrize("count", [MAX_ANNOUNCED + 2, pytest.param(1000, marks=pytest.mark.slow)])
async def test_a_namespace_only_reports_its_first_clusters_however_many_addresses_it_has(world: World, count) -> None:
    await world.have(addressed("a", "a@x", kind=PRIVATE), addressed("b", "b@x", kind=PRIVATE))
    hours = [min(number + 1, 90) for number in range(count)]
    await world.have(*(ending(f"s{n}", "ab"[n % 2], hour, binding_kind=PRIVATE) for n, hour in enumerate(hours)))

    # Each has a series for its project, and one for the default receiver.
    assert await series(world, DELETION) == [(after(hour),) for hour in hours[:MAX_ANNOUNCED] for _ in range(2)]


async def test_a_private_binding_does_not_take_over_the_alerts_of_a_selecting_quota(world: World) -> None:
    await world.have(a_quota(name="team", scope="project", selects={"team": "blue"}))
    await world.follow("blue")
    await world.have(addressed("a", "private@x", kind=PRIVATE))
    assert await series(world, "project_info", "quota", "recipient") == [("team", "private@x", 1)]

    await world.have(addressed("b", "aws@x", quotas=["aws"], kind="SecretBinding"))

    assert await series(world, "project_info", "quota", "recipient") == [("aws", "aws@x", 1), ("team", "aws@x", 1)]


@pytest.mark.parametrize("address", ["", "blue@x\r\nBcc: eve@y"])
async def test_an_unusable_address_is_left_out(world: World, address: str) -> None:
    await world.have(addressed("aws", address, quotas=["aws"]), ending("a", "aws", 10))

    assert await series(world, "project_info") == await for_projects(world) == []


async def test_a_server_without_a_recent_survey_announces_nothing_and_says_so(world: World) -> None:
    async def state(*, surveys: bool = False) -> tuple[list[tuple], int]:
        complete = await series(world, "shoot_expirations_complete", surveys=surveys)
        return complete, len(await series(world, DELETION, surveys=False))

    await world.have(a_binding(namespace="blue", quotas=["aws"]), ending("a", "binding", 10))
    assert await state() == ([(0,)], 0)
    assert await state(surveys=True) == ([(1,)], 1)

    world.now += timedelta(minutes=15)
    assert await state() == ([(1,)], 1)
    world.now += timedelta(seconds=1)
    assert await state() == ([(0,)], 0)
