"""A stand-in for Kueue, which queues Jobs in a real cluster.

Each namespace has four of eight GPUs. It can borrow the others, and preempts borrowers to get its own back.
`tests/conformance/test_kueue.py` compares `transitions` with recordings of a real Kueue.
"""

from collections.abc import Iterator, Mapping, Sequence

from apis.kubernetes.kueue import API_VERSION, workloads_path
from apis.meta.unstructured import at, list_at
from apis.meta.values import Object
from tests.helpers.clients.api import Api

QUEUE_LABEL = "kueue.x-k8s.io/queue-name"
MERGE = {"Content-Type": "application/merge-patch+json"}
OWN_GPUS = 4
ALL_GPUS = 8

Conditions = Mapping[str, str]
"""A Workload's conditions, such as `{"Evicted": "True/Deactivated"}`."""


def conditions_of(workload: Object) -> dict[str, str]:
    return {
        condition["type"]: f"{condition['status']}/{condition.get('reason')}"
        for condition in list_at(workload, "status", "conditions")
    }


def holds(obj: Object, condition: str) -> bool:
    return conditions_of(obj).get(condition, "").startswith("True")


def transitions(workload: Object, job: Object) -> Iterator[Conditions]:
    """Yields each change that Kueue could make to a Workload's conditions now, if it had enough GPUs."""
    if not holds(workload, "Finished"):
        yield from _progress(workload, job)
        yield from _scheduling(workload, job)


def _progress(workload: Object, job: Object) -> Iterator[Conditions]:
    conditions = conditions_of(workload)
    pods = workload["spec"]["podSets"][0]["count"]
    if job["status"].get("succeeded", 0) >= job["spec"].get("completions", 1):
        yield {"Finished": "True/Succeeded"}
    if holds(job, "Failed"):
        yield {"Finished": "True/Failed"}
    if "PodsReady" not in conditions or (job["spec"]["suspend"] and holds(workload, "PodsReady")):
        yield {"PodsReady": "False/WaitForStart"}
    elif job["status"].get("active") == pods and not holds(workload, "PodsReady"):
        yield {"PodsReady": "True/Started"}


def _scheduling(workload: Object, job: Object) -> Iterator[Conditions]:
    conditions = conditions_of(workload)
    is_active = workload["spec"]["active"]
    if not is_active and not holds(workload, "Evicted"):
        yield {"Evicted": "True/Deactivated"}
    elif holds(workload, "QuotaReserved"):
        if holds(workload, "Evicted") and job["spec"]["suspend"] and not job["status"].get("active"):
            is_preempted = conditions["Evicted"] == "True/Preempted"
            yield {
                "QuotaReserved": "False/Pending",
                "Admitted": "False/NoReservation",
                "Requeued": "True/Preempted" if is_preempted else "False/Deactivated",
            }
    elif is_active and conditions.get("Requeued") == "False/Deactivated":
        yield {"Requeued": "True/Reactivated"}
    elif is_active:
        evicted = {"Evicted": "False/QuotaReserved"} if "Evicted" in conditions else {}
        yield {"QuotaReserved": "True/QuotaReserved", "Admitted": "True/Admitted", **evicted}


def suspends_job(workload: Object) -> bool:
    return holds(workload, "Evicted") or not holds(workload, "Admitted")


def workload_for(job: Object) -> Object:
    metadata = job["metadata"]
    owner = {"apiVersion": "batch/v1", "kind": "Job", "name": metadata["name"], "uid": metadata["uid"]}
    pod_set = {"name": "main", "count": job["spec"]["parallelism"], "template": job["spec"]["template"]}
    return {
        "apiVersion": API_VERSION,
        "kind": "Workload",
        "metadata": {
            "name": f"job-{metadata['name']}",
            "namespace": metadata["namespace"],
            "ownerReferences": [owner | {"controller": True}],
        },
        "spec": {"active": True, "podSets": [pod_set]},
    }


class FakeKueue:
    """Manages the Jobs in some namespaces. Call `reconcile` repeatedly."""

    def __init__(self, api: Api, namespaces: Sequence[str]) -> None:
        self._api = api
        self._namespaces = namespaces

    async def reconcile(self) -> None:
        listed = await self._list(workloads_path())
        workloads = {obj["metadata"]["ownerReferences"][0]["uid"]: obj for obj in listed}
        for job in await self._list(f"/apis/batch/v1/jobs?labelSelector={QUEUE_LABEL}"):
            metadata = job["metadata"]
            workload = workloads.get(metadata["uid"])
            if workload is None:
                path = workloads_path(metadata["namespace"])
                answer = await self._api.request("POST", path, workload_for(job))
                assert answer.status == 201, answer
            elif job["spec"]["suspend"] != suspends_job(workload):
                path = f"/apis/batch/v1/namespaces/{metadata['namespace']}/jobs/{metadata['name']}"
                patch = {"spec": {"suspend": suspends_job(workload)}}
                await self._api.request("PATCH", path, patch, headers=MERGE)
            elif change := next(transitions(workload, job), None):
                is_admission = change.get("Admitted") == "True/Admitted"
                if not is_admission or await self._make_room(workload, listed):
                    await self._write(workload, change)

    async def _make_room(self, workload: Object, every: Sequence[Object]) -> bool:
        """Reports whether a Workload fits. If it doesn't, but is within its own share, preempts a borrower."""
        admitted = [obj for obj in every if holds(obj, "QuotaReserved") and not holds(obj, "Finished")]
        if _gpus(workload, *admitted) <= ALL_GPUS:
            return True
        namespace = workload["metadata"]["namespace"]
        own = [obj for obj in admitted if obj["metadata"]["namespace"] == namespace]
        if _gpus(workload, *own) <= OWN_GPUS:
            victim = next(obj for obj in admitted if obj not in own)
            await self._write(victim, {"Evicted": "True/Preempted"})
        return False

    async def _write(self, workload: Object, change: Conditions) -> None:
        conditions = []
        for name, value in {**conditions_of(workload), **change}.items():
            status, reason = value.split("/")
            conditions.append({"type": name, "status": status, "reason": reason})
        workload["status"] = {"conditions": conditions}
        metadata = workload["metadata"]
        path = f"{workloads_path(metadata['namespace'])}/{metadata['name']}/status"
        answer = await self._api.request("PUT", path, workload)
        assert answer.status in (200, 404, 409), answer

    async def _list(self, path: str) -> list[Object]:
        items = (await self._api.request("GET", path)).body["items"]
        return [obj for obj in items if obj["metadata"]["namespace"] in self._namespaces]


def _gpus(*workloads: Object) -> int:
    return sum(
        pod_set["count"] * int(at(container, "resources", "limits", "nvidia.com/gpu") or 0)
        for workload in workloads
        for pod_set in workload["spec"]["podSets"]
        for container in pod_set["template"]["spec"]["containers"]
    )
