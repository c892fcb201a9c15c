"""`action: Warn` covers a cost that can't be computed, but neither machine types nor lifetimes."""

import pytest

from apis.garden.v1beta1.quotas.enforcement import enforcement_of
from apis.group import GROUP
from tests.helpers.clients.api import Api, Object
from tests.helpers.facts import mentions
from tests.helpers.objects.builders import a_binding, a_priced_profile, a_profile, a_quota, a_shoot, a_worker
from tests.helpers.objects.review_cases import review

COST = {"metrics": {"cost": "1000"}}


def a_warning_quota(**spec: object) -> Object:
    quota = a_quota()
    quota["spec"] |= {"action": "Warn", **spec}
    return quota


@pytest.mark.parametrize("spec", [COST, {"budget": COST}], ids=["limit", "budget"])
async def test_a_type_without_a_price_is_admitted_with_a_warning(api: Api, spec: Object) -> None:
    await api.have(a_priced_profile(gp2="0"), a_warning_quota(**spec), a_binding(quotas=["quota"]))

    reviewed = await review(api, a_shoot(machines=2))
    created = await api.create(a_shoot(machines=2))
    shrunk = await api.patch("Shoot", "garden-dev", "shoot", {"spec": a_shoot(machines=1)["spec"]})

    assert (created.status, reviewed["allowed"]) == (201, True)
    for (warning,) in (created.warnings, reviewed["warnings"]):
        assert mentions(warning, "Warn", "garden-trial/quota", "small", "pricePerHour")
    assert (shrunk.status, shrunk.warnings) == (200, ())


@pytest.mark.parametrize("quotas", [["quota", "strict"], ["strict", "quota"]])
async def test_another_quota_still_refuses_a_type_without_a_price(api: Api, quotas: list[str]) -> None:
    strict = a_quota(name="strict", scope="project", metrics={"cost": "10"})
    await api.have(a_priced_profile(gp2="0"), a_warning_quota(**COST), strict, a_binding(quotas=quotas))

    refused = await api.create(a_shoot())

    assert refused.status == 403
    assert mentions(refused.message, "garden-trial/strict", "pricePerHour")


async def test_machine_types_and_the_lifetime_still_apply_and_the_quota_says_so(api: Api) -> None:
    await api.have(a_profile())
    quota = await api.create(a_warning_quota(machineTypes=["small"], clusterLifetimeDays=7))
    await api.have(a_binding(quotas=["quota"]))

    small = await api.create(a_shoot())
    large = await api.create(a_shoot("large", workers=[a_worker(machine="large")]))

    assert f"shoot.{GROUP}/expirationTimestamp" in small.body["metadata"]["annotations"]
    assert large.status == 403
    assert any(mentions(warning, "Warn", "spec.machineTypes") for warning in quota.warnings)
    assert any(mentions(warning, "Warn", "spec.clusterLifetimeDays") for warning in quota.warnings)
    (applied,) = await api.items("AppliedQuota", "garden-dev")
    for condition in map(enforcement_of, (quota.body, applied)):
        assert condition is not None
        assert mentions(condition["message"], "spec.machineTypes", "spec.clusterLifetimeDays")


@pytest.mark.parametrize("field", ["action", "clusterLifetimeDays"])
async def test_an_update_warns_when_it_combines_them(api: Api, field: str) -> None:
    quota = a_warning_quota(clusterLifetimeDays=7)
    added = {field: quota["spec"].pop(field)}

    created = await api.create(quota)
    combined = await api.patch("Quota", "garden-trial", "quota", {"spec": added})
    labelled = await api.patch("Quota", "garden-trial", "quota", {"metadata": {"labels": {"team": "red"}}})

    warned = [any("Warn" in warning for warning in answer.warnings) for answer in (created, combined, labelled)]
    assert warned == [False, True, False]
