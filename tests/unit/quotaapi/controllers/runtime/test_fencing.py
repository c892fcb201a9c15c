"""What a leader that was deposed without knowing it can still write."""

import asyncio
from collections.abc import AsyncIterator

import pytest

from admission.interface import FencingToken
from apis.garden.storage_keys import object_key
from apis.meta.errors import StatusError
from apis.meta.storage.transaction import Committed, Put, Transaction
from apis.meta.values import Object
from quotaapi.controllers.runtime.leader_election import KEY
from tests.helpers.fakes.memory_backend import Deaf
from tests.helpers.in_process.leader_replica import QUOTA, LeaderReplica, leader_replica
from tests.helpers.in_process.replica import Replica, replica
from tests.helpers.objects import builders
from tests.helpers.objects.object_writes import object_write

SHOOT = object_key("shoots", "garden-dev", "shoot")


async def write(one: Replica, obj: Object | None, fencing_token: FencingToken) -> Committed | None:
    """Store or remove a shoot, as a controller does."""
    transactor = one.stack.transactor
    async with transactor.lock_object(SHOOT):
        old = (await transactor.newest([SHOOT]))[SHOOT].record
        assert old is not None
        return await one.evaluator.admit(object_write(SHOOT, obj, old, fencing_token=fencing_token))


def labelled() -> Object:
    shoot = builders.a_shoot()
    shoot["metadata"]["labels"] = {"a": "b"}
    return shoot


@pytest.fixture
async def leader() -> AsyncIterator[LeaderReplica]:
    async with leader_replica() as found:
        await found.one.put(builders.a_shoot())
        yield found


async def test_a_leader_writes_what_touches_ledgers_and_what_does_not(leader: LeaderReplica) -> None:
    assert await write(leader.one, labelled(), leader.granted)
    assert await write(leader.one, None, leader.granted)
    assert await leader.charge(QUOTA) == {}


@pytest.mark.parametrize("obj", [labelled(), None], ids=["unmetered", "metered"])
async def test_a_deposed_leader_gets_no_fencing_token(leader: LeaderReplica, obj: Object | None) -> None:
    await leader.depose()
    before = leader.backend.revision

    with pytest.raises(StatusError) as refused:
        await write(leader.one, obj, leader.granted)

    assert (refused.value.code, leader.backend.revision) == (503, before)


@pytest.mark.parametrize("obj", [labelled(), None], ids=["unmetered", "metered"])
async def test_etcd_refuses_the_writes_of_a_leader_that_does_not_know_it_was_deposed(
    leader: LeaderReplica, obj: Object | None
) -> None:
    backend = leader.backend
    async with replica(Deaf(backend, after=backend.revision)) as deaf:  # type: ignore[arg-type]
        revision = leader.granted.mod_revision
        assert await deaf.stack.transactor.confirm({KEY: revision})
        backend.write(Transaction({KEY: revision}, [Put(KEY, b"{}")]))
        before = backend.revision

        with pytest.raises(StatusError) as refused:
            await write(deaf, obj, leader.granted)

        assert (refused.value.code, backend.revision) == (503, before)


async def test_clients_in_a_batch_with_a_deposed_leader_are_admitted(leader: LeaderReplica) -> None:
    backend = leader.backend
    async with replica(Deaf(backend, after=backend.revision)) as deaf:  # type: ignore[arg-type]
        revision = leader.granted.mod_revision
        assert await deaf.stack.transactor.confirm({KEY: revision})
        backend.write(Transaction({KEY: revision}, [Put(KEY, b"{}")]))

        outcomes = await asyncio.gather(
            write(deaf, None, leader.granted),
            *(deaf.admits(builders.a_shoot(name=f"shoot-{n}")) for n in range(10)),
            return_exceptions=True,
        )

    assert isinstance(outcomes[0], StatusError)
    assert outcomes[1:] == [True] * 10
    assert (await leader.charge(QUOTA))["cpu"] == "22"
