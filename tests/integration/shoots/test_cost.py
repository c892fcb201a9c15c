"""Prices in CloudProfiles, and limits on the metric `cost`."""

import pytest

from tests.helpers.clients.api import Answer, Api, Object
from tests.helpers.facts import mentions
from tests.helpers.objects.builders import a_binding, a_claim, a_priced_profile, a_quota, a_shoot, a_worker
from tests.helpers.objects.review_cases import review
from tests.helpers.waiting import until


async def limit_cost(api: Api, limit: str, **prices: str) -> None:
    await api.have(a_priced_profile(**prices), a_quota(metrics={"cost": limit}), a_binding(quotas=["quota"]))


async def change_prices(api: Api, expected: str, **prices: str) -> None:
    """Replaces the prices, and waits until the quota shows the `expected` cost."""
    stored = await api.request("GET", "cloudprofiles/aws")
    changed = await api.update(stored.body | {"spec": a_priced_profile(**prices)["spec"]})
    assert changed.status == 200, changed

    async def repriced() -> bool:
        return await api.used("garden-trial", "quota") == {"cost": expected}

    await until(repriced)


async def remove_types(api: Api) -> None:
    """Removes all types. A type can only lose its price by being removed and added again."""
    stored = await api.request("GET", "cloudprofiles/aws")
    assert (await api.update(stored.body | {"spec": {"aws": {}}})).status == 200


async def have_no_prices(api: Api) -> None:
    """Creates a profile without prices, and waits until the watch cache has forgotten that of an earlier test."""
    await api.have(a_priced_profile())

    async def is_cached() -> bool:
        cached = (await api.request("GET", "cloudprofiles?resourceVersion=0")).body["items"]
        return [obj["spec"] for obj in cached] == [(await api.items("CloudProfile"))[0]["spec"]]

    await until(is_cached)


async def resize(api: Api, *workers: Object) -> Answer:
    return await api.patch("Shoot", "garden-dev", "shoot", {"spec": a_shoot(workers=workers)["spec"]})


async def test_machines_volumes_and_claims_count_against_one_limit_shown_as_money(api: Api) -> None:
    await limit_cost(api, "1.5", small="0.25", gp2="0.005")
    await api.have(a_shoot("three", 3), a_claim(metrics={"cost": "0.1"}))

    refused = await api.create(a_shoot("two", 2))
    status = await review(api, a_shoot("two", 2))

    assert refused.status == 403
    assert "requested: cost=0.60, used: cost=1.00, limited: cost=1.50" in refused.message
    assert status["quotas"][0]["metrics"]["cost"]["requested"] == "600m"
    assert status["workers"] == [{"name": "worker", "largestAutoScalerMax": 1}]


async def test_a_type_without_a_price_cannot_grow_but_can_shrink_and_go(api: Api) -> None:
    await limit_cost(api, "10", small="1", large="2", gp2="0")
    large = a_worker(name="large", machine="large", maximum=2)
    await api.have(a_shoot(workers=[a_worker(), large]))
    await remove_types(api)
    await change_prices(api, "1", small="1", gp2="0")

    grown = await resize(api, a_worker(), large | {"autoScalerMax": 3})
    volume = await api.create(a_shoot("other", workers=[a_worker(volume="io1")]))

    assert (grown.status, volume.status) == (403, 403)
    assert mentions(grown.message, "garden-trial/quota", '"large"', "pricePerHour")
    assert mentions(volume.message, '"io1"', "pricePerGiHour", "CloudProfile aws")
    assert (await resize(api, a_worker(maximum=4), large)).status == 200
    assert (await resize(api, a_worker(), large | {"autoScalerMax": 1})).status == 200
    assert (await api.delete_object(a_shoot())).status == 200


async def test_a_budget_on_cost_needs_prices_as_a_limit_does(api: Api) -> None:
    quota = a_quota()
    quota["spec"]["budget"] = {"metrics": {"cost": "1000"}}
    await have_no_prices(api)

    created = await api.create(quota)
    await api.have(a_binding(quotas=["quota"]))

    assert any(mentions(w, "spec.budget.metrics[cost]", "CloudProfile") for w in created.warnings)
    assert mentions((await api.create(a_shoot())).message, '"small"', "pricePerHour")


@pytest.mark.usefixtures("verified")
async def test_prices_that_are_added_changed_and_removed_apply_to_existing_shoots(api: Api) -> None:
    await have_no_prices(api)
    await api.have(a_quota(), a_binding(quotas=["quota"]), a_shoot(machines=2))
    limit = {"spec": {"metrics": {"cpu": None, "cost": "1"}}}
    limited = await api.patch("Quota", "garden-trial", "quota", limit)
    assert any(mentions(w, "CloudProfile", "pricePerHour") for w in limited.warnings)

    await change_prices(api, "2", small="1")
    await change_prices(api, "2200m", small="1", gp2="0.01")
    await change_prices(api, "6200m", small="3", gp2="0.01")
    await remove_types(api)
    await change_prices(api, "0")


async def test_a_quota_that_only_warns_is_not_said_to_refuse_shoots_without_prices(api: Api) -> None:
    await have_no_prices(api)
    quota = a_quota(metrics={"cost": "10"})
    quota["spec"]["action"] = "Warn"

    (warning,) = (await api.create(quota)).warnings

    assert mentions(warning, "pricePerHour")
    assert "refused" not in warning
