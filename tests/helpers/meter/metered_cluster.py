"""Combines a real or fake cluster, a quota server and `quotaapi meter` processes. It doesn't need kubectl.

A typical test looks like this:

    namespace = await metered.namespace({"pods": "5"})
    await metered.start_meter()
    await metered.enforce()
    await metered.create_pod("web", namespace)
    await metered.until_used(namespace, {"pods": "1"})
"""

import asyncio
from collections.abc import Mapping
from contextlib import suppress
from pathlib import Path
from uuid import uuid4

from apis.garden.v1beta1.metering.cluster_reports import reports_for
from apis.garden.v1beta1.metering.meter_status import ready_condition
from apis.garden.v1beta1.metering.meteredcluster import CHARGE_TO
from quotaapi.meter.api_resources import RELEASE_FINALIZER
from quotaapi.meter.installation.configuration import CONFIGURATIONS, NAME
from tests.helpers.clients.api import Answer, Api, Object
from tests.helpers.meter.process import MeterProcess, cluster_in
from tests.helpers.objects.builders import a_core, a_meter, a_metered_cluster, a_pod, a_quota
from tests.helpers.waiting import until


class MeteredCluster:
    """A cluster in which a test can start meters, create pods and check their quota usage.

    `kube` is a client for the cluster, and `api` is a client for the quota server. `arguments` are the flags
    that connect a meter to both. On exit, the context manager kills the meters and removes all webhooks,
    Meters, MeteredClusters and claims that the test created.
    """

    def __init__(self, kube: Api, api: Api, directory: Path, *arguments: str) -> None:
        self.kube = kube
        self.api = api
        self._directory = directory
        self._arguments = arguments
        self._labels = {"metered": uuid4().hex[:8]}
        self._meters: list[MeterProcess] = []
        self._namespaces: list[str] = []

    async def __aenter__(self) -> MeteredCluster:
        return self

    async def __aexit__(self, *_fault: object) -> None:
        for meter in self._meters:
            meter.kill9()
            print(meter.log())  # noqa: T201 -- pytest shows it if the test has failed
        await self.kube.request("DELETE", f"{CONFIGURATIONS}/{NAME}")
        await self.kube.request("DELETE", f"/api/v1/namespaces/kube-system/secrets/{NAME}")
        for obj in await self.api.items("Meter"):
            await self.api.delete_object(obj)
        for namespace in self._namespaces:
            await self.until_no_claims(namespace)
            await self.kube.request("DELETE", f"/api/v1/namespaces/{namespace}")
        for obj in await self.api.items("MeteredCluster"):
            await self.api.request("DELETE", f"meteredclusters/{obj['metadata']['name']}", params=RELEASE_FINALIZER)

    async def namespace(self, limits: Mapping[str, str]) -> str:
        """Creates a metered namespace with a quota named `quota` that has the given limits, and returns its name."""
        name = f"team-{uuid4().hex[:8]}"
        self._namespaces.append(name)
        namespace = a_core("Namespace", name)
        namespace["metadata"]["labels"] = self._labels
        assert (await self.kube.request("POST", "/api/v1/namespaces", namespace)).status == 201
        # Pods need this ServiceAccount. A real cluster would only create it a moment later.
        accounts = f"/api/v1/namespaces/{name}/serviceaccounts"
        await self.kube.request("POST", accounts, a_core("ServiceAccount", "default", name))
        # Select by name, because a stand-alone server doesn't know the namespace's other labels.
        by_name = {"kubernetes.io/metadata.name": name}
        await self.api.have(a_quota(namespace=name, scope="shared", metrics=limits, selects=by_name))
        return name

    async def start_meter(self, *arguments: str) -> MeterProcess:
        """Starts a meter, and returns it when it is ready. Its MeteredCluster is created if it is missing."""
        log = self._directory / f"meter-{len(self._meters)}.log"
        meter = MeterProcess(log, [*self._arguments, *arguments])
        self._meters.append(meter)
        await self.api.create(a_metered_cluster(cluster_in(meter.arguments)))
        await asyncio.to_thread(meter.start)
        return meter

    async def enforce(self, resource: str = "pods", **spec: object) -> None:
        """Creates a Meter, and waits until its webhook is active.

        The Meter only becomes Ready later, after the lifetime of a reservation has passed.
        """
        selector = {"matchLabels": self._labels}
        await self.api.have(a_meter(resource, namespaceSelector=selector, **spec))
        await self.until_reason("EarlierWrites", "Charged", resource=resource)

    async def entry(self, resource: str = "pods") -> Object:
        """Returns this cluster's entry for a Meter. The entry is empty until the meter first reports."""
        meter = await self.api.request("GET", f"meters/{resource}")
        reports = reports_for(meter.body, await self.api.items("MeteredCluster")) if meter.status == 200 else []
        return reports[0].entry if reports else {}

    async def until_reason(self, *reasons: str, resource: str = "pods") -> None:
        """Waits until the Ready condition in the cluster's entry has one of the given reasons."""

        async def has_reason() -> bool:
            return ready_condition(await self.entry(resource)).get("reason") in reasons

        with suppress(TimeoutError):
            return await until(has_reason)
        raise AssertionError(f"none of {reasons} is reported: {await self.entry(resource)}")

    async def used(self, namespace: str) -> dict[str, str]:
        return await self.api.used(namespace, "quota")

    async def until_used(self, namespace: str, used: Mapping[str, str]) -> None:
        async def is_used() -> bool:
            return await self.used(namespace) == used

        with suppress(TimeoutError):
            return await until(is_used)
        raise AssertionError(f"used is {await self.used(namespace)}, and not {used}")

    async def until_no_claims(self, namespace: str) -> None:
        async def are_gone() -> bool:
            return not await self.api.items("QuotaClaim", namespace)

        await until(are_gone)

    async def create_pod(self, name: str, namespace: str, cpu: str = "1", *, dry_run: bool = False) -> Answer:
        pod = a_pod(name, namespace, {"cpu": cpu})
        params = {"dryRun": "All"} if dry_run else {}
        path = f"/api/v1/namespaces/{namespace}/pods"
        return await self.kube.request("POST", path, pod, params=params)

    async def patch_pod(self, path: str, namespace: str, patch: Object) -> Answer:
        """Sends a merge patch. `path` is the pod's name, or NAME/SUBRESOURCE."""
        headers = {"Content-Type": "application/merge-patch+json"}
        where = f"/api/v1/namespaces/{namespace}/pods/{path}"
        return await self.kube.request("PATCH", where, patch, headers=headers)

    async def finish_pod(self, name: str, namespace: str, phase: str = "Succeeded") -> None:
        answer = await self.patch_pod(f"{name}/status", namespace, {"status": {"phase": phase}})
        assert answer.status == 200, answer

    async def delete_pod(self, name: str, namespace: str) -> None:
        answer = await self.kube.request("DELETE", f"/api/v1/namespaces/{namespace}/pods/{name}")
        assert answer.status == 200, answer

    async def charge_to(self, namespace: str, target: str) -> None:
        """Sets a namespace's label `charge-to`."""
        patch = {"metadata": {"labels": {CHARGE_TO: target}}}
        headers = {"Content-Type": "application/merge-patch+json"}
        answer = await self.kube.request("PATCH", f"/api/v1/namespaces/{namespace}", patch, headers=headers)
        assert answer.status == 200, answer
