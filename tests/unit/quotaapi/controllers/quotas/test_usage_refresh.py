"""The controller decides from its cache, so a refresh may no longer be needed when it is applied."""

import pytest

from admission.quota.write_rules.quota_change import UsageRefresh
from apis.meta.storage.transaction import Delete
from quotaapi.controllers.runtime.context import PacedWriter
from tests.helpers.in_process.leader_replica import QUOTA, USAGE, leader_replica
from tests.helpers.objects.builders import a_shoot


@pytest.mark.parametrize("deleted", [None, USAGE, QUOTA])
async def test_nothing_is_written_if_the_limits_are_current_or_an_object_is_gone(deleted: str | None) -> None:
    async with leader_replica() as leader:
        await leader.one.put(a_shoot())
        if deleted:
            await leader.overwrite(Delete(deleted))
        before = leader.backend.revision

        await PacedWriter(leader.context()).write_ledgers(UsageRefresh(USAGE, QUOTA))

        assert leader.backend.revision == before
