"""The reports over HTTP, and the effect of new prices in a Meter's dry run."""

import re

import pytest

from tests.helpers.clients.api import Api
from tests.helpers.documented import example
from tests.helpers.facts import mentions
from tests.helpers.objects.builders import a_binding, a_claim, a_meter, a_quota, a_request

pytestmark = pytest.mark.integration

GPU = "requests.nvidia.com/gpu"


async def have_pod(api: Api, name: str, gpus: int) -> None:
    amounts = {GPU: str(gpus)}
    reference = {"cluster": "main", "resource": "pods", "name": name, "workload": f"Job/{name}"}
    await api.have(a_claim(name, amounts, namespace="lab", binding=None, objectRef=reference))
    status = {"status": {"observed": amounts, "running": amounts}}
    assert (await api.patch("QuotaClaim", "lab", f"{name}/status", status)).status == 200


async def test_the_documented_example_shows_the_three_largest_workloads(api: Api) -> None:
    await api.have(a_meter())
    for name, gpus in (("a", 1), ("b", 8), ("c", 2), ("d", 4)):
        await have_pod(api, name, gpus)
    (path,) = re.findall("/v1beta1/(.*)'", example("docs/reference/billing.md", "largest-workloads"))

    (report,) = (await api.request("GET", path)).body["items"]

    assert [row["name"] for row in report["rows"]] == ["lab/Job/b", "lab/Job/d", "lab/Job/c"]
    assert (report["remainder"]["running"][GPU], report["total"]["running"][GPU]) == ("1", "15")


@pytest.mark.parametrize(
    ("subresource", "kind"),
    [("usage", "UsageReportList"), ("bill", "BillList"), ("refusals", "RefusalList"), ("requests", "QuotaRequestList")],
)
async def test_a_quotas_subresources_are_served_like_any_kind(api: Api, subresource: str, kind: str) -> None:
    await api.have(a_quota(scope="project"), a_binding(quotas=["quota"]), a_request(metrics={"cpu": "1"}))
    path = f"namespaces/garden-trial/quotas/quota/{subresource}"
    table = {"Accept": "application/json;as=Table;v=v1;g=meta.k8s.io"}

    assert (await api.request("GET", path)).body["kind"] == kind
    assert (await api.request("GET", path, headers=table)).body["kind"] == "Table"
    assert (await api.request("GET", f"{path}?project=lab")).status == 400
    assert (await api.request("GET", f"namespaces/garden-trial/quotas/missing/{subresource}")).status == 404


async def test_a_table_of_totals_is_not_repeated_for_each_page(api: Api) -> None:
    await api.have(a_meter())
    for name in "ab":
        await have_pod(api, name, 1)
    path = "usagereports?groupBy=workload&limit=1"
    table = {"Accept": "application/json;as=Table;v=v1;g=meta.k8s.io"}

    assert (await api.request("GET", path)).body["metadata"]["continue"]
    assert "continue" not in (await api.request("GET", path, headers=table)).body["metadata"]


async def test_a_dry_run_shows_what_the_first_prices_would_cost(api: Api) -> None:
    await api.have(a_meter())
    await have_pod(api, "train", 4)
    await api.items("QuotaClaim", "lab")  # A consistent list waits for the watch cache.
    patch = {"spec": {"prices": [{"metric": GPU, "perHour": "2.50"}]}}
    headers = {"Content-Type": "application/merge-patch+json"}

    answer = await api.request("PATCH", "meters/pods?dryRun=All", patch, headers=headers)

    assert any(mentions(warning, "10.00", "0.00") for warning in answer.warnings)
