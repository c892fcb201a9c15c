"""A lifetime that is set or shortened reaches the clusters that exist."""

import asyncio
from collections.abc import AsyncIterator, Coroutine, Mapping
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from typing import Any

import pytest

from admission.attributes import Attributes
from apis.garden.storage_keys import PENDING_LIFETIMES
from apis.garden.v1beta1.gardener.shoot import CREATION_TIME, EXPIRATION
from apis.meta.errors import StatusError
from apis.meta.storage.transaction import TooLarge
from apis.meta.values import Object
from quotaapi.controllers.runtime.context import WriteRunner
from quotaapi.controllers.shoots.lifetime_shortening import lifetime_shortening
from tests.helpers.fakes.blocking_webhook import BlockingWebhook
from tests.helpers.in_process.controllers import directly, reconcile_again, reconcile_all, start
from tests.helpers.in_process.leader_replica import LeaderReplica, leader_replica
from tests.helpers.objects import builders
from tests.helpers.waiting import until

NOW = datetime(2026, 5, 1, 12, tzinfo=UTC)
GRACE = timedelta(days=1)
SOON = "2026-05-02T12:00:00Z"
"""NOW plus the grace period."""


@pytest.fixture
async def leader() -> AsyncIterator[LeaderReplica]:
    async with leader_replica() as found:
        found.one.now = NOW
        yield found


async def shorten(leader: LeaderReplica, run_write: WriteRunner = directly) -> None:
    await reconcile_all(lifetime_shortening, leader.context(run_write), GRACE)


def aged_shoot(name: str, *, days_old: int = 0, **fields: object) -> Object:
    shoot = builders.a_shoot(name=name)
    created = (NOW - timedelta(days=days_old)).strftime("%Y-%m-%dT%H:%M:%SZ")
    shoot["metadata"] |= {"uid": f"uid-{name}", "creationTimestamp": created, **fields}
    return shoot


def expiring(expires: str, **more: str) -> Mapping[str, str]:
    return {EXPIRATION: expires, **more}


async def set_lifetime(leader: LeaderReplica, days: int | None, quota: str = "quota") -> None:
    await leader.one.put(builders.a_quota(name=quota, metrics={"cpu": "1000"}, days=days))


async def expirations(leader: LeaderReplica) -> dict[str, str | None]:
    page = await leader.backend.range("garden.sapcloud.io/shoots/")
    shoots = [record.object()["metadata"] for record in page.records]
    return {m["name"]: (m.get("annotations") or {}).get(EXPIRATION) for m in shoots}


async def work_items(leader: LeaderReplica) -> list[str]:
    page = await leader.backend.range(PENDING_LIFETIMES)
    return [record.key.removeprefix(PENDING_LIFETIMES) for record in page.records]


async def test_shoots_get_the_end_of_their_lifetime_but_at_least_the_grace_period(
    leader: LeaderReplica, counted
) -> None:
    going = {"deletionTimestamp": SOON, "finalizers": ["a.b/c"]}
    recreated = expiring("2027-01-01T00:00:00Z", **{CREATION_TIME: "2026-01-01T00:00:00Z"})
    for shoot in (
        aged_shoot("young", days_old=3),
        aged_shoot("old", days_old=100),
        aged_shoot("brief", annotations=expiring("2026-05-01T13:00:00Z")),
        aged_shoot("recreated", annotations=recreated),
        aged_shoot("unreadable", annotations=expiring("tomorrow")),
        aged_shoot("going", days_old=100, **going),
    ):
        await leader.one.put(shoot)
    first = leader.backend.revision

    await set_lifetime(leader, 10)
    await shorten(leader)

    assert await expirations(leader) == {
        "young": "2026-05-08T12:00:00Z",
        "old": SOON,
        "brief": "2026-05-01T13:00:00Z",
        "recreated": SOON,
        "unreadable": "2026-05-11T12:00:00Z",
        "going": None,
    }
    assert counted("quotaapi_shoots_shortened_total") == 4
    assert await work_items(leader) == []
    assert await leader.violations(first=first) == []


async def test_a_running_controller_finds_the_work_items_of_bindings(leader: LeaderReplica) -> None:
    await leader.one.put(aged_shoot("shoot"))
    await leader.one.put(builders.a_quota(name="other", metrics={"cpu": "1000"}, days=5))
    await start(lifetime_shortening, leader.context(), GRACE)

    await leader.one.put(builders.a_binding(quotas=["other"]))

    await until(lambda: not any(PENDING_LIFETIMES in key for key in leader.backend.records))
    assert await expirations(leader) == {"shoot": "2026-05-06T12:00:00Z"}


async def test_only_a_shorter_lifetime_leaves_work(leader: LeaderReplica) -> None:
    await set_lifetime(leader, 10)
    assert await work_items(leader) == ["garden-trial/quota"]
    await shorten(leader)

    for days in (10, 11, None):
        await set_lifetime(leader, days)
        assert await work_items(leader) == []

    await set_lifetime(leader, 12)
    await set_lifetime(leader, 11)
    assert await work_items(leader) == ["garden-trial/quota"]


async def test_many_shoots_share_a_transaction(leader: LeaderReplica) -> None:
    for number in range(150):
        await leader.one.put(aged_shoot(f"shoot-{number}"))
    await set_lifetime(leader, 10)
    before = leader.backend.commits

    await shorten(leader)

    assert set((await expirations(leader)).values()) == {"2026-05-11T12:00:00Z"}
    assert leader.backend.commits - before <= 5


async def test_an_extension_after_the_change_of_the_quota_stays(leader: LeaderReplica) -> None:
    """But a label does not protect a shoot, nor does an extension from before the change."""
    later = "2027-01-01T00:00:00Z"
    for name in ("extended", "labelled"):
        await leader.one.put(aged_shoot(name, annotations=expiring("2026-12-01T00:00:00Z")))
    await leader.one.put(aged_shoot("before", annotations=expiring(later)))
    await set_lifetime(leader, 10)
    await leader.one.put(aged_shoot("extended", annotations=expiring(later)))
    labels = {"team": "blue"}
    await leader.one.put(aged_shoot("labelled", annotations=expiring("2026-12-01T00:00:00Z"), labels=labels))
    await leader.one.put(aged_shoot("new", annotations=expiring(later)))

    await shorten(leader)

    end = "2026-05-11T12:00:00Z"
    assert await expirations(leader) == {"before": end, "extended": later, "labelled": end, "new": later}


async def test_an_earlier_time_does_not_protect_a_shoot_from_a_shorter_lifetime(leader: LeaderReplica) -> None:
    """Any member may set an earlier time, also one that is beyond the new lifetime."""
    await leader.one.put(aged_shoot("shoot", annotations=expiring("2026-12-01T00:00:00Z")))
    await set_lifetime(leader, 10)
    await leader.one.put(aged_shoot("shoot", annotations=expiring("2026-11-30T00:00:00Z")))

    await shorten(leader)

    assert await expirations(leader) == {"shoot": "2026-05-11T12:00:00Z"}


@pytest.mark.parametrize(("each_days", "total_days"), [(365, 10), (10, 365)])
async def test_of_two_lifetimes_that_arrive_together_the_shorter_counts_without_managed_fields(
    leader: LeaderReplica, each_days: int, total_days: int
) -> None:
    per_namespace = builders.a_quota(name="each", scope="project", metrics={"cpu": "1000"})
    await leader.one.put(per_namespace)
    await leader.one.put(builders.a_binding(quotas=["quota", "each"]))
    await leader.one.put(aged_shoot("shoot"))
    per_namespace["spec"]["clusterLifetimeDays"] = each_days
    await leader.one.put(per_namespace)
    await set_lifetime(leader, total_days)

    await shorten(leader)

    assert await expirations(leader) == {"shoot": "2026-05-11T12:00:00Z"}


async def test_a_first_expiration_that_a_sponsor_sets_after_the_change_stays(leader: LeaderReplica) -> None:
    await leader.one.put(aged_shoot("shoot"))
    await set_lifetime(leader, 10)
    await leader.one.put(aged_shoot("shoot", annotations=expiring("2027-01-01T00:00:00Z")))

    await shorten(leader)

    assert await expirations(leader) == {"shoot": "2027-01-01T00:00:00Z"}


async def test_the_shoots_of_a_binding_get_the_lifetime_of_its_new_quota(leader: LeaderReplica) -> None:
    await set_lifetime(leader, 10)
    await leader.one.put(builders.a_quota(name="other", metrics={"cpu": "1000"}, days=5))
    await leader.one.put(builders.a_binding(name="another", quotas=["other"]))
    await shorten(leader)
    extended = expiring("2027-01-01T00:00:00Z")
    elsewhere = aged_shoot("elsewhere", annotations=extended)
    elsewhere["spec"]["cloud"]["secretBindingRef"]["name"] = "another"
    await leader.one.put(elsewhere)
    await leader.one.put(aged_shoot("shoot", annotations=extended))

    await leader.one.put(builders.a_binding(quotas=["other"]))

    binding = "crosssecretbindings/garden-dev/binding"
    assert await work_items(leader) == [f"garden-trial/other/{binding}"]
    await shorten(leader)
    assert await expirations(leader) == {"elsewhere": "2027-01-01T00:00:00Z", "shoot": "2026-05-06T12:00:00Z"}
    assert await work_items(leader) == []


async def test_a_quota_that_the_binding_no_longer_names_shortens_nothing(leader: LeaderReplica) -> None:
    await leader.one.put(aged_shoot("shoot"))
    await leader.one.put(builders.a_quota(name="other", metrics={"cpu": "1000"}, days=5))
    await leader.one.put(builders.a_binding(quotas=["other"]))
    await leader.one.put(builders.a_binding(quotas=["quota"]))

    await shorten(leader)

    assert await expirations(leader) == {"shoot": None}
    assert await work_items(leader) == []


async def test_a_grant_is_added_to_the_lifetime(leader: LeaderReplica) -> None:
    per_namespace = builders.a_quota(name="each", scope="project", metrics={"cpu": "1000"}, days=20)
    await leader.one.put(per_namespace)
    await leader.one.put(builders.a_binding(quotas=["each"]))
    await leader.one.put(aged_shoot("shoot"))
    request = builders.a_request(quota="each")
    request["status"] = {"phase": "Granted", "granted": {"additionalLifetimeDays": 3}}
    await leader.one.put(request)
    per_namespace["spec"]["clusterLifetimeDays"] = 10
    await leader.one.put(per_namespace)

    await shorten(leader)

    assert await expirations(leader) == {"shoot": "2026-05-14T12:00:00Z"}


async def test_a_binding_without_shoots_leaves_no_work(leader: LeaderReplica) -> None:
    await leader.one.put(builders.a_quota(name="other", metrics={"cpu": "1000"}, days=5))

    await leader.one.put(builders.a_binding(quotas=["other"]))

    assert await work_items(leader) == []


async def test_a_shoot_that_is_too_large_to_be_written_does_not_hold_up_the_others(
    leader: LeaderReplica, monkeypatch: pytest.MonkeyPatch
) -> None:
    for number in range(100):
        await leader.one.put(aged_shoot(f"shoot-{number:03}"))
    await set_lifetime(leader, 10)
    admit = leader.one.evaluator.admit_change

    async def refusing(change: Any, **more: Any) -> Any:
        if change.key.endswith("/shoot-000"):
            raise TooLarge("an object of 1572000 bytes")
        return await admit(change, **more)

    monkeypatch.setattr(leader.one.evaluator, "admit_change", refusing)
    await shorten(leader)

    found = await expirations(leader)
    assert [name for name, expires in found.items() if expires is None] == ["shoot-000"]
    assert await work_items(leader) == []


async def test_the_next_leader_finishes_the_work(leader: LeaderReplica) -> None:
    await leader.one.put(aged_shoot("shoot"))
    await set_lifetime(leader, 10)
    granted = leader.granted
    await leader.depose()

    with pytest.raises(StatusError):
        await shorten(leader)
    assert await expirations(leader) == {"shoot": None}
    assert await work_items(leader) == ["garden-trial/quota"]

    record = (await leader.backend.read([granted.key]))[1][granted.key]
    leader.granted = type(granted)(granted.key, record.mod_revision)
    await shorten(leader)
    assert await expirations(leader) == {"shoot": "2026-05-11T12:00:00Z"}
    assert await work_items(leader) == []


async def test_a_lifetime_that_is_shortened_meanwhile_is_applied_next[T](leader: LeaderReplica) -> None:
    await leader.one.put(aged_shoot("shoot"))
    await set_lifetime(leader, 10)
    again = [5]

    async def run_write(write: Coroutine[Any, Any, T]) -> T:
        result = await write
        if again:
            await set_lifetime(leader, again.pop())
        return result

    await shorten(leader, run_write)
    assert await work_items(leader) == ["garden-trial/quota"]

    await shorten(leader)
    assert await work_items(leader) == []


async def test_a_removed_quota_takes_its_work_item_with_it(leader: LeaderReplica) -> None:
    await leader.one.put(builders.a_quota(name="other", days=5))
    await leader.one.put(builders.a_quota(name="other", days=4))
    assert await work_items(leader) == ["garden-trial/other"]

    await leader.one.write(None, "Quota", "garden-trial", "other")

    assert await work_items(leader) == []


async def test_clients_write_shoots_meanwhile(leader: LeaderReplica, counted) -> None:
    first = leader.backend.revision
    for number in range(80):
        await leader.one.put(aged_shoot(f"shoot-{number}"))
    await set_lifetime(leader, 10)

    await asyncio.gather(
        shorten(leader),
        *(leader.one.write(None, "Shoot", "garden-dev", f"shoot-{n}") for n in range(20)),
        *(leader.one.put(aged_shoot(f"new-{n}")) for n in range(40)),
    )

    found = await expirations(leader)
    assert {found[f"shoot-{n}"] for n in range(20, 80)} == {"2026-05-11T12:00:00Z"}
    assert await leader.violations(first=first) == []
    assert counted("quotaapi_admission_conflicts_total") == 0


async def test_a_blocked_shoot_is_tried_again_and_holds_up_no_other(leader: LeaderReplica) -> None:
    for name in ("blocked", "free"):
        await leader.one.put(aged_shoot(name, days_old=100))
    await set_lifetime(leader, 10)
    webhook = BlockingWebhook(others=1)
    leader.shoots = replace(leader.shoots, validate=webhook.validate)
    context = leader.context()
    controller = lifetime_shortening(context, GRACE)

    with pytest.raises(StatusError):
        await reconcile_again(controller, context)

    assert await expirations(leader) == {"blocked": None, "free": SOON}

    webhook.blocks = False
    await reconcile_again(controller, context)

    assert await expirations(leader) == {"blocked": SOON, "free": SOON}
    assert await work_items(leader) == []


async def test_only_an_expiration_that_admission_has_seen_is_stored(leader: LeaderReplica) -> None:
    await leader.one.put(aged_shoot("a"))
    await set_lifetime(leader, 10)
    seen = []

    async def validate(attributes: Attributes) -> None:
        assert attributes.obj is not None
        seen.append(attributes.obj["metadata"]["annotations"][EXPIRATION])
        await set_lifetime(leader, 20)

    leader.shoots = replace(leader.shoots, validate=validate)
    await shorten(leader)

    assert seen == ["2026-05-11T12:00:00Z", "2026-05-21T12:00:00Z"]
    assert await expirations(leader) == {"a": seen[1]}
