"""The number of pods that a workload needs at a time, and what `why` says about their sum."""

from unittest.mock import Mock

import pytest

from admission.meter_pricing.quote import quote
from apis.meta.types.quantity import nanos_of
from apis.meta.values import Object
from quotaapi.console.plugin.session import Session
from quotaapi.console.plugin.view import View
from quotaapi.console.plugin.why.explanation import print_review
from quotaapi.console.plugin.why.object_review import review_object
from quotaapi.console.plugin.why.workloads import templates_of
from quotaapi.kube.errors import error_of
from quotaapi.kube.kube_api import KubeResponse
from tests.unit.quotaapi.console.applied import applied

TEMPLATE = {"template": {"spec": {"containers": [{"name": "main"}]}}}


@pytest.mark.parametrize(
    ("workload", "counts"),
    [
        ({"kind": "Deployment", "spec": {"replicas": 0, **TEMPLATE}}, [0]),
        ({"kind": "Rollout", "spec": {"replicas": 3, **TEMPLATE}}, [3]),
        ({"kind": "Job", "spec": {"parallelism": 5, "completions": 2, **TEMPLATE}}, [2]),
        (
            {"kind": "CronJob", "spec": {"jobTemplate": {"spec": {"completions": 9, **TEMPLATE}}}},
            [1],
        ),
        ({"kind": "DaemonSet", "spec": TEMPLATE, "status": {"desiredNumberScheduled": 4}}, [4]),
        ({"kind": "MachineDeployment", "spec": {"replicas": 3, "template": {"spec": {}}}}, []),
    ],
)
def test_each_kind_of_workload_has_its_number_of_pods(workload: Object, counts: list[int]) -> None:
    templates = templates_of(workload | {"metadata": {"name": "web"}})

    assert [each.count for each in templates.values()] == counts


@pytest.mark.parametrize(
    ("limited", "replicas", "cost", "verdict"),
    [
        ("cost", 5, "", "It may not fit: cost cannot be summed over its replicas."),
        ("cost", 1, "", "It fits."),
        ("requests.nvidia.com/gpu", 5, "", "It fits."),
        ("cost", 4, "500m", "It fits."),
        ("cost", 5, "500m", "It does not fit."),
    ],
)
async def test_a_sum_that_lacks_a_limited_metric_is_not_said_to_fit(
    capsys, limited: str, replicas: int, cost: str, verdict: str
) -> None:
    async def request(method: str, path: str, body: object, **_options) -> KubeResponse:
        if method == "POST":
            is_priced = cost and path.endswith("/pods")
            quotes = (quote({"cost": nanos_of(cost)}),) if is_priced else ()
            return KubeResponse(201, body, warnings=quotes)
        if path.endswith("/appliedquotas"):
            quota = applied("team", (), scope="shared", days=None, **{limited: "0/2"})
            return KubeResponse(200, {"items": [quota]})
        if path == "/apis/apps/v1":
            resource = {"kind": "Deployment", "name": "deployments", "namespaced": True}
            return KubeResponse(200, {"resources": [resource]})
        raise error_of(KubeResponse(403, {}))

    web = {"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "web"}}
    session = Session(Mock(request=request), "shop")

    print_review(
        View(), await review_object(session, web | {"spec": {"replicas": replicas, **TEMPLATE}})
    )

    assert capsys.readouterr().out.splitlines()[0] == verdict
