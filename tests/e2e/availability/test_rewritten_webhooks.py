"""Other programs rewrite the meter's webhook configuration, as AKS's admissions enforcer does."""

import pytest

from apis.meta.unstructured import list_at, text_at
from quotaapi.meter.installation.configuration import CONFIGURATIONS, NAME
from quotaapi.meter.installation.repairs import QUICK_REPAIRS
from tests.helpers.clients.api import Api
from tests.helpers.kubernetes.metering import create_pod
from tests.helpers.objects.builders import a_pod
from tests.helpers.waiting import until

pytestmark = [pytest.mark.e2e, pytest.mark.timeout(600)]

PATH = f"{CONFIGURATIONS}/{NAME}"
EXCLUSION = {"key": "control-plane", "operator": "NotIn", "values": ["true"]}


async def rewrite(api: Api, *, honors_opt_out: bool) -> bool:
    """Adds an expression to the selector of every webhook, and returns whether that has changed anything."""
    stored = (await api.request("GET", PATH)).body
    if honors_opt_out and text_at(stored, "metadata", "annotations", "admissions.enforcer/disabled") == "true":
        return False
    selectors = [webhook["namespaceSelector"] for webhook in stored["webhooks"]]
    if EXCLUSION in list_at(selectors[0], "matchExpressions"):
        return False
    for selector in selectors:
        selector.setdefault("matchExpressions", []).append(EXCLUSION)
    return (await api.request("PUT", PATH, stored, params={"fieldManager": "enforcer"})).status == 200


async def test_the_meter_opts_out_and_names_a_program_that_insists(metering, api) -> None:
    team = metering.team({"pods": "0"})
    metering.start("--reservation-timeout=1h")
    metering.enforce(team.meter())
    assert not await rewrite(api, honors_opt_out=True)
    rewrites = 0

    async def is_reported() -> bool:
        nonlocal rewrites
        rewrites += await rewrite(api, honors_opt_out=False)
        return any("enforcer" in condition["message"] for condition in metering.conditions("pods"))

    await until(is_reported)

    assert QUICK_REPAIRS < rewrites < 2 * QUICK_REPAIRS
    assert (await create_pod(api, a_pod("web", team.namespaces[0]))).status == 403
    metering.enforce(team.meter(action="Warn"))
    assert (await create_pod(api, a_pod("web", team.namespaces[0]))).status == 201
