"""A team that runs Jobs under a budget. It also stands in for the kubelets of its pods."""

from collections.abc import Callable
from dataclasses import dataclass, field
from datetime import UTC, datetime

from apis.kubernetes.kueue import DEACTIVATED_LABEL, workloads_path
from apis.meta.types.quantity import NANOS, nanos_of
from apis.meta.types.times import format_rfc3339
from apis.meta.unstructured import at, dict_at
from apis.meta.values import Object
from tests.helpers.clients.api import Api
from tests.helpers.fakes.kueue import MERGE, QUEUE_LABEL, holds
from tests.helpers.kubernetes.metering import pods_in
from tests.helpers.objects.builders import a_claim, a_core, a_quota, a_request
from tests.helpers.waiting import until

GPU = "requests.nvidia.com/gpu"
METERED = {"batch": "true"}
_PLENTY = "1000000"


@dataclass
class BatchTeam:
    """One namespace with one quota. Its pods start at once, and run until their name or their Job's is in `done`."""

    api: Api
    name: str
    done: set[str] = field(default_factory=set)

    @property
    def jobs_path(self) -> str:
        return f"/apis/batch/v1/namespaces/{self.name}/jobs"

    async def create(self) -> None:
        namespace = a_core("Namespace", self.name)
        namespace["metadata"]["labels"] = {"team": self.name, **METERED}
        await self.post("/api/v1/namespaces", namespace)
        limits = {GPU: _PLENTY, "cost": _PLENTY}
        await self.api.have(a_quota(namespace=self.name, scope="shared", metrics=limits, selects={"team": self.name}))
        await until(lambda: self.items(f"/api/v1/namespaces/{self.name}/serviceaccounts"))

    async def spend_budget(self, metric: str = GPU, **budget: str) -> None:
        """Gives the team a budget of 1 that is already spent."""
        await self.set_budget(metrics={metric: _PLENTY}, **budget)
        await self.api.have(a_claim(metrics={metric: "20000"}, namespace=self.name, binding=None))

        async def has_spent() -> bool:
            (applied,) = await self.api.items("AppliedQuota", self.name)
            return nanos_of(applied["status"]["budget"]["metrics"][metric]["spent"]) > NANOS

        await until(has_spent)
        await self.api.delete("QuotaClaim", self.name, "claim")
        await self.set_budget(metrics={metric: "1"})

    async def set_budget(self, **budget: object) -> None:
        await self.patch(f"namespaces/{self.name}/quotas/quota", {"spec": {"budget": budget}})

    async def grant(self) -> None:
        request = a_request(namespace=self.name, budget={GPU: _PLENTY})
        request["spec"]["quotaRef"]["namespace"] = self.name
        await self.api.have(request)
        await self.patch(f"namespaces/{self.name}/quotarequests/request/approval", {"decision": "Grant"})

    async def submit(self, name: str, *, gpus: int, pods: int = 1, is_queued: bool = True, **spec: object) -> None:
        """Creates a Job that fails with its first failed pod. `gpus` is the number for each pod."""
        limits = {"nvidia.com/gpu": str(gpus)} if gpus else {"cpu": "1"}
        container = {"name": "main", "image": "none", "resources": {"limits": limits}}
        job = {
            "metadata": {"name": name, "labels": {QUEUE_LABEL: "queue"} if is_queued else {}},
            "spec": {
                "suspend": is_queued,
                "parallelism": pods,
                "completions": pods,
                "backoffLimit": 0,
                "template": {"spec": {"restartPolicy": "Never", "containers": [container]}},
                **spec,
            },
        }
        await self.post(self.jobs_path, job)

    async def until_workload(self, job: str, condition: Callable[[Object], object] = bool) -> Object:
        """Returns a Job's Workload, once it exists and satisfies a condition."""
        found: list[Object] = []

        async def is_met() -> object:
            workloads = await self.items(workloads_path(self.name))
            found[:] = (obj for obj in workloads if obj["metadata"]["ownerReferences"][0]["name"] == job)
            return found and condition(found[0])

        await until(is_met)
        return found[0]

    async def until_running(self, count: int) -> set[str]:
        """Waits until exactly this number of pods is running, and returns their names."""

        async def is_met() -> bool:
            return len(await self.running()) == count

        await until(is_met)
        return await self.running()

    async def running(self) -> set[str]:
        pods = await self.items(f"{pods_in(self.name)}?fieldSelector=status.phase=Running")
        return {pod["metadata"]["name"] for pod in pods}

    async def complete(self, *names: str) -> None:
        """Lets the pods of these Jobs succeed, and checks that the Jobs complete without any failed pod."""
        self.done.update(names)

        async def are_complete() -> bool:
            jobs = [job for job in await self.items(self.jobs_path) if job["metadata"]["name"] in names]
            assert not [job for job in jobs if job["status"].get("failed")]
            return all(holds(job, "Complete") for job in jobs)

        await until(are_complete, seconds=120)

    async def events(self, reason: str) -> list[Object]:
        return await self.items(f"/api/v1/namespaces/{self.name}/events?fieldSelector=reason={reason}")

    async def report_pods(self) -> None:
        """Updates the status of each pod once, as a kubelet would."""
        for pod in await self.items(pods_in(self.name)):
            metadata = pod["metadata"]
            if pod["status"]["phase"] in ("Succeeded", "Failed") or at(pod, "spec", "schedulingGates"):
                continue
            if "deletionTimestamp" in metadata:
                status: Object = {"phase": "Failed"}
            elif pod["status"]["phase"] == "Pending":
                ready = {"type": "Ready", "status": "True"}
                status = {"phase": "Running", "startTime": format_rfc3339(datetime.now(UTC)), "conditions": [ready]}
            elif self.done & {metadata["name"], at(metadata, "labels", "job-name")}:
                status = {"phase": "Succeeded"}
            else:
                continue
            path = f"{pods_in(self.name)}/{metadata['name']}/status"
            await self.api.request("PATCH", path, {"status": status}, headers=MERGE)

    async def items(self, path: str) -> list[Object]:
        return list((await self.api.request("GET", path)).body["items"])

    async def post(self, path: str, obj: Object) -> None:
        answer = await self.api.request("POST", path, obj)
        assert answer.status == 201, answer

    async def patch(self, path: str, patch: Object) -> None:
        answer = await self.api.request("PATCH", path, patch, headers=MERGE)
        assert answer.status == 200, answer


def is_waiting(workload: Object) -> bool:
    """Reports whether the meter has deactivated a Workload, and Kueue holds no capacity for it."""
    return is_labelled(workload) and not workload["spec"]["active"] and not holds(workload, "QuotaReserved")


def is_released(workload: Object) -> bool:
    return workload["spec"]["active"] and not is_labelled(workload)


def is_labelled(workload: Object) -> bool:
    return DEACTIVATED_LABEL in dict_at(workload, "metadata", "labels")
