"""A warning only names Shoots to a user who may see them anyway."""

from copy import deepcopy
from datetime import timedelta
from unittest.mock import AsyncMock

import pytest

from admission.attributes import DeleteAttributes, UpdateAttributes
from admission.plugins.warnings.affected_shoots import AffectedShootWarnings
from admission.quota.model.view_cache import ViewCache
from apis.garden.v1beta1.quotas.quota import QUOTA
from apis.garden.v1beta1.quotas.quotarequest import QUOTA_REQUEST
from apis.meta.field_warnings import as_data
from quotaapi.quotaserver.existing_shoots import ExistingShootReader
from tests.helpers.facts import mentions
from tests.helpers.in_process.registry_rig import USER
from tests.helpers.in_process.trial import a_trial
from tests.helpers.in_process.world import a_world
from tests.helpers.objects.builders import a_binding, a_profile, a_quota, a_request, a_shoot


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
    affected = as_data([warning])[0]["affected"]
    assert mentions(affected["message"], "1 existing Shoot")
    assert ("secret" in str(affected)) == is_named


@pytest.mark.parametrize(
    ("scope", "namespace", "is_named"),
    [("project", "garden-dev", True), ("project", "garden-other", False), ("shared", "garden-dev", False)],
)
async def test_the_end_of_a_grant_only_names_shoots_that_the_user_may_list(scope, namespace, is_named: bool) -> None:
    quota = a_quota(scope=scope, selects={"team": "dev"})
    quota["spec"]["budget"] = {"metrics": {"cpu": "1"}, "whenSpent": "Expire"}
    rights = AsyncMock(may=AsyncMock(side_effect=lambda *asked: asked[3:5] == ("shoots", namespace)))
    async with a_trial() as trial:
        await trial.world.create_namespace("garden-other", "", team="dev")
        await trial.world.have(quota, a_binding(namespace="garden-other"), a_shoot("hidden", namespace="garden-other"))
        await trial.create("secret")
        await trial.dates()
        await trial.approve(a_request(budget={"cpu": "1000"}))
        request = (await trial.world.registry.served["quotarequests"].get("garden-dev", "request")).object()
        attributes = DeleteAttributes(QUOTA_REQUEST, "garden-dev", "request", USER, request)
        shoots = ExistingShootReader(trial.world.registry.reader, ViewCache())

        await AffectedShootWarnings(shoots, rights, timedelta(1), lambda: trial.world.now).validate(attributes)

    (warning,) = attributes.effects
    affected = as_data([warning])[0]["affected"]
    assert mentions(warning, "2 existing Shoots" if scope == "shared" else "1 existing Shoot")
    said = f"{warning} {affected}"
    assert ("secret" in said, "hidden" in said) == (is_named, False)
