"""No amount or workload that a tenant or a department admin can store breaks a page of the administrator."""

from datetime import UTC, datetime

import pytest

from apis.garden.v1beta1.metering.quotaclaim import MAX_AMOUNT
from tests.helpers.objects.builders import a_claim, a_quota, a_request
from tests.helpers.server.set_clock import SetClock
from tests.helpers.ui.installation import ADMIN, Installation, fetch, installed

pytestmark = pytest.mark.integration

GPU = "requests.nvidia.com/gpu"
LARGEST = "1e100"
WORKLOAD = "<b>/\x1b[2J,=&#\n"


def have_team(site: Installation, name: str, used: str, limit: str, budget: str, period: str) -> None:
    """Creates a namespace with a claim, and then a quota that restricts it."""
    site.cluster.add_namespace(name, labels={"team": name})
    claim = a_claim("job", {"cost": used, GPU: used}, namespace=name, binding=None)
    claim["spec"]["objectRef"] = {"resource": "jobs", "name": "job", "workload": WORKLOAD}
    quota = a_quota(name=name, namespace="leads", scope="shared", selects={"team": name}, metrics={GPU: limit})
    quota["spec"]["budget"] = {"period": period, "metrics": {"cost": budget, GPU: budget}}
    site.have(claim, quota)


@pytest.mark.slow
def test_extreme_values_break_no_page(tmp_path) -> None:
    clock = SetClock(tmp_path / "now", datetime(2090, 11, 29, tzinfo=UTC))
    with installed(tmp_path, program=clock.program()) as site:
        have_team(site, "tight", str(MAX_AMOUNT), limit="0", budget="1n", period="Month")
        have_team(site, "wide", "1", limit=LARGEST, budget=LARGEST, period="Once")
        request = a_request(name="more", namespace="wide", metrics={GPU: LARGEST})
        request["spec"]["quotaRef"] = {"namespace": "leads", "name": "wide"}
        request["spec"]["budget"] = {"metrics": {"cost": LARGEST}}
        site.have(request)
        clock.set(datetime(2090, 12, 3, tzinfo=UTC))
        paths = (
            *("/", "/usage", "/usage?by=workload", "/bill", "/requests/wide/more"),
            *("/quotas/leads/tight", "/quotas/leads/wide", "/namespaces/tight", "/namespaces/wide"),
        )

        statuses = {path: fetch("GET", site.url + path, ADMIN).status_code for path in paths}

    assert statuses == dict.fromkeys(paths, 200)
