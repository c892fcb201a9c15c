"""New prices for what exists."""

import asyncio
from collections.abc import AsyncIterator
from dataclasses import replace

import pytest

from apis.meta.errors import StatusError
from apis.meta.storage.record import Record, encode_body
from apis.meta.values import Object
from quotaapi.controllers.shoots.repricing import repricing
from storage.interface import Event, Facts
from tests.helpers.fakes.blocking_webhook import BlockingWebhook
from tests.helpers.in_process.controllers import reconcile_all, start
from tests.helpers.in_process.leader_replica import QUOTA, LeaderReplica, leader_replica
from tests.helpers.objects import builders
from tests.helpers.waiting import until

SHOOT = "garden.sapcloud.io/shoots/garden-dev/shoot"
DEARER = {**builders.MACHINES, "small": {"cpu": "3", "gpu": "1", "memory": "8Gi"}}


@pytest.fixture
async def leader() -> AsyncIterator[LeaderReplica]:
    async with leader_replica() as found:
        yield found


async def sweep(leader: LeaderReplica) -> None:
    await reconcile_all(repricing, leader.context(), 300)


async def settled(leader: LeaderReplica) -> None:
    await leader.one.stack.reflector.wait_for_revision(leader.backend.revision, 5)


async def reprice(leader: LeaderReplica, machines: object = DEARER) -> None:
    await leader.one.put(builders.a_profile(machines=machines))  # type: ignore[arg-type]
    await settled(leader)


async def test_shoots_are_charged_by_the_new_prices_and_every_revision_is_exact(leader: LeaderReplica, counted) -> None:
    first = leader.backend.revision
    for number in range(150):
        await leader.one.put(builders.a_shoot(name=f"shoot-{number}"))
    await reprice(leader)
    before = leader.backend.commits

    await sweep(leader)

    assert counted("quotaapi_shoots_repriced_total") == 150
    assert (await leader.charge(QUOTA))["cpu"] == "450"
    assert (await leader.charge(QUOTA))["gpu"] == "150"
    assert await leader.violations(first=first) == []
    assert leader.backend.commits - before <= 5


async def test_a_shoot_is_not_counted_for_sharing_anothers_transaction(leader: LeaderReplica, counted) -> None:
    await leader.one.put(builders.a_profile(name="other"))
    await leader.one.put(builders.a_shoot("changed", profile="other"))
    await leader.one.put(builders.a_shoot())
    await leader.one.put(builders.a_profile(name="other", machines=DEARER))
    await reprice(leader)
    both = asyncio.Barrier(2)

    async def validate(attributes) -> None:
        if attributes.name == "shoot":
            await reprice(leader, builders.MACHINES)
        await asyncio.wait_for(both.wait(), 60)

    leader.shoots = replace(leader.shoots, validate=validate)
    await sweep(leader)

    assert counted("quotaapi_shoots_repriced_total") == 1


async def test_equal_prices_write_nothing(leader: LeaderReplica, counted) -> None:
    await leader.one.put(builders.a_shoot())
    await reprice(leader, {**builders.MACHINES, "new": {"cpu": "1", "memory": "1Gi"}})
    before = leader.backend.revision

    await sweep(leader)

    assert (counted("quotaapi_shoots_repriced_total"), leader.backend.revision) == (0, before)


async def test_shoots_of_other_profiles_are_left_alone(leader: LeaderReplica, counted) -> None:
    await leader.one.put(builders.a_profile(name="other"))
    await leader.one.put(builders.a_shoot(profile="other"))
    await reprice(leader)

    await sweep(leader)

    assert counted("quotaapi_shoots_repriced_total") == 0


async def test_repricing_ignores_the_limits_of_quotas(leader: LeaderReplica) -> None:
    await leader.one.put(builders.a_shoot())
    await leader.one.put(builders.a_quota(metrics={"cpu": "2"}))
    await reprice(leader)

    await sweep(leader)

    assert (await leader.charge(QUOTA))["cpu"] == "3"
    assert await leader.violations() == []


async def test_a_removed_machine_type_keeps_its_price(leader: LeaderReplica) -> None:
    workers = [builders.a_worker(name="a"), builders.a_worker(name="b", machine="large")]
    await leader.one.put(builders.a_shoot(workers=workers))
    await reprice(leader, {"large": {"cpu": "5", "gpu": "0", "memory": "16Gi"}})

    await sweep(leader)

    assert (await leader.charge(SHOOT))["cpu"] == "7"
    assert (await leader.charge(QUOTA))["cpu"] == "7"


async def test_a_shoot_keeps_its_charge_when_its_profile_is_deleted(leader: LeaderReplica) -> None:
    await leader.one.put(builders.a_shoot())
    await leader.one.write(None, "CloudProfile", "", "aws")
    await settled(leader)

    await sweep(leader)

    assert (await leader.charge(SHOOT))["cpu"] == "2"


async def test_a_terminating_shoot_is_charged_by_the_new_prices(leader: LeaderReplica) -> None:
    await leader.one.put(builders.a_shoot())
    shoot = builders.a_shoot()
    shoot["metadata"] |= {"deletionTimestamp": "2026-01-01T00:00:00Z", "finalizers": ["a.b/c"]}
    await leader.one.put(shoot)
    await reprice(leader)

    await sweep(leader)

    assert (await leader.charge(QUOTA))["cpu"] == "3"


async def test_an_update_and_the_following_repricing_are_separate_changes(leader: LeaderReplica) -> None:
    """The limit is overstepped by the prices alone, and the verification knows whose doing it is."""
    first = leader.backend.revision
    await leader.one.put(builders.a_shoot(workers=[builders.a_worker(maximum=5)]))
    costly = {**builders.MACHINES, "small": {"cpu": "1M", "gpu": "0", "memory": "8Gi"}}
    await reprice(leader, costly)
    await leader.one.put(builders.a_shoot(workers=[builders.a_worker(maximum=4)]))
    assert (await leader.charge(QUOTA))["cpu"] == "8"

    await sweep(leader)

    assert (await leader.charge(QUOTA))["cpu"] == "4M"
    assert await leader.violations(first=first, check_limits=True) == []


async def test_clients_can_write_shoots_during_repricing(leader: LeaderReplica, counted) -> None:
    one = leader.one
    first = leader.backend.revision
    for number in range(80):
        await one.put(builders.a_shoot(name=f"shoot-{number}"))
    await reprice(leader)
    big = [builders.a_worker(maximum=2)]

    await asyncio.gather(
        sweep(leader),
        *(one.write(None, "Shoot", "garden-dev", f"shoot-{n}") for n in range(20)),
        *(one.put(builders.a_shoot(name=f"shoot-{n}", workers=big)) for n in range(20, 40)),
        *(one.put(builders.a_shoot(name=f"new-{n}")) for n in range(40)),
    )

    assert await leader.violations(first=first) == []
    assert (await leader.charge(QUOTA))["cpu"] == str(3 * (20 * 2 + 40 + 40))
    assert counted("quotaapi_admission_conflicts_total") == 0


async def test_a_deposed_leader_reprices_nothing_and_blocks_no_client(leader: LeaderReplica) -> None:
    await leader.one.put(builders.a_shoot())
    await reprice(leader)
    await leader.depose()

    outcomes = await asyncio.gather(
        sweep(leader),
        *(leader.one.admits(builders.a_shoot(name=f"new-{n}")) for n in range(10)),
        return_exceptions=True,
    )

    assert isinstance(outcomes[0], StatusError)
    assert outcomes[0].code == 503
    assert outcomes[1:] == [True] * 10
    assert (await leader.charge(SHOOT))["cpu"] == "2"


async def test_a_changed_profile_is_noticed_by_the_watch(leader: LeaderReplica, counted) -> None:
    await leader.one.put(builders.a_shoot())
    await settled(leader)
    await start(repricing, leader.context(), 300)

    await reprice(leader)
    await until(lambda: counted("quotaapi_shoots_repriced_total"))

    assert (await leader.charge(QUOTA))["cpu"] == "3"


async def test_only_a_profiles_spec_makes_its_shoots_be_checked(leader: LeaderReplica) -> None:
    await leader.one.put(builders.a_shoot())
    await settled(leader)
    (watch,) = repricing(leader.context(), 300).watches

    def stored(profile: Object) -> Record:
        return Record("garden.sapcloud.io/cloudprofiles/aws", 1, 0, encode_body(profile))

    plain = stored(builders.a_profile())
    labelled = stored(builders.a_profile() | {"metadata": {"name": "aws", "labels": {"tier": "trial"}}})
    dearer = stored(builders.a_profile(machines=DEARER))
    facts = Facts({}, {}, {})

    assert list(watch.keys(Event(labelled, facts, facts, plain))) == []
    assert list(watch.keys(Event(dearer, facts, facts, plain))) == [SHOOT]
    assert list(watch.keys(Event(plain, facts, None))) == [SHOOT]


async def test_a_blocked_shoot_keeps_its_charge_and_holds_up_no_other(leader: LeaderReplica) -> None:
    for name in ("blocked", *(f"free-{n}" for n in range(70))):
        await leader.one.put(builders.a_shoot(name=name))
    await reprice(leader)
    leader.shoots = replace(leader.shoots, validate=BlockingWebhook(others=70).validate)

    with pytest.raises(StatusError):
        await sweep(leader)

    assert (await leader.charge(QUOTA))["cpu"] == str(2 + 70 * 3)
    assert await leader.violations() == []


def surging(machines: int, surge: object) -> Object:
    worker = builders.a_worker(maximum=machines) | {"maxSurge": surge}
    return builders.a_shoot(workers=[worker])


async def test_a_larger_surge_has_to_fit_the_quota(leader: LeaderReplica) -> None:
    await leader.one.put(builders.a_quota(metrics={"cpu": "22"}))
    await leader.one.put(surging(10, 1))

    assert not await leader.one.admits(surging(10, "100%"))
    assert await leader.one.admits(surging(10, 2))
    assert (await leader.charge(QUOTA))["cpu"] == "22"
