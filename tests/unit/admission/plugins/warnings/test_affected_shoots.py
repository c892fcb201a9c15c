"""A warning only names Shoots to a user who may see them anyway."""

from copy import deepcopy
from datetime import timedelta
from unittest.mock import AsyncMock

import pytest

from admission.attributes import UpdateAttributes
from admission.plugins.warnings.affected_shoots import AffectedShootWarnings
from admission.quota.model.view_cache import ViewCache
from apis.garden.v1beta1.quotas.quota import QUOTA
from apis.meta.affected_objects import ListingWarning
from quotaapi.quotaserver.existing_shoots import ExistingShootReader
from tests.helpers.facts import mentions
from tests.helpers.in_process.registry_rig import USER
from tests.helpers.in_process.world import a_world
from tests.helpers.objects.builders import a_binding, a_profile, a_quota, a_shoot


@pytest.mark.parametrize(
    ("permission", "is_named"),
    [
        (("get", "quotas/usage", "garden-trial", "quota"), True),
        (("list", "shoots", "", ""), True),
        (("list", "shoots", "garden-trial", ""), False),
        (("get", "quotas/usage", "garden-trial", "other"), False),
    ],
)
async def test_other_users_only_get_the_count(permission: tuple[str, ...], is_named: bool) -> None:
    quota = a_quota()
    changed = deepcopy(quota)
    changed["spec"]["clusterLifetimeDays"] = 3
    attributes = UpdateAttributes(QUOTA, "garden-trial", "quota", USER, changed, quota)
    rights = AsyncMock(may=AsyncMock(side_effect=lambda _user, verb, _group, *target: (verb, *target) == permission))
    async with a_world() as world:
        await world.have(a_profile(), quota, a_binding(quotas=["quota"]), a_shoot("secret"))
        shoots = ExistingShootReader(world.registry.reader, ViewCache())

        await AffectedShootWarnings(shoots, rights, timedelta(1), lambda: world.now).validate(attributes)

    (warning,) = attributes.effects
    assert mentions(warning, "1 existing Shoot", "3 days")
    assert ("secret" in warning, "garden-dev" in warning) == (is_named, is_named)
    assert isinstance(warning, ListingWarning)
    assert (warning.affected["total"], "secret" in str(warning.affected)) == (1, is_named)
