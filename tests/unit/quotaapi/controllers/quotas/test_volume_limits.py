"""The controller that maintains the conditions of quotas without a selector."""

from apis.garden.storage_keys import object_key
from apis.meta.storage.record import encode_body
from apis.meta.storage.transaction import Put, Transaction
from apis.meta.unstructured import list_at
from quotaapi.controllers.quotas.volume_limits import volume_limits
from tests.helpers.in_process.controllers import reconcile_all
from tests.helpers.in_process.world import a_world
from tests.helpers.objects.builders import a_quota


async def test_a_condition_that_an_earlier_release_has_left_behind_is_removed() -> None:
    """After a rollback, a server removes `Enforced`, but takes `PartlyEnforced` for another controller's condition."""
    key = object_key("quotas", "garden-trial", "quota")
    async with a_world() as world:
        backend = world.registry.backend
        await world.have(a_quota(metrics={"cpu": "4"}))
        _, found = await backend.read([key])
        record = found[key].record
        assert record is not None
        left = record.object() | {
            "status": {"conditions": [{"type": "PartlyEnforced", "status": "True", "message": "cpu"}]}
        }
        await backend.commit(Transaction({}, [Put(key, encode_body(left), record.header)]))

        await reconcile_all(volume_limits, world.leader())

        _, found = await backend.read([key])
        record = found[key].record
        assert record is not None
        assert list_at(record.object(), "status", "conditions") == []
