"""Works out how much quota one Kubernetes object of a file needs, whether it is new or replaces a stored version."""

from typing import Final

from admission.quota.model.usage import difference
from apis.garden.v1beta1.metering.meter import PODS
from apis.garden.v1beta1.quotas.refusal_causes import OBJECTION
from apis.group import GROUP
from apis.kubernetes.pods import has_finished
from apis.kubernetes.workloads import has_job_finished
from apis.meta.types.quantity import NANOS
from apis.meta.unstructured import at, dict_at, group_of, list_at, own_namespace, text_at
from apis.meta.values import Object
from quotaapi.console.plugin.why import workloads
from quotaapi.console.plugin.why.kueue import why_deactivated
from quotaapi.console.plugin.why.lookup import Lookup, ResourceType
from quotaapi.console.plugin.why.manifest import is_contained, title_of
from quotaapi.console.plugin.why.needs import Doubt, Need
from quotaapi.console.plugin.why.pricing import WITH_AMOUNTS, Pricing, built_in_usage, is_custom
from quotaapi.console.plugin.why.slips import is_unknown_kind, slips_in
from quotaapi.console.plugin.why.workload_review import WorkloadReview

_PASSIVE: Final = frozenset(
    {
        GROUP,
        "cert-manager.io",
        "cilium.io",
        "external-secrets.io",
        "networking.istio.io",
        "route.openshift.io",
        "secrets-store.csi.x-k8s.io",
        "security.istio.io",
        "traefik.io",
        "LocalQueue",
        "PodMonitor",
        "PrometheusRule",
        "SealedSecret",
        "ServiceMonitor",
    }
)
"""API groups and kinds of custom resources that many charts contain, and that run no workloads."""

_KUBERNETES: Final = (
    "admissionregistration", "apiextensions", "apiregistration", "apiserver", "authorization", "certificates",
    "coordination", "discovery", "events", "networking", "node", "resource", "scheduling", "storage",
)  # fmt: skip
"""Kubernetes' own subdomains of `k8s.io`. Some operators use that domain too, such as `sparkoperator.k8s.io`."""


class ObjectReview:
    """Checks the objects of one file. `is_upgrade` says whether the file has been applied before."""

    def __init__(self, lookup: Lookup, *, is_upgrade: bool) -> None:
        self._lookup = lookup
        self._pricing = Pricing(lookup)
        self._is_upgrade = is_upgrade

    async def of_stored(self, stored: Object) -> list[Need]:
        """Returns what an object in the cluster still needs. Raises KubeError."""
        need = Need(title_of(stored), own_namespace(stored))
        if why := await why_deactivated(self._lookup.session, stored):
            need.causes.append({"reason": OBJECTION, "message": why})
        if has_unknown_controller(stored):
            need.doubts.append(_unknown_controller(need))
            need.notes.append("To see whether a limit or a budget refused its pods, run `kubectl quota refusals`.")
        return await self._with_pods(need, stored, stored)

    async def of_manifest(self, obj: Object) -> list[Need]:
        """Returns what an object in the file needs. Raises KubeError."""
        resource = await self._lookup.type_of(obj)
        need = Need(title_of(obj), own_namespace(obj))
        need.doubts += map(Doubt, await self._slips(resource, obj))
        stored = await self._lookup.stored_version(obj)
        if stored and workloads.hooks_of(obj):  # Helm deletes a hook, and creates it again.
            need.timing, need.condition = workloads.timing_of(obj, is_upgrade=self._is_upgrade)
            return await self._with_pods(need, obj, None)
        if stored:
            obj = await self._update(need, resource, obj, stored)
        else:
            obj = await self._create(need, resource, obj)
        if has_unknown_controller(obj):  # Even if it is unchanged, its controller may still be waiting for pods.
            need.doubts.append(_unknown_controller(need))
        if obj["kind"] == "HorizontalPodAutoscaler":
            return [need, *await self._of_target(obj)]
        # The object itself is created now, even if its pods are created later.
        pods = Need(need.title, need.namespace, *workloads.timing_of(obj, is_upgrade=self._is_upgrade))
        return [need, *await self._with_pods(pods, obj, stored)]

    async def _slips(self, resource: ResourceType, obj: Object) -> list[str]:
        """Returns the mistakes in an object that no dry run will report."""
        is_standalone = await self._lookup.is_standalone()
        group = group_of(obj)
        may_be_misspelled = is_unknown_kind(obj) if is_standalone else "." not in group
        if not resource.is_served and (may_be_misspelled or group == GROUP):
            return [f'there is no kind "{obj["kind"]}" in version "{resource.api_version}".']
        return list(slips_in(obj)) if is_standalone or await self._lookup.is_new(own_namespace(obj)) else []

    async def _create(self, need: Need, resource: ResourceType, obj: Object) -> Object:
        """Adds the charge of a new object, and returns the object as it would be stored."""
        # The file may have been exported from a cluster.
        metadata = {key: value for key, value in obj["metadata"].items() if key not in ("resourceVersion", "uid")}
        obj = {key: value for key, value in obj.items() if key != "status"} | {"metadata": metadata}
        if resource.name == PODS and workloads.pod_of(obj):
            return obj
        price = await self._pricing.price(resource, obj)
        if price.failure and price.failure.status in (403, 404, 409) and _is_only_counted(resource, obj):
            price.failure = None  # For example, the role `edit` can't create Roles.
        need.final.update(price.usage)
        await self._pricing.add_findings(need, price, obj["kind"], 1)
        return price.admitted or obj

    async def _update(self, need: Need, resource: ResourceType, obj: Object, stored: Object) -> Object:
        """Adds the change in an object's own charge, and returns the object as it would be stored."""
        if group_of(obj) == "apps" and obj["kind"] in workloads.ROLLING_KINDS:
            price = await self._pricing.price(resource, _replacement(obj, stored), "PUT")
        elif is_contained(obj, stored):
            return stored
        else:
            price = await self._pricing.price(resource, obj, "PATCH")
        if price.failure:
            if not _is_only_counted(resource, obj):
                need.doubts.append(Doubt(f"the cluster refused a dry run of the update: {price.failure.message}"))
            return stored
        if price.is_quoted:
            need.final.update(difference(price.usage, await self._pricing.current(resource, stored)))
            await self._pricing.add_findings(need, price, obj["kind"], 1)
        else:  # The meter isn't asked about an update that can't change the charge.
            after = built_in_usage(resource, price.admitted or obj)
            need.final.update(difference(after, built_in_usage(resource, stored)))
        return price.admitted or obj

    async def _of_target(self, autoscaler: Object) -> list[Need]:
        """Checks the workload that an autoscaler scales, unless the file contains that workload too."""
        reference = dict_at(autoscaler, "spec", "scaleTargetRef")
        namespace = own_namespace(autoscaler)
        if self._lookup.manifest.find(reference["kind"], reference["name"], namespace):
            return []
        target = {**reference, "metadata": {"name": reference["name"], "namespace": namespace}}
        stored = await self._lookup.stored_version(target)
        return await self._with_pods(Need(title_of(stored), namespace), stored, stored) if stored else []

    async def _with_pods(self, need: Need, workload: Object, stored: Object | None) -> list[Need]:
        pod = workloads.pod_of(workload)
        if pod is None or (stored and has_unknown_controller(workload) and not at(stored, "spec", "selector")):
            return [need]  # Without a selector, its existing pods probably belong to another controller.
        is_finished = has_job_finished(workload) if workload["kind"] == "Job" else has_finished(workload)
        if is_finished:
            need.notes.append(f"The {workload['kind']} has finished, so it needs no more quota.")
            return [need]
        if workload["kind"] == "CronJob":
            need.final.update({"count/jobs.batch": NANOS})
        if workload["kind"] == "Deployment" and at(workload, "spec", "template") != at(stored, "spec", "template"):
            need.final.update({"count/replicasets.apps": NANOS})
        need.enforced.update(need.final)
        return [need, *await WorkloadReview(self._lookup, self._pricing, need, workload, stored).check(pod)]


def _replacement(obj: Object, stored: Object) -> Object:
    """Returns a workload as `kubectl apply` or Helm would leave it.

    A server-side apply under our field manager would keep containers and limits that the file has dropped. So the
    spec is replaced, except for the fields that others usually set: an autoscaler's replicas, and annotations
    such as that of `kubectl rollout restart`.
    """
    spec = dict(obj["spec"])
    if spec.get("replicas") is None and "replicas" in stored["spec"]:
        spec["replicas"] = stored["spec"]["replicas"]
    path = ("spec", "template", "metadata")
    annotations = {**_annotations_of_others(stored), **dict_at(obj, *path, "annotations")}
    spec["template"] = {**spec["template"], "metadata": {**dict_at(obj, *path), "annotations": annotations}}
    return obj | {"metadata": obj["metadata"] | {"resourceVersion": None}, "spec": spec}


def _annotations_of_others(stored: Object) -> Object:
    """Returns the annotations of a workload's pod template that don't come from an earlier version of the file."""
    annotations = dict(dict_at(stored, "spec", "template", "metadata", "annotations"))
    for manager in list_at(stored, "metadata", "managedFields"):
        fields = dict_at(manager, "fieldsV1", "f:spec")
        if "f:selector" in fields:  # Only a program that writes the whole workload sets its selector.
            for key in dict_at(fields, "f:template", "f:metadata", "f:annotations"):
                annotations.pop(key.removeprefix("f:"), None)
    return annotations


def _is_only_counted(resource: ResourceType, obj: Object) -> bool:
    return resource.name not in WITH_AMOUNTS and not workloads.pod_of(obj) and not has_unknown_controller(obj)


def has_unknown_controller(obj: Object) -> bool:
    """Reports whether an object is a custom resource for which an operator might create pods or volumes."""
    group = group_of(obj)
    if "." not in group or any(f".{group}".endswith(f".{name}.k8s.io") for name in _KUBERNETES):
        return text_at(obj, "kind") == "Gateway"  # Its controller isn't part of Kubernetes, and may run a proxy.
    return _PASSIVE.isdisjoint((group, obj["kind"])) and not workloads.is_plain_rollout(obj)


def _unknown_controller(need: Need) -> Doubt:
    """Returns the doubt about a custom resource. It spares the metrics that are meant for the resource itself."""
    own = {metric for metric in need.final if is_custom(metric) or metric.startswith("count/")}
    return Doubt("only its controller knows which pods and volumes it will create.", lambda metric: metric not in own)
