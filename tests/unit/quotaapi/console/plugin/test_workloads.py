"""The number of pods that a workload needs at a time, and what `why` says about their sum."""

from collections.abc import AsyncIterator, Mapping
from datetime import UTC, datetime, timedelta
from typing import Any
from unittest.mock import Mock

import pytest

from admission.meter_pricing.quote import quote
from admission.quota.model.usage import encode
from apis.meta.encoding.codec import Decoded, decode_json
from apis.meta.types.quantity import NANOS
from apis.meta.values import Object
from quotaapi.apiserver.registry.request_options import WriteOptions
from quotaapi.apiserver.registry.rest import Rest
from quotaapi.console.client.calls import new_object
from quotaapi.console.plugin.session import Session
from quotaapi.console.plugin.why.file_review import review_file
from quotaapi.console.plugin.why.lookup import POD_TYPE
from quotaapi.console.plugin.why.manifest import parse_objects
from quotaapi.console.plugin.why.pricing import built_in_usage
from quotaapi.console.plugin.why.workloads import pod_count, pod_of
from quotaapi.kube.errors import error_of
from quotaapi.kube.kube_api import KubeResponse
from tests.helpers.fakes.clock import Clock
from tests.helpers.in_process.registry_rig import USER
from tests.helpers.in_process.stored_registry import a_stored_registry
from tests.helpers.objects.applied_quotas import applied
from tests.helpers.objects.builders import a_claim, a_core, a_quota

START = datetime(2026, 1, 1, tzinfo=UTC)
GATED = {"schedulingGates": [{"name": "example.com/queue"}]}
CLUSTER_SCOPED = {"Namespace": "namespaces", "ClusterPolicy": "clusterpolicies", "ClusterIssuer": "clusterissuers"}
GPU_CLASS = "deviceclass.resource.kubernetes.io/gpu.nvidia.com"
TEMPLATE = {"template": {"spec": {"containers": [{"name": "main"}]}}}


@pytest.mark.parametrize(
    ("workload", "counts"),
    [
        ({"kind": "Deployment", "spec": {"replicas": 0, **TEMPLATE}}, [0]),
        ({"kind": "Rollout", "spec": {"replicas": 3, **TEMPLATE}}, [3]),
        ({"kind": "Job", "spec": {"parallelism": 5, "completions": 2, **TEMPLATE}}, [2]),
        ({"kind": "CronJob", "spec": {"jobTemplate": {"spec": {"completions": 9, **TEMPLATE}}}}, [1]),
        ({"kind": "Job", "spec": {"parallelism": 5, "completions": 9, **TEMPLATE}, "status": {"succeeded": 7}}, [2]),
        ({"kind": "Job", "spec": {"parallelism": 5, **TEMPLATE}, "status": {"succeeded": 1, "active": 4}}, [4]),
        ({"kind": "MachineDeployment", "spec": {"replicas": 3, "template": {"spec": {}}}}, []),
    ],
)
def test_each_kind_of_workload_has_its_number_of_pods(workload: Object, counts: list[int]) -> None:
    assert ([pod_count(workload)] if pod_of(workload) else []) == counts


class Cluster:
    """Plays a cluster for the plugin. The real registry answers its questions about quotas.

    A meter judges a dry run of a pod, and reports its charge. If `cpu_price` is 0, there is no meter.
    """

    def __init__(self, served: Mapping[str, Rest], clock: Clock) -> None:
        self._served = served
        self.clock = clock
        self.stored: Object | None = None
        self.pods: list[Object] | None = []
        self.cpu_price = 1
        self.adds_gate = False
        self.has_limit_range = False
        self.readable: dict[str, Object] = {}
        """Further responses to GET requests, by the last part of their path."""

    async def create(self, plural: str, obj: Object) -> Object:
        written = await self._served[plural].create(USER, "shop", Decoded(obj), WriteOptions())
        return dict(decode_json(written.json()).value)

    def deploy(self, workload: Object, pods: int = 3, **pod_fields: object) -> None:
        """Stores a workload with some pods. They have no claims, so the quota's limits are what remains."""
        self.stored = {"status": {"updatedReplicas": pods}} | workload
        owner = {"kind": "ReplicaSet", "name": "web-5d8f", "controller": True}
        labels = {"rollouts-pod-template-hash" if workload["kind"] == "Rollout" else "pod-template-hash": "5d8f"}
        owned = ({"name": f"web-5d8f-{number}", "labels": labels, "ownerReferences": [owner]} for number in range(pods))
        self.pods = [{**workload["spec"]["template"], "metadata": metadata, **pod_fields} for metadata in owned]

    async def limit(self, **spec: object) -> None:
        quota = a_quota(namespace="shop", scope="shared", selects={})
        quota["spec"] |= {"metrics": {}, **spec}
        await self.create("quotas", quota)
        self._applied = applied("team", (), scope="shared", days=None)
        self._applied["spec"] |= quota["spec"]
        self._applied["status"] |= {"hard": quota["spec"]["metrics"], "used": {}}

    async def request(self, method: str, path: str, body: Any = None, **_options) -> KubeResponse:
        if path.endswith("/quotareviews"):
            return KubeResponse(201, await self.create("quotareviews", body))
        if path.endswith("/pods"):
            return self._list_pods() if method == "GET" else await self._create_pod(body)
        if method != "GET":
            return KubeResponse(200, body)
        if found := self.readable.get(path.rpartition("/")[2]):
            return KubeResponse(200, found)
        if path.endswith(("/resourcequotas", "/horizontalpodautoscalers", "/quotaclaims", "/events")):
            return KubeResponse(200, {"items": []})
        if path.endswith(("/meters", "/shop")):
            raise error_of(KubeResponse(403, {}))
        return self._read(path)

    def _read(self, path: str) -> KubeResponse:
        if path.endswith("/appliedquotas"):
            return KubeResponse(200, {"items": [self._applied]})
        if path.endswith("/v1"):
            kinds = [(kind, f"{kind.lower()}s") for kind in ("Deployment", "Pod", "Job", "JobSet")]
            resources = [{"kind": kind, "name": name, "namespaced": True} for kind, name in kinds]
            resources += ({"kind": kind, "name": name, "namespaced": False} for kind, name in CLUSTER_SCOPED.items())
            return KubeResponse(200, {"resources": resources})
        if self.stored is None:
            raise error_of(KubeResponse(404, {}))
        return KubeResponse(200, self.stored)

    def _list_pods(self) -> KubeResponse:
        if self.pods is None:
            raise error_of(KubeResponse(403, {}))
        return KubeResponse(200, {"items": self.pods})

    async def _create_pod(self, pod: Object) -> KubeResponse:
        if self.has_limit_range:
            raise error_of(KubeResponse(403, {"message": "maximum cpu usage per Container is 1"}))
        if self.adds_gate:
            pod = pod | {"spec": pod["spec"] | GATED}
        if "schedulingGates" in pod["spec"]:
            return KubeResponse(201, pod, warnings=(quote({"count/pods": NANOS}),))
        if not self.cpu_price:
            return KubeResponse(201, pod)
        charge = built_in_usage(POD_TYPE, pod)
        charge["cost"] = charge["requests.cpu"] * self.cpu_price
        question = new_object("QuotaReview", spec={"metrics": encode(charge)})
        status = (await self.create("quotareviews", question))["status"]
        if not status["allowed"]:
            raise error_of(KubeResponse(403, {"details": {"causes": status["causes"]}}, warnings=(quote(charge),)))
        return KubeResponse(201, pod, warnings=(quote(charge),))

    async def verdict(self, *objects: Object) -> str:
        status = await review_file(Session(Mock(request=self.request), "shop"), objects)
        return "fits" if status["allowed"] else "refused" if "causes" in status else "unknown"


@pytest.fixture
async def cluster() -> AsyncIterator[Cluster]:
    clock = Clock()
    async with a_stored_registry(clock=lambda: START + timedelta(seconds=clock.now)) as registry:
        registry.namespaces.put("shop", {})
        yield Cluster(registry.served, clock)


def pod_spec(cpus: int) -> Object:
    return {"containers": [{"name": "main", "resources": {"requests": {"cpu": str(cpus)}}}]}


def deployment(replicas: int, cpus: int = 1, **pod_fields: object) -> Object:
    template = {"metadata": {"annotations": {}}, "spec": pod_spec(cpus) | pod_fields}
    spec = {"replicas": replicas, "strategy": {"type": "Recreate"}, "template": template}
    return a_core("Deployment", "web", spec=spec) | {"apiVersion": "apps/v1"}


@pytest.mark.parametrize(
    ("limited", "replicas", "cpu_price", "verdict"),
    [
        ("cost", 5, 0, "unknown"),
        ("requests.nvidia.com/gpu", 5, 0, "fits"),
        ("cost", 4, 1, "fits"),
        ("cost", 5, 1, "refused"),
    ],
)
async def test_a_sum_that_lacks_a_limited_metric_is_not_said_to_fit(
    cluster: Cluster, limited: str, replicas: int, cpu_price: int, verdict: str
) -> None:
    await cluster.limit(metrics={limited: "4"})
    cluster.cpu_price = cpu_price

    assert await cluster.verdict(deployment(replicas)) == verdict


@pytest.mark.parametrize(("scope", "verdict"), [("shared", "refused"), ("project", "fits")])
async def test_namespaces_add_up_only_under_a_shared_quota(cluster: Cluster, scope: str, verdict: str) -> None:
    await cluster.limit(scope=scope, metrics={"requests.cpu": "4"})
    cluster.readable["outlet"] = a_core("Namespace", "outlet")
    pods = [a_core("Pod", "web", namespace, spec=pod_spec(3)) for namespace in ("shop", "outlet")]

    assert await cluster.verdict(*pods) == verdict


@pytest.mark.parametrize("adds_gate", [False, True])
async def test_a_gated_pod_is_judged_without_its_gate(cluster: Cluster, adds_gate: bool) -> None:
    await cluster.limit(metrics={"requests.cpu": "4"})
    cluster.adds_gate = adds_gate

    assert await cluster.verdict(a_core("Pod", "web", spec=pod_spec(4) | GATED)) == "fits"
    assert await cluster.verdict(a_core("Pod", "web", spec=pod_spec(64) | GATED)) == "refused"
    assert await cluster.verdict(deployment(5, 1, **GATED)) == "refused"


@pytest.mark.parametrize("metric", ["requests.cpu", "cost"])
async def test_pods_that_grow_do_not_fit_under_a_spent_budget(cluster: Cluster, metric: str) -> None:
    await cluster.limit(budget={"period": "Once", "metrics": {metric: "10"}})
    cluster.deploy(deployment(3))
    claim = a_claim(namespace="shop", metrics={metric: "3"})
    claim["spec"].pop("secretBindingRef", None)
    await cluster.create("quotaclaims", claim)
    assert await cluster.verdict(deployment(3, cpus=8)) == "fits"

    cluster.clock.now += 4 * 3600

    assert await cluster.verdict(deployment(3, cpus=8)) == "refused"
    assert await cluster.verdict(deployment(3)) == "fits"


def with_devices(resource: str, count: int = 1) -> Object:
    resources = {"requests": {"cpu": "1"}, "limits": {resource: count}}
    return deployment(3, containers=[{"name": "main", "resources": resources}])


@pytest.mark.parametrize(
    ("resource", "limits", "verdict"),
    [
        (GPU_CLASS, {"requests.nvidia.com/gpu": "0"}, "unknown"),
        (GPU_CLASS, {"gpu.nvidia.com.deviceclass.resource.k8s.io/devices": "0"}, "unknown"),
        (GPU_CLASS, {"cost": "3"}, "unknown"),
        (GPU_CLASS, {"requests.cpu": "3"}, "fits"),
        ("nvidia.com/gpu", {"gpu.nvidia.com.deviceclass.resource.k8s.io/devices": "0"}, "unknown"),
        ("nvidia.com/gpu", {"requests.nvidia.com/gpu": "3"}, "fits"),
    ],
)
async def test_devices_that_the_scheduler_claims_may_not_fit(cluster: Cluster, resource, limits, verdict) -> None:
    await cluster.limit(metrics=limits)

    assert await cluster.verdict(with_devices(resource)) == verdict
    assert await cluster.verdict(with_devices(resource, 0)) == "fits"


@pytest.mark.parametrize(("node", "verdict"), [("", "unknown"), ("worker", "fits")])
async def test_an_existing_pod_has_its_devices_once_it_is_scheduled(cluster: Cluster, node, verdict) -> None:
    await cluster.limit(metrics={"requests.nvidia.com/gpu": "0"})
    workload = with_devices(GPU_CLASS)
    cluster.deploy(workload, spec=workload["spec"]["template"]["spec"] | {"nodeName": node})

    assert await cluster.verdict(workload) == verdict


async def test_pods_that_shrink_fit_although_the_quota_is_full(cluster: Cluster) -> None:
    await cluster.limit(metrics={"requests.cpu": "0"})
    cluster.deploy(deployment(3, cpus=2))

    assert await cluster.verdict(deployment(3, cpus=1)) == "fits"


async def test_pods_that_give_up_the_metric_of_a_spent_budget_fit(cluster: Cluster) -> None:
    gpus = {"requests.nvidia.com/gpu": "1"}
    await cluster.limit(budget={"period": "Once", "metrics": gpus})
    claim = a_claim(namespace="shop", metrics=gpus)
    claim["spec"].pop("secretBindingRef", None)
    await cluster.create("quotaclaims", claim)
    cluster.clock.now += 2 * 3600
    requests = {"cpu": "1", "nvidia.com/gpu": "1"}
    with_gpus = deployment(3, containers=[{"name": "main", "resources": {"requests": requests}}])
    assert await cluster.verdict(with_gpus) == "refused"
    cluster.deploy(with_gpus)

    assert await cluster.verdict(deployment(3)) == "fits"


@pytest.mark.parametrize(("replicas", "cpus"), [(3, 2), (4, 4)])
async def test_pods_that_a_limit_range_refuses_are_not_said_to_fit(cluster: Cluster, replicas: int, cpus: int) -> None:
    await cluster.limit(metrics={"requests.cpu": "100"})
    cluster.deploy(deployment(3, cpus=4))
    cluster.has_limit_range = True

    assert await cluster.verdict(deployment(replicas, cpus)) == "unknown"


@pytest.mark.parametrize(
    ("pods", "pod_fields", "verdict"),
    [
        (0, {}, "refused"),
        (3, {}, "refused"),
        (4, {}, "fits"),
        (8, {"status": {"phase": "Failed"}}, "refused"),
        (8, {"spec": pod_spec(1) | GATED}, "refused"),
        (8, {"metadata": {"name": "unrelated"}}, "refused"),
    ],
)
async def test_an_applied_workload_needs_quota_for_its_missing_pods(
    cluster: Cluster, pods: int, pod_fields: Object, verdict: str
) -> None:
    await cluster.limit(metrics={"requests.cpu": "4"})
    cluster.deploy(deployment(8), pods, **pod_fields)

    assert await cluster.verdict(deployment(8)) == verdict


async def test_an_unfinished_update_is_compared_with_the_pods_that_exist(cluster: Cluster) -> None:
    await cluster.limit(metrics={"requests.cpu": "4"})
    cluster.deploy(deployment(3, cpus=8) | {"status": {"replicas": 3}}, spec=pod_spec(1))

    verdicts = [await cluster.verdict(deployment(3, cpus)) for cpus in (8, 3, 2)]

    assert verdicts == ["refused", "refused", "fits"]


async def test_a_finished_job_needs_nothing(cluster: Cluster) -> None:
    await cluster.limit(metrics={"requests.cpu": "0"})
    job = deployment(1) | {"kind": "Job", "status": {"conditions": [{"type": "Failed", "status": "True"}]}}
    cluster.deploy(job, pods=0)

    assert await cluster.verdict(job) == "fits"


async def test_pods_that_cannot_be_counted_are_not_said_to_fit(cluster: Cluster) -> None:
    await cluster.limit(metrics={"requests.cpu": "4"})
    job_set = a_core("JobSet", "web", spec={"replicatedJobs": [{"template": {"spec": TEMPLATE}}]})
    job_set["apiVersion"] = "jobset.x-k8s.io/v1"
    assert await cluster.verdict(job_set) == "unknown"

    cluster.deploy(deployment(8))
    cluster.pods = None
    assert await cluster.verdict(deployment(8)) == "unknown"


@pytest.mark.parametrize(
    ("group", "kind", "verdict"),
    [
        ("sparkoperator.k8s.io", "SparkApplication", "unknown"),
        ("gateway.networking.k8s.io", "Gateway", "unknown"),
        ("nvidia.com", "ClusterPolicy", "unknown"),
        ("gateway.networking.k8s.io", "HTTPRoute", "fits"),
        ("rbac.authorization.k8s.io", "Role", "fits"),
        ("cert-manager.io", "ClusterIssuer", "fits"),
    ],
)
async def test_what_an_operator_may_run_is_not_said_to_fit(
    cluster: Cluster, group: str, kind: str, verdict: str
) -> None:
    await cluster.limit(metrics={"requests.cpu": "4"})

    assert await cluster.verdict(deployment(1), a_core(kind, "other") | {"apiVersion": f"{group}/v1"}) == verdict


@pytest.mark.parametrize(("label", "verdict"), [("metered", "unknown"), ("sidecar", "unknown"), ("other", "fits")])
async def test_a_new_label_on_a_namespace_can_invalidate_dry_runs(cluster: Cluster, label: str, verdict: str) -> None:
    await cluster.limit(metrics={"requests.cpu": "4"})
    injector = {"namespaceSelector": {"matchLabels": {"sidecar": "true"}}, "rules": [{"resources": ["pods"]}]}
    cluster.readable = {
        "quotas": {"items": []},
        "meters": {"items": [{"spec": {"namespaceSelector": {"matchLabels": {"metered": "true"}}}}]},
        "mutatingwebhookconfigurations": {"items": [{"webhooks": [injector]}]},
    }
    namespace = a_core("Namespace", "shop")
    namespace["metadata"]["labels"] = {label: "true"}

    assert await cluster.verdict(namespace, deployment(1)) == verdict


@pytest.mark.parametrize(("other_fields", "verdict"), [({"f:selector": {}}, "refused"), ({}, "fits")])
async def test_dropping_an_annotation_starts_a_rollout_if_it_came_from_the_file(
    cluster: Cluster, other_fields: Object, verdict: str
) -> None:
    await cluster.limit(metrics={"requests.cpu": "0"})
    stored, update = deployment(3), deployment(3)
    del update["spec"]["strategy"]
    stored["spec"]["template"]["metadata"]["annotations"] = {"scrape": "true"}
    fields = {"f:template": {"f:metadata": {"f:annotations": {"f:scrape": {}}}}, **other_fields}
    stored["metadata"]["managedFields"] = [{"fieldsV1": {"f:spec": fields}}]
    cluster.deploy(stored)

    assert await cluster.verdict(update) == verdict


RENDERED = b"""
---
# Source: web/templates/disabled.yaml
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: web, namespace: null, annotations: null, labels: {app: web, app: web}}
spec:
  replicas: 3
  strategy: {rollingUpdate: {maxSurge: null}}
  template:
    metadata: {annotations: null}
    spec:
      initContainers:
      nodeSelector:
      volumes:
      containers:
      - {name: main, args: [=, 2026-01-01], resources: {limits: null, requests: {cpu: 0.5, memory: null}}}
      - {name: proxy, resources: null}
"""


@pytest.mark.parametrize(("limit", "verdict"), [("1500m", "fits"), ("1", "refused")])
async def test_the_empty_values_of_a_rendered_chart_are_accepted(cluster: Cluster, limit: str, verdict: str) -> None:
    await cluster.limit(metrics={"requests.cpu": limit})

    assert await cluster.verdict(*parse_objects(RENDERED, "-")) == verdict
