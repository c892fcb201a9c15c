"""The object counts of core ResourceQuotas, from the plugin to the transaction."""

import asyncio
from collections.abc import Sequence

import pytest

from admission.plugins.bounds.resource_quota import ResourceQuota
from admission.quota.write_rules.object_counts import hard_counts
from apis.garden.v1beta1.register import SHOOT
from apis.meta.errors import StatusError
from apis.meta.storage.transaction import Committed
from quotaapi.quotaserver.lookups import NewestRecords
from tests.helpers.fakes.memory_backend import MemoryBackend
from tests.helpers.in_process.replica import Replica, replica
from tests.helpers.objects.admission_configurations import SHOOT_COUNT, a_resource_quota
from tests.helpers.objects.builders import a_binding, a_profile, a_quota, a_shoot


class EveryKind:
    def __init__(self, hard: str) -> None:
        self._hard = hard

    def limits(self, namespace, resource) -> Sequence[tuple[str, str]]:
        return [("generous", "1k"), ("objects", self._hard)]


async def limit(hard: str, *replicas: Replica) -> None:
    """The two bindings share no ledger, so only the marker connects their shoots."""
    for obj in (a_profile(), a_binding(), a_binding(name="other")):
        await replicas[0].put(obj)
    for one in replicas:
        count = NewestRecords(one.stack.reader, one.stack.transactor).count
        one.plugins.append(ResourceQuota(EveryKind(hard), count))


@pytest.mark.parametrize("build", [a_shoot, a_quota, a_binding])
async def test_a_burst_at_two_replicas_fills_the_quota_exactly(build) -> None:
    backend = MemoryBackend()
    async with replica(backend) as one, replica(backend) as two:
        await limit("5", one, two)

        admitted = await asyncio.gather(*((one, two)[n % 2].admits(build(name=f"o{n}")) for n in range(40)))

    assert sum(admitted) == (3 if build is a_binding else 5)


async def test_a_place_that_another_replica_takes_after_the_count_is_not_given_twice() -> None:
    backend = MemoryBackend()

    async def overtaken(transaction) -> Committed:
        await fast.put(a_shoot(name="fast", binding="other"))
        return await backend.commit(transaction)

    async with replica(backend) as fast, replica(backend, overtaken) as slow:
        await limit("1", fast, slow)

        with pytest.raises(StatusError) as refused:
            await slow.put(a_shoot(name="slow"))

    assert refused.value.message == (
        'shoots.garden.sapcloud.io "slow" is forbidden: exceeded quota: objects, '
        f"requested: {SHOOT_COUNT}=1, used: {SHOOT_COUNT}=1, limited: {SHOOT_COUNT}=1"
    )


async def test_refusals_and_dry_runs_in_the_same_batch_take_no_place() -> None:
    async with replica(MemoryBackend()) as one:
        await limit("1", one)

        invalid, dry, admitted = await asyncio.gather(
            one.put(a_shoot(name="invalid", profile="absent")),
            one.put(a_shoot(name="dry"), dry_run=True),
            one.admits(a_shoot()),
            return_exceptions=True,
        )

    assert isinstance(invalid, StatusError)
    assert (dry, admitted) == (None, True)


async def test_a_full_quota_allows_updates_and_a_deletion_releases_quota_at_once() -> None:
    async with replica(MemoryBackend()) as one:
        await limit("1", one)
        await one.put(a_shoot())

        assert await one.admits(a_shoot(nginx=True))
        assert not await one.admits(a_shoot(name="next"))
        await one.write(None, "Shoot", "garden-dev", "shoot")
        assert await one.admits(a_shoot(name="next"))


def test_quotas_with_scopes_or_for_other_resources_count_nothing() -> None:
    selector = {"matchExpressions": [{"scopeName": "PriorityClass", "operator": "Exists"}]}
    quotas = [
        a_resource_quota("dev", "2", "b"),
        a_resource_quota("dev", "0", "a", scopeSelector={}),
        a_resource_quota("dev", "0", scopes=["BestEffort"]),
        a_resource_quota("dev", "0", scopeSelector=selector),
        a_resource_quota("dev", "0", hard={"count/shoots.example.com": "0"}),
    ]

    assert hard_counts(quotas, SHOOT) == [("a", "0"), ("b", "2")]


async def test_a_limit_that_is_too_large_to_parse_refuses_nothing() -> None:
    async with replica(MemoryBackend()) as one:
        await limit("10e999", one)

        assert isinstance(await one.put(a_shoot()), Committed)
