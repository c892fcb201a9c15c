"""The two namespaces. Each stands in for the kubelets of its pods, and knows when it has settled.

A ResourceQuota isn't exact from moment to moment, so `ResourceQuotaSide` corrects its races. `QuotaSide` gets no
such help.
"""

import time
from abc import ABC, abstractmethod
from contextlib import suppress
from datetime import UTC, datetime
from itertools import count

from apis.meta.types.times import format_rfc3339
from apis.meta.unstructured import dict_at
from tests.helpers.clients.api import Answer, Api, Object
from tests.helpers.objects.builders import a_core, a_quota
from tests.helpers.twin.objects import HARD, LIMIT_RANGE, LIMITS, VOLUMES, with_cost_center
from tests.helpers.twin.snapshot import Snapshot, amount_of, container_of, name_of
from tests.helpers.waiting import until

METERED = {"quota.garden.sapcloud.io/metered": "true"}

_GROUPS = {"deployments": "apis/apps", "replicasets": "apis/apps", "jobs": "apis/batch"}
_SETTLE_SECONDS = 120
_WAKE_SECONDS = 1.5
"""The interval at which controllers are woken. Their backoff would only make the test slower."""


class Side(ABC):
    """One namespace. `state` is its latest snapshot. Paths are relative to the namespace, as in `pods/web/status`."""

    def __init__(self, api: Api, namespace: str) -> None:
        self.api = api
        self.namespace = namespace
        self.state = Snapshot([], [], [], [], [])
        self._serial = count(1)

    async def request(self, method: str, path: str, body: object = None) -> Answer:
        group = _GROUPS.get(path.partition("/")[0], "api")
        headers = {"Content-Type": "application/strategic-merge-patch+json"} if method == "PATCH" else {}
        return await self.api.request(method, f"/{group}/v1/namespaces/{self.namespace}/{path}", body, headers=headers)

    async def must(self, method: str, path: str, body: object = None) -> Object:
        """Sends a request that no quota may refuse, and returns the response's body."""
        answer = await self.request(method, path, body)
        assert answer.status < 300, (self.namespace, method, path, answer)
        return answer.body

    async def settle(self) -> None:
        """Waits until all pods run, the controllers are at rest, and the quota shows the usage of what exists."""
        woken_at = time.monotonic()

        async def has_settled() -> bool:
            nonlocal woken_at
            plurals = ("deployments", "replicasets", "jobs", VOLUMES, "pods")
            self.state = Snapshot(*[(await self.must("GET", plural))["items"] for plural in plurals])
            if any(self.state.remaining(metric) < 0 for metric in LIMITS):
                await self._handle_excess()
                return False
            if await self._report_pods():
                return False
            if self.state.busy_workloads and time.monotonic() > woken_at + _WAKE_SECONDS:
                await self._wake()
                woken_at = time.monotonic()
            return self.state.is_at_rest

        async def is_counted() -> bool:
            return await self._used() == self.state.usage

        with suppress(TimeoutError):
            await until(has_settled, seconds=_SETTLE_SECONDS)
            return await until(is_counted, seconds=_SETTLE_SECONDS)
        events = (await self.must("GET", "events?fieldSelector=reason=FailedCreate"))["items"]
        raise AssertionError(
            f"{self.namespace} doesn't settle. It uses {self.state.usage}, and its quota shows {await self._used()}. "
            f"Busy workloads: {self.state.busy_workloads}. Events: {[event['message'] for event in events]}"
        )

    async def _create_namespace(self, labels: dict[str, str]) -> None:
        namespace = {"metadata": {"name": self.namespace, "labels": labels}}
        assert (await self.api.request("POST", "/api/v1/namespaces", namespace)).status == 201
        await self.must("POST", "limitranges", LIMIT_RANGE)
        # Pods need this ServiceAccount, which a controller may not have created yet.
        await self.request("POST", "serviceaccounts", a_core("ServiceAccount", "default"))

    async def _report_pods(self) -> bool:
        """Starts new pods and applies resizes, as a kubelet would. Returns whether there were any."""
        has_reported = False
        for pod in self.state.active_pods:
            resources = container_of(pod)["resources"]
            if [status["resources"] for status in pod["status"].get("containerStatuses", ())] != [resources]:
                status = {
                    "phase": "Running",
                    "startTime": pod["status"].get("startTime", format_rfc3339(datetime.now(UTC))),
                    "conditions": [{"type": "Ready", "status": "True"}],
                    "containerStatuses": [{"name": "main", "resources": resources}],
                }
                answer = await self.request("PATCH", f"pods/{name_of(pod)}/status", {"status": status})
                assert answer.status in (200, 404), answer
                has_reported = True
        return has_reported

    async def _wake(self) -> None:
        for path in self.state.busy_workloads:
            await self.request("PATCH", path, {"metadata": {"annotations": {"woken": str(next(self._serial))}}})

    @abstractmethod
    async def _used(self) -> dict[str, int]:
        """Returns the usage that the quota shows. It is empty if that isn't known at the moment."""

    @abstractmethod
    async def _handle_excess(self) -> None:
        """Reacts to a snapshot that exceeds a limit."""


class QuotaSide(Side):
    """The namespace that quotaapi limits."""

    async def create(self) -> None:
        await self._create_namespace(METERED)
        by_name = {"kubernetes.io/metadata.name": self.namespace}
        await self.api.have(a_quota(namespace=self.namespace, scope="shared", metrics=HARD, selects=by_name))

    async def _used(self) -> dict[str, int]:
        return _used_in((await self.api.get("Quota", self.namespace, "quota")).body)

    async def _handle_excess(self) -> None:
        raise AssertionError(f"quotaapi has admitted {self.state.usage} under the limits {LIMITS}")


class ResourceQuotaSide(Side):
    """The namespace that a ResourceQuota limits."""

    _PATH = "resourcequotas/quota"

    async def create(self) -> None:
        await self._create_namespace({})
        quota = a_core("ResourceQuota", "quota", spec={"hard": HARD})
        await self.must("POST", "resourcequotas", with_cost_center(quota))

    async def insist(self, method: str, path: str, body: object) -> Answer:
        """Repeats a request for a while if it is refused, because admission reads the usage from a cache."""
        answers: list[Answer] = []

        async def is_admitted() -> bool:
            answers.append(await self.request(method, path, body))
            if answers[-1].status == 403:
                await self._recount()
            return answers[-1].status != 403

        with suppress(TimeoutError):
            await until(is_admitted)
        return answers[-1]

    async def _recount(self) -> Object:
        """Makes the controller count again, which can otherwise take five minutes. Returns the updated quota."""
        quota = await self.must("PATCH", self._PATH, {"spec": {"hard": {"secrets": str(next(self._serial))}}})

        async def has_counted() -> bool:
            quota.update(await self.must("GET", self._PATH))
            return dict_at(quota, "status", "hard") == dict_at(quota, "spec", "hard")

        await until(has_counted)
        return quota

    async def _wake(self) -> None:
        await self._recount()
        await super()._wake()

    async def _used(self) -> dict[str, int]:
        return _used_in(await self._recount())

    async def _handle_excess(self) -> None:
        # The controller can overwrite the usage with a count that lacks a pod that has just been admitted.
        new_pods = [pod for pod in self.state.active_pods if pod["status"]["phase"] == "Pending"]
        if not any("deletionTimestamp" in pod["metadata"] for pod in new_pods):
            await self.request("DELETE", f"pods/{name_of(new_pods[0])}")


def _used_in(quota: Object) -> dict[str, int]:
    used = dict_at(quota, "status", "used")
    return {metric: amount_of(metric, used[metric]) for metric in LIMITS if metric in used}
