"""A cluster upgrade under a spent budget, with real controllers and `kubectl drain`, and two replicas of the meter.

The test plays the scheduler and the kubelets. `tests/node` does the same with real workers.
"""

import asyncio
from collections import Counter
from collections.abc import AsyncIterator, Mapping
from contextlib import suppress
from dataclasses import dataclass
from datetime import UTC, datetime
from pathlib import Path
from uuid import uuid4

import pytest
import yaml

from apis.meta.encoding import codec
from apis.meta.types.times import format_rfc3339
from apis.meta.unstructured import at, find_condition, list_at
from apis.meta.values import Object
from quotaapi.cli.kubectl_quota import main as kubectl_quota
from quotaapi.cli.kubectl_quota.commands import DOES_NOT_FIT, MAY_NOT_FIT
from tests.helpers.clients.api import Api
from tests.helpers.documented import example
from tests.helpers.etcd.inspection import assert_exact, current_revision
from tests.helpers.facts import mentions
from tests.helpers.fakes.kueue import MERGE
from tests.helpers.kubernetes.batch_team import BatchTeam
from tests.helpers.kubernetes.cluster import RealCluster
from tests.helpers.kubernetes.metering import Metering, a_definition, pods_in
from tests.helpers.objects.builders import a_core, a_meter, a_pod
from tests.helpers.waiting import until

pytestmark = [pytest.mark.e2e, pytest.mark.timeout(600)]

CPU = "requests.cpu"
FULL_SIZE = {"web": 2, "guarded": 3, "db": 1, "agent": 2}


@dataclass
class Site:
    """A team with nodes of its own."""

    cluster: RealCluster
    team: BatchTeam
    directory: Path

    def workload(self, kind: str, name: str, **spec: object) -> Object:
        labels = {"app": name}
        pod = a_pod(name, "", {"cpu": "1"})["spec"]
        # The nodes never become ready, so they keep their taint.
        pod |= {"nodeSelector": {"team": self.team.name}, "tolerations": [{"operator": "Exists"}]}
        spec |= {"selector": {"matchLabels": labels}, "template": {"metadata": {"labels": labels}, "spec": pod}}
        return a_core(kind, name, self.team.name, spec=spec) | {"apiVersion": "apps/v1"}

    async def kubectl(self, *arguments: str) -> None:
        await asyncio.to_thread(self.cluster.kubectl, *arguments, "-n", self.team.name)

    async def deploy(self, kind: str, name: str, **spec: object) -> None:
        path = f"/apis/apps/v1/namespaces/{self.team.name}/{kind.lower()}s"
        await self.team.post(path, self.workload(kind, name, **spec))

    async def fits(self, name: str, replicas: int) -> bool:
        """Runs `kubectl quota why` for a Deployment's manifest."""
        return await self.why(self.workload("Deployment", name, replicas=replicas)) == 0

    async def why(self, obj: Object) -> int:
        """Returns the exit code of `kubectl quota why` for a manifest."""
        manifest = self.directory / "manifest.json"
        manifest.write_bytes(codec.encode(obj))
        arguments = ["why", "-f", str(manifest), "-n", self.team.name, f"--kubeconfig={self.cluster.admin}"]
        return await asyncio.to_thread(kubectl_quota, arguments)

    async def add_node(self, name: str) -> None:
        await self.team.post("/api/v1/nodes", {"metadata": {"name": name, "labels": {"team": self.team.name}}})

    async def limit(self, cpus: int) -> None:
        await self.team.patch(f"namespaces/{self.team.name}/quotas/quota", {"spec": {"metrics": {CPU: str(cpus)}}})

    async def until_running(self, sizes: Mapping[str, int]) -> list[Object]:
        """Waits until each app has this number of pods, and all pods are running. Returns the pods."""
        pods: list[Object] = []

        def found() -> Counter[str]:
            return Counter(at(pod, "metadata", "labels", "app") if _is_ready(pod) else "not ready" for pod in pods)

        async def is_met() -> bool:
            pods[:] = await self.team.items(pods_in(self.team.name))
            return found() == sizes

        with suppress(TimeoutError):
            await until(is_met, seconds=120)
        assert found() == sizes
        return pods

    async def until_refused(self, owner: str, fact: str) -> None:
        async def has_event() -> bool:
            events = await self.team.events("FailedCreate")
            return any(
                event["involvedObject"]["name"].startswith(owner) and fact in event["message"] for event in events
            )

        await until(has_event)

    async def run_pods(self) -> None:
        """Takes each pod one step further, as the scheduler and the kubelets would."""
        api = self.team.api
        for pod in await self.team.items(pods_in(self.team.name)):
            metadata = pod["metadata"]
            path = f"{pods_in(self.team.name)}/{metadata['name']}"
            if "deletionTimestamp" in metadata:
                await api.request("DELETE", path, {"gracePeriodSeconds": 0, "preconditions": {"uid": metadata["uid"]}})
            elif "nodeName" not in pod["spec"]:
                binding = {"metadata": {"name": metadata["name"]}, "target": {"name": await self._node_for(pod)}}
                await api.request("POST", f"{path}/binding", binding)
            elif not _is_ready(pod):
                ready = {"type": "Ready", "status": "True"}
                status = {"phase": "Running", "startTime": format_rfc3339(datetime.now(UTC)), "conditions": [ready]}
                await api.request("PATCH", f"{path}/status", {"status": status}, headers=MERGE)

    async def _node_for(self, pod: Object) -> str:
        required = at(pod, "spec", "affinity", "nodeAffinity", "requiredDuringSchedulingIgnoredDuringExecution")
        if terms := list_at(required, "nodeSelectorTerms"):  # A DaemonSet's pod names its node.
            return str(terms[0]["matchFields"][0]["values"][0])
        query = f"labelSelector=team={self.team.name}&fieldSelector=spec.unschedulable=false"
        return str((await self.team.items(f"/api/v1/nodes?{query}"))[0]["metadata"]["name"])


def _is_ready(pod: Object) -> bool:
    return at(find_condition(pod["status"], "Ready"), "status") == "True" and "deletionTimestamp" not in pod["metadata"]


@pytest.fixture
async def site(cluster: RealCluster, api: Api, metering: Metering, tmp_path: Path) -> AsyncIterator[Site]:
    site = Site(cluster, BatchTeam(api, f"services-{uuid4().hex[:8]}"), tmp_path)
    await site.team.create()
    async with asyncio.TaskGroup() as tasks:
        kubelets = tasks.create_task(until(site.run_pods, seconds=600))
        yield site
        kubelets.cancel()
    await site.kubectl("delete", "namespace", site.team.name, "--wait=false")
    await site.kubectl("delete", "nodes", "-l", f"team={site.team.name}")
    await api.request("DELETE", pods_in(site.team.name), {"gracePeriodSeconds": 0})


async def test_services_survive_an_upgrade_under_a_spent_budget(site, metering, environment, capsys) -> None:
    team = site.team
    first_revision = current_revision(environment.etcd_url)
    for node in ("old-1", "old-2"):
        await site.add_node(node)
    await site.deploy("Deployment", "web", replicas=2)
    await site.deploy("Deployment", "guarded", replicas=3)
    await site.deploy("StatefulSet", "db", replicas=1)
    await site.deploy("DaemonSet", "agent")
    await site.kubectl("create", "poddisruptionbudget", "guarded", "--selector=app=guarded", "--min-available=2")
    await site.until_running(FULL_SIZE)
    await team.spend_budget(CPU, period="Once")
    await site.limit(9)
    # The meters start after the services, as they do when their own node has been drained.
    await asyncio.to_thread(metering.start, replicas=2)
    await asyncio.to_thread(metering.enforce, a_meter(namespaceSelector={"matchLabels": {"team": team.name}}))
    await team.submit("batch", gpus=0, is_queued=False)
    await site.deploy("Deployment", "fresh", replicas=1)
    await site.until_refused("batch", "budget")
    await site.until_refused("fresh", "new work")
    assert [await site.fits("web", 3), await site.fits("web", 4), await site.fits("fresh", 1)] == [True, False, False]
    assert mentions(" ".join(capsys.readouterr().out.split()), "running service", "new work")

    defaults = {"limits": [{"type": "Container", "default": {"ephemeral-storage": "1Gi"}}]}
    await team.post(f"/api/v1/namespaces/{team.name}/limitranges", a_core("LimitRange", "late", spec=defaults))
    # The DaemonSet's third pod fills the limit, so each drained pod has to wait for its predecessor's quota.
    await site.add_node("new")
    upgraded = FULL_SIZE | {"agent": 3}
    await site.until_running(upgraded)
    for node in ("old-1", "old-2"):
        await site.kubectl("drain", node, "--ignore-daemonsets")
    pods = await site.until_running(upgraded)
    assert Counter(pod["spec"]["nodeName"] for pod in pods) == {"new": 7, "old-1": 1, "old-2": 1}
    assert sum("ephemeral-storage" in pod["spec"]["containers"][0]["resources"]["requests"] for pod in pods) >= 6

    await site.limit(11)
    await site.kubectl("set", "image", "deployment/web", "main=newer")
    await site.kubectl("rollout", "status", "deployment/web")
    await site.kubectl("scale", "deployment/web", "--replicas=5")
    await site.until_refused("web", f"used: {CPU}=11")
    await site.until_running(upgraded | {"web": 4})

    async def all_are_billed() -> bool:
        (applied,) = await team.api.items("AppliedQuota", team.name)
        return bool(applied["status"]["budget"]["metrics"][CPU]["running"] == "11")

    await until(all_are_billed)
    assert_exact(environment.etcd_url, "--from-revision", str(first_revision))


def _a_pod_of(site: Site, kind: str, owner: str, *, revision: str = "", restart_policy: str = "Always") -> Object:
    """Returns a pod as an operator would create it. The garbage collector ignores owners whose API is unknown."""
    pod = a_pod(f"pod-{uuid4().hex}", site.team.name, {"cpu": "1"})
    reference = {"apiVersion": "example.org/v1", "kind": kind, "name": owner, "uid": owner, "controller": True}
    pod["metadata"] |= {"ownerReferences": [reference], "labels": {"app": kind, "rollouts-pod-template-hash": revision}}
    pod["spec"] |= {"restartPolicy": restart_policy, "tolerations": [{"operator": "Exists"}]}
    return pod


def _a_rollout(site: Site, name: str, canary: Object, **container: object) -> Object:
    rollout = site.workload("Rollout", name, replicas=1, strategy={"canary": canary})
    rollout["spec"]["template"]["spec"]["containers"][0] |= container
    return rollout | {"apiVersion": "argoproj.io/v1alpha1"}


async def test_why_and_the_webhook_agree_about_rollouts_and_virtual_machines(site, metering, cluster) -> None:
    team = site.team
    definition = a_definition("rollouts", name="v1alpha1") | {"metadata": {"name": "rollouts.argoproj.io"}}
    definition["spec"]["group"] = "argoproj.io"
    await asyncio.to_thread(cluster.apply, definition)
    await site.add_node("only")
    pods = pods_in(team.name)
    await team.post(pods, _a_pod_of(site, "ReplicaSet", "shop-v1", revision="v1"))
    await team.post(pods, _a_pod_of(site, "VirtualMachineInstance", "desktop", restart_policy="Never"))
    await site.until_running({"ReplicaSet": 1, "VirtualMachineInstance": 1})
    await team.spend_budget(CPU, period="Once")
    await asyncio.to_thread(metering.start)
    await asyncio.to_thread(metering.enforce, a_meter(namespaceSelector={"matchLabels": {"team": team.name}}))
    await site.kubectl("wait", "--for=condition=Established", "crd/rollouts.argoproj.io")
    await team.post(f"/apis/argoproj.io/v1alpha1/namespaces/{team.name}/rollouts", _a_rollout(site, "shop", {}))

    async def answers(pod: Object) -> tuple[int, int]:
        return await site.why(pod), (await team.api.request("POST", pods, pod)).status

    assert await site.why(_a_rollout(site, "shop", {}, image="fixed")) == 0
    assert await site.why(_a_rollout(site, "shop", {"steps": [{"experiment": {}}]}, image="fixed")) == MAY_NOT_FIT
    with_gpu = {"limits": {"cpu": "1", "nvidia.com/gpu": "1"}}
    assert await site.why(_a_rollout(site, "shop", {}, resources=with_gpu)) == DOES_NOT_FIT
    assert await site.why(_a_rollout(site, "other", {})) == DOES_NOT_FIT
    assert await answers(_a_pod_of(site, "ReplicaSet", "shop-v2", revision="v2")) == (0, 201)
    assert await answers(_a_pod_of(site, "VirtualMachineInstance", "desktop", restart_policy="Never")) == (0, 201)
    new_machine = _a_pod_of(site, "VirtualMachineInstance", "other", restart_policy="Never")
    assert await answers(new_machine) == (DOES_NOT_FIT, 403)

    only_warning = yaml.safe_load(example("docs/tasks/budgets.md", "production"))
    only_warning["metadata"]["namespace"] = team.name
    only_warning["spec"]["namespaceSelector"]["matchLabels"]["team"] = team.name
    await team.api.have(only_warning)
    await team.patch(f"namespaces/{team.name}/quotas/quota", {"spec": {"budget": None}})
    await team.post(pods, new_machine)
