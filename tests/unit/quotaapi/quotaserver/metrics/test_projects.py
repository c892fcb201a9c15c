"""The metrics that tell a project's own address of its clusters and quotas."""

from collections.abc import AsyncIterator
from datetime import timedelta

import pytest

from apis.garden.storage_keys import object_key
from apis.garden.v1beta1.gardener.secretbindings import NOTIFY
from apis.garden.v1beta1.gardener.shoot import EXPIRATION, REGULAR_EXPIRATION, SPENT_BUDGETS
from apis.meta.types.times import format_rfc3339
from apis.meta.values import Object
from quotaapi.quotaserver.metrics.expirations import expiration_metrics
from quotaapi.quotaserver.metrics.projects import MAX_ENDS, Times
from tests.helpers.in_process.world import START, World, a_world
from tests.helpers.objects.builders import a_binding, a_profile, a_quota, a_shoot

PRIVATE = "PrivateSecretBinding"


@pytest.fixture
async def world() -> AsyncIterator[World]:
    async with a_world() as world:
        await world.have(a_profile(), a_quota(name="aws", scope="project"), a_quota(name="gcp", scope="project"))
        await world.create_namespace("blue", "", team="blue")
        yield world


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


async def series(world: World, name: str, *labels: str, predicted: Times | None = None) -> list[tuple]:
    """Returns some labels and the value of each series of a metric."""
    reader = world.registry.reader
    await reader.current_version()
    families = expiration_metrics(reader, world.registry.sources.views, predicted, world.now)
    (family,) = (family for family in families if family.name == f"quotaapi_{name}")
    return sorted((*(sample.labels[label] for label in labels), sample.value) for sample in family.samples)


async def test_each_cluster_is_only_reported_to_the_address_of_its_own_binding(world: World) -> None:
    await world.have(addressed("one", "one@x", quotas=["aws"]), addressed("two", "two@x", quotas=["aws"]))
    await world.have(a_binding(name="silent", namespace="blue", quotas=["aws"]))
    await world.have(ending("a", "one", 10), ending("b", "one", 20), ending("c", "one", 30), ending("far", "one", 200))
    await world.have(ending("d", "two", 40), ending("e", "silent", 50))

    found = await series(world, "project_expiration_timestamp_seconds", "recipient")

    assert found == [("one@x", after(10)), ("one@x", after(20)), ("one@x", after(30)), ("two@x", after(40))]


@pytest.mark.parametrize(("deadline", "announced"), [(59, 59), (61, 90)])
async def test_a_deadline_after_the_months_end_is_not_announced(world: World, deadline: int, announced: int) -> None:
    share = a_quota(name="monthly", scope="project")
    share["spec"]["budget"] = {"metrics": {"cpu": "1000"}, "period": "Month", "whenSpent": "Expire"}
    postponed = ending("a", "one", deadline)  # February begins in 60 hours.
    annotations = postponed["metadata"]["annotations"]
    annotations[SPENT_BUDGETS] = f"garden-trial/monthly={annotations[EXPIRATION]}"
    annotations[REGULAR_EXPIRATION] = format_rfc3339(START + timedelta(hours=90))
    await world.have(share, addressed("one", "one@x", quotas=["monthly"]), postponed)

    assert await series(world, "project_expiration_timestamp_seconds") == [(after(announced),)]
    assert await series(world, "shoot_next_expiration_timestamp_seconds") == [(after(announced),)]


async def test_a_date_on_two_accounts_with_one_address_is_reported_once(world: World) -> None:
    await world.have(addressed("aws", "blue@x", quotas=["aws"]), addressed("gcp", "blue@x", quotas=["gcp"]))
    await world.have(ending("a", "aws", 10), ending("b", "gcp", 10))

    found = await series(world, "project_expiration_timestamp_seconds", "expiration_time")

    assert found == [(f"{after(10):.0f}", after(10))]


async def test_a_namespace_only_reports_its_first_dates_however_many_addresses_it_has(world: World) -> None:
    await world.have(addressed("a", "a@x", kind=PRIVATE), addressed("b", "b@x", kind=PRIVATE))
    hours = range(1, MAX_ENDS + 3)
    await world.have(*(ending(f"s{hour}", "ab"[hour % 2], hour, binding_kind=PRIVATE) for hour in hours))

    found = await series(world, "project_expiration_timestamp_seconds")

    assert found == [(after(hour),) for hour in hours[:MAX_ENDS]]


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

    assert await series(world, "project_info") == await series(world, "project_expiration_timestamp_seconds") == []


async def test_predictions_are_reported_by_binding_and_position_and_by_quota(world: World) -> None:
    await world.have(addressed("aws", "blue@x", quotas=["aws"]), addressed("gcp", "blue@x", quotas=["gcp"]))
    predicted = {
        object_key("crosssecretbindings", "blue", "aws"): [after(60), after(40), after(40), after(200)],
        object_key("crosssecretbindings", "blue", "gcp"): [after(50)],
    }

    own = await series(world, "project_predicted_expiration_timestamp_seconds", "prediction", predicted=predicted)
    by_quota = await series(world, "shoot_predicted_expiration_timestamp_seconds", "quota", predicted=predicted)

    assert own == [
        ("crosssecretbindings/aws/1", after(40)),
        ("crosssecretbindings/aws/2", after(60)),
        ("crosssecretbindings/gcp/1", after(50)),
    ]
    assert by_quota == [("aws", after(40)), ("gcp", after(50))]


async def test_the_metrics_are_incomplete_until_the_first_prediction(world: World) -> None:
    assert await series(world, "shoot_expirations_complete") == [(0,)]
    assert await series(world, "shoot_expirations_complete", predicted={}) == [(1,)]
