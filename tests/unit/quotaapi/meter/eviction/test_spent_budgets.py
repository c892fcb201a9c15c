"""How the meter reads which budgets are spent."""

from unittest.mock import AsyncMock

from quotaapi.kube.keys import Key
from quotaapi.kube.kube_api import KubeResponse
from quotaapi.meter.eviction.budgets import read_spent_in
from quotaapi.meter.settings import MeterSettings


async def test_a_budget_with_an_alias_applies_to_the_metric_that_pods_are_charged_for() -> None:
    budget = {"observedTime": "1970-01-01T00:00:00Z", "metrics": {"ephemeral-storage": {"state": "Exhausted"}}}
    applied = {"spec": {"budget": {"whenSpent": "Evict"}}, "status": {"budget": budget}}
    context = AsyncMock(settings=MeterSettings("east", unix_time=lambda: 0))
    context.server.request.return_value = KubeResponse(200, {"items": [applied]})

    spent = await read_spent_in(context, Key("platform", "team"), "shop")

    assert [cause.metric for cause in spent] == ["requests.ephemeral-storage"]
