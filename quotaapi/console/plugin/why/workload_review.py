"""Works out how much quota a workload's pods, volume claims and ResourceClaims need.

A dry run of a Deployment creates no pods. So this module builds one object from each template, prices it, and
multiplies. A *replica* is a pod with the claims that are created and deleted with it. A StatefulSet's volume claims
outlive their pods, so they are counted separately.
"""

from collections.abc import Iterator, Sequence
from contextlib import suppress
from typing import Final

from admission.meter_pricing.pod_resources import amounts
from admission.quota.model.usage import Usage
from apis.garden.v1beta1.common.metric_names import COST, DEVICE_CLASS_RESOURCE, DEVICES_OF_CLASS, is_extended_resource
from apis.garden.v1beta1.metering.meter import RESOURCE_CLAIMS, count_metric
from apis.garden.v1beta1.quotas.refusal_causes import omission_messages, shortages_of
from apis.kubernetes.nodes import PLACEMENT_FIELDS, may_run_on, with_daemon_tolerations
from apis.kubernetes.pods import containers_of, is_gated, node_of
from apis.kubernetes.workloads import REPLICA_SET_OWNERS
from apis.meta.unstructured import at, dict_at, list_at, text_at
from apis.meta.values import Object
from quotaapi.console.client.calls import if_readable
from quotaapi.console.plugin.output.words import counted
from quotaapi.console.plugin.why import workloads
from quotaapi.console.plugin.why.backoff import read_backoffs, wake_command
from quotaapi.console.plugin.why.existing import ClaimKey, active_pods, claims_of, kept_pods
from quotaapi.console.plugin.why.lookup import POD_TYPE, VOLUME_CLAIM_TYPE, Lookup, ResourceType
from quotaapi.console.plugin.why.manifest import name_of, title_of
from quotaapi.console.plugin.why.needs import Doubt, Need, Timing, rollout_surge, summed, times
from quotaapi.console.plugin.why.pricing import Price, Pricing, is_custom
from quotaapi.console.plugin.why.workloads import instance_of, number_at

_AUTOSCALERS: Final = ResourceType("autoscaling/v2", "horizontalpodautoscalers")
_VOLUME_CLAIM: Final = "PersistentVolumeClaim"
_REFERENCES: Final = {
    "serviceAccountName": "ServiceAccount",
    "serviceAccount": "ServiceAccount",
    "priorityClassName": "PriorityClass",
    "runtimeClassName": "RuntimeClass",
}
"""The fields of a pod that name an object without which the pod is refused, and the kinds of those objects."""


class WorkloadReview:
    """Adds to a `need` what a controller creates and deletes if `workload` replaces `stored`, which may be None."""

    def __init__(self, lookup: Lookup, pricing: Pricing, need: Need, workload: Object, stored: Object | None) -> None:
        self._lookup = lookup
        self._pricing = pricing
        self._need = need
        self._workload = workload
        self._stored = stored

    async def check(self, pod: Object) -> list[Need]:
        """Checks all replicas, given one of their pods. Raises KubeError.

        If an autoscaler can add more replicas, the result has another Need for those.
        """
        need = self._need
        pods = await self._existing_pods()
        if pods is None:
            need.doubts.append(Doubt("you aren't allowed to list its pods."))
            return []
        price = await self._pod_price(pod)
        if self._stored and self._workload["kind"] == "Pod":
            price.forget_omitted()
        claims = await self._claim_prices(price.admitted or pod)
        replica = summed(part.usage for part in (price, *claims.values()))
        replicas, autoscaler = await self._replicas(pod, replica)
        kept = kept_pods(self._workload, self._stored or {}, pods, replicas)

        await self._add(price, "Pod", replicas - len(kept))
        if len(kept) >= replicas and (omissions := omission_messages(shortages_of(price.causes))):
            need.warnings.append(f"{need.title}: its next pod will be refused: {'; '.join(omissions)}")
        await self._add_claims(claims, kept, replicas)
        if len(kept) < replicas or not all(map(node_of, kept)):
            need.doubts += _doubts_about_devices(price.admitted or pod)
        volumes = await self._add_stateful_volumes(replicas)
        kept_names = set(map(name_of, kept))
        old = [await self._current(other) for other in pods if name_of(other) not in kept_names]
        need.final.subtract(summed(old))
        if self._workload["kind"] != "CronJob" and at(self._workload, "spec", "strategy", "type") != "Recreate":
            surge = workloads.max_surge(self._workload, replicas)
            need.surge.update(rollout_surge(replica, replicas - len(kept), old, surge))
            if self._workload["kind"] in REPLICA_SET_OWNERS and replicas > len(kept):
                need.terminating.update(summed(old))
        self._describe(replicas, len(pods))
        if price.admitted and len(kept) < replicas:
            await self._add_wake_command()
        if autoscaler is None:
            return []
        most = number_at(autoscaler, "spec", "maxReplicas")
        scaling = Need(title_of(autoscaler), need.namespace, Timing.MAYBE, f"{need.title} scales to {most} replicas")
        scaling.final.update(times(summed((replica, volumes)), max(0, most - replicas)))
        scaling.enforced.update(scaling.final if price.is_enforced else ())
        return [scaling]

    async def _add(self, price: Price, kind: str, count: int) -> None:
        if count > 0:
            self._need.final.update(times(price.usage, count))
            self._need.created.update(metric for metric, nanos in price.usage.items() if nanos)
            await self._pricing.add_findings(self._need, price, kind, count)

    async def _add_wake_command(self) -> None:
        # Applying a changed spec wakes the controller anyway.
        if at(self._stored, "spec") != self._workload["spec"]:
            return
        need = self._need
        backoffs = await if_readable(read_backoffs(self._lookup.session.client, need.namespace)) or ()
        if own := [backoff for backoff in backoffs if need.title in (backoff.title, title_of(backoff.controller))]:
            need.commands.append(wake_command(need.namespace, own))

    async def _add_claims(self, claims: dict[ClaimKey, Price], kept: Sequence[Object], replicas: int) -> None:
        """Adds the claims of the new pods, and those that existing pods are still waiting for."""
        existing = [await claims_of(self._lookup, pod) for pod in kept]
        # A Job's finished pods no longer count, but they keep their ephemeral volumes.
        finished = max(0, workloads.remaining_completions(self._workload) - replicas)
        for (kind, name), price in claims.items():
            missing = replicas - sum((kind, name) in found for found in existing)
            await self._add(price, kind, missing + finished if kind == _VOLUME_CLAIM else missing)

    async def _add_stateful_volumes(self, replicas: int) -> Usage:
        """Adds the volume claims that a StatefulSet lacks, and returns the usage of one replica's claims."""
        workload = self._workload
        namespace = self._need.namespace
        usages = []
        for template in list_at(workload, "spec", "volumeClaimTemplates"):
            stored = await self._related(VOLUME_CLAIM_TYPE)
            existing = sum(
                workloads.ordinal_of(claim) in workloads.ordinals(workload, replicas)
                for claim in self._lookup.manifest.over(stored, _VOLUME_CLAIM, namespace)
                if name_of(claim).rpartition("-")[0] == f"{name_of(template)}-{name_of(workload)}"
            )
            price = await self._pricing.price(VOLUME_CLAIM_TYPE, instance_of("v1", _VOLUME_CLAIM, workload, template))
            await self._add(price, _VOLUME_CLAIM, replicas - existing)
            usages.append(price.usage)
        return summed(usages)

    async def _replicas(self, pod: Object, replica: Usage) -> tuple[int, Object | None]:
        """Returns the number of pods that the workload needs, and its HorizontalPodAutoscaler if it has one."""
        workload = self._workload
        if workload["kind"] == "DaemonSet":
            return await self._node_count(pod, replica), None
        replicas = workloads.pod_count(workload)
        namespace = self._need.namespace
        stored = await self._related(_AUTOSCALERS) if "replicas" in workload["spec"] else []
        for autoscaler in self._lookup.manifest.over(stored, "HorizontalPodAutoscaler", namespace):
            target = dict_at(autoscaler, "spec", "scaleTargetRef")
            # An autoscaler leaves a workload without replicas alone.
            if replicas and (target.get("kind"), target.get("name")) == (workload["kind"], name_of(workload)):
                return max(replicas, number_at(autoscaler, "spec", "minReplicas")), autoscaler
        return replicas, None

    async def _node_count(self, pod: Object, replica: Usage) -> int:
        before = at(self._stored, "spec", "template", "spec")
        desired = number_at(self._stored, "status", "desiredNumberScheduled", default=1)
        # A file may spell out empty values, which the stored object omits.
        if before and all(
            (before.get(field) or None) == (pod["spec"].get(field) or None) for field in PLACEMENT_FIELDS
        ):
            return desired
        why = "you can't list the nodes"
        if (nodes := await self._lookup.items("/api/v1/nodes")) is not None:
            why = "its node affinity couldn't be evaluated"
            with suppress(ValueError):
                spec = with_daemon_tolerations(pod["spec"])
                return sum(may_run_on(spec, node) for node in nodes)
        text = f"it needs a pod on each node, but {why}. Counted {counted(desired, 'pod')}."
        self._need.doubts.append(Doubt(text, lambda metric: metric in replica))
        return desired

    async def _related(self, resource: ResourceType) -> list[Object]:
        listed = await self._lookup.items(resource.path(self._need.namespace))
        if listed is None and self._stored:
            self._need.doubts.append(Doubt(f"you aren't allowed to list its {resource.plural}."))
        return listed or []

    async def _existing_pods(self) -> list[Object] | None:
        if self._stored is None:
            return []
        pods = await self._lookup.items(POD_TYPE.path(self._need.namespace))
        return None if pods is None else active_pods(self._stored, pods)

    async def _current(self, pod: Object) -> Usage:
        """Returns what an existing replica is charged."""
        parts = [(POD_TYPE, pod), *(await claims_of(self._lookup, pod)).values()]
        return summed([await self._pricing.current(resource, obj) for resource, obj in parts if obj])

    async def _pod_price(self, pod: Object) -> Price:
        manifest = self._lookup.manifest
        pod = manifest.with_default_resources(pod)
        price = await self._pricing.price(POD_TYPE, pod)
        for quota, metric in manifest.missing_resources(price.admitted or pod):
            self._need.doubts.append(Doubt(f"{quota} refuses containers without {metric}."))
        in_file = {
            field: obj
            for field, kind in _REFERENCES.items()
            if (obj := manifest.find(kind, text_at(pod, "spec", field)))
        }
        if not (price.failure and in_file):
            return price
        spec = {field: value for field, value in pod["spec"].items() if field not in in_file}
        price = await self._pricing.price(POD_TYPE, pod | {"spec": spec})
        for obj in in_file.values():
            text = f"its pods were checked without {title_of(obj)}, which doesn't exist yet."
            if obj.keys() & {"overhead", "scheduling"}:
                price.doubts.append(Doubt(text))
            elif obj["kind"] != "ServiceAccount":
                price.doubts.append(Doubt(text, is_custom))
        return price

    async def _claim_prices(self, pod: Object) -> dict[ClaimKey, Price]:
        """Prices the ephemeral volume claims and the ResourceClaims that Kubernetes creates for each pod."""
        lookup = self._lookup
        namespace = self._need.namespace
        claims = [
            (name, instance_of("v1", _VOLUME_CLAIM, self._workload, template))
            for name, template in workloads.ephemeral_volumes(pod)
        ]
        for entry in list_at(pod, "spec", "resourceClaims"):
            if name := text_at(entry, "resourceClaimTemplateName"):
                path = (await lookup.dra_type("resourceclaimtemplates")).path(namespace, name)
                if found := lookup.manifest.find("ResourceClaimTemplate", name, namespace) or await lookup.get(path):
                    claim = instance_of(found["apiVersion"], "ResourceClaim", self._workload, found.get("spec"))
                    claims.append((entry["name"], claim))
                else:
                    self._need.doubts.append(Doubt(f"ResourceClaimTemplate/{name} is missing, or you can't read it."))
        return {
            (claim["kind"], name): await self._pricing.price(
                await lookup.type_of(claim), workloads.for_service_of(pod, claim)
            )
            for name, claim in claims
        }

    def _describe(self, replicas: int, admitted: int) -> None:
        kind = self._workload["kind"]
        notes = self._need.notes
        if kind != "Pod":
            so_far = f" So far, {admitted or 'none'} {'have' if admitted > 1 else 'has'} been admitted."
            notes.append(f"Checked the {kind} and {counted(replicas, 'pod')}.{so_far if self._stored else ''}")
        if is_gated(self._workload):
            notes.append("Checked the pod as it will be once its scheduling gates are removed.")
        if at(self._workload, "spec", "suspend") or at(self._workload, "spec", "paused"):
            notes.append("It was checked as if it had been resumed.")


def _doubts_about_devices(pod: Object) -> Iterator[Doubt]:
    """Yields a doubt for each resource for which the scheduler may create a ResourceClaim. No dry run shows that."""
    names = {
        name
        for container in containers_of(pod["spec"])
        for side in ("requests", "limits")
        for name, nanos in amounts(dict_at(container, "resources", side)).items()
        if nanos
    }
    for name in sorted(names):
        if name.startswith(DEVICE_CLASS_RESOURCE):
            yield Doubt(f"{name} is only checked when the pod is scheduled.", _may_count_devices)
        elif is_extended_resource(f"requests.{name}"):
            text = f"if a DeviceClass serves {name}, its limit is only checked when the pod is scheduled."
            yield Doubt(text, _counts_resource_claims)


def _counts_resource_claims(metric: str) -> bool:
    return metric.endswith(DEVICES_OF_CLASS) or metric == count_metric(RESOURCE_CLAIMS)


def _may_count_devices(metric: str) -> bool:
    is_of_class = DEVICE_CLASS_RESOURCE in metric or _counts_resource_claims(metric)
    return is_of_class or metric == COST or is_extended_resource(metric) or is_custom(metric)
