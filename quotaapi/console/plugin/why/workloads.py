"""Predicts what the controller of a workload, such as a Deployment, will create. Nothing here does I/O.

It follows the controllers of Kubernetes 1.34 and of Argo Rollouts. A bare pod counts as a workload with one replica.
"""

from collections.abc import Iterator, Mapping
from typing import Any, Final

from apis.kubernetes.pods import is_gated, without_gates
from apis.kubernetes.workloads import REPLICA_SET_OWNERS, service_of
from apis.meta.unstructured import at, controller_of, dict_at, group_of, list_at, own_namespace, text_at
from apis.meta.values import Object
from quotaapi.console.plugin.why.manifest import name_of, title_of
from quotaapi.console.plugin.why.needs import Timing

ROLLING_KINDS: Final = ("Deployment", "StatefulSet", "DaemonSet", "Rollout")
"""The kinds that replace their pods when the pod template changes."""

_UNPREDICTABLE_IN_ROLLOUTS: Final = frozenset(
    ("analysis", "dynamicStableScale", "experiment", "postPromotionAnalysis", "prePromotionAnalysis", "setCanaryScale")
)
"""The fields of a Rollout's strategy that can start other pods, or change the number of its own."""


def pod_of(workload: Object) -> Object | None:
    """Returns one of a workload's pods, or None if the object isn't a workload.

    The pod has no scheduling gates, because it only counts against quotas once they are removed. It has an
    owner, so that the meter can recognize a running service.
    """
    template = workload if workload["kind"] == "Pod" else _spec_of(workload).get("template")
    if not list_at(template, "spec", "containers"):
        return None
    pod = instance_of("v1", "Pod", workload, template)
    if owner := controller_of(workload) if workload["kind"] == "Pod" else _reference_to(workload):
        pod = _owned_by(owner, pod)
    spec = without_gates(pod["spec"])
    spec.setdefault("restartPolicy", "Always")
    if names := [name_of(claim) for claim in list_at(workload, "spec", "volumeClaimTemplates")]:
        # A StatefulSet's controller adds these volumes, without which the pod is invalid.
        spec["volumes"] = [volume for volume in list_at(spec, "volumes") if at(volume, "name") not in names]
        spec["volumes"] += [{"name": name, "persistentVolumeClaim": {"claimName": name}} for name in names]
    return pod | {"spec": spec}


def for_service_of(pod: Object, claim: Object) -> Object:
    """Makes a pod's service the owner of its claim, since the meter can't look up a pod that doesn't exist."""
    service = service_of(pod)
    owner = controller_of(pod)
    return _owned_by(owner | {"kind": service.kind, "name": service.name}, claim) if service and owner else claim


def _reference_to(workload: Object) -> Object | None:
    if not name_of(workload):
        return None
    uid = text_at(workload, "metadata", "uid") or "dry-run"
    return {"apiVersion": workload["apiVersion"], "kind": workload["kind"], "name": name_of(workload), "uid": uid}


def _owned_by(owner: Object, obj: Object) -> Object:
    # Setting `blockOwnerDeletion` can require a permission that the user lacks.
    reference = owner | {"controller": True, "blockOwnerDeletion": False}
    return obj | {"metadata": obj["metadata"] | {"ownerReferences": [reference]}}


def instance_of(api_version: str, kind: str, owner: Object, template: object) -> Object:
    """Returns a new object with a template's labels, annotations and spec, and a generated name."""
    given = dict_at(template, "metadata")
    metadata = {key: given[key] for key in ("labels", "annotations") if key in given}
    metadata["namespace"] = own_namespace(owner)
    metadata["generateName"] = text_at(owner, "metadata", "generateName") or f"{name_of(owner)}-"
    return {"apiVersion": api_version, "kind": kind, "metadata": metadata, "spec": dict(dict_at(template, "spec"))}


def pod_count(workload: Object) -> int:
    """Returns how many pods a workload needs at a time. For a DaemonSet, use `may_run_on` instead."""
    spec = _spec_of(workload)
    at_once = number_at(spec, "replicas", default=number_at(spec, "parallelism", default=1))
    if spec.get("completions") is not None:
        return min(at_once, remaining_completions(workload))
    # A Job without a number of completions starts no more pods once one has succeeded.
    return number_at(workload, "status", "active") if number_at(workload, "status", "succeeded") else at_once


def remaining_completions(job: Object) -> int:
    return max(0, number_at(_spec_of(job), "completions") - number_at(job, "status", "succeeded"))


def max_surge(workload: Object, replicas: int) -> int:
    """Returns how many extra pods a workload has during a rolling update."""
    strategy = _strategy_of(workload)
    if strategy.get("type") == "Recreate":
        return 0
    if "blueGreen" in strategy or at(strategy, "canary", "trafficRouting"):
        return replicas  # The old version stays at its full size until the new one has taken over.
    surge = at(strategy, "canary" if "canary" in strategy else "rollingUpdate", "maxSurge")
    if surge is None:
        surge = "25%" if workload["kind"] in REPLICA_SET_OWNERS else 0
    return -(-replicas * int(surge.removesuffix("%")) // 100) if isinstance(surge, str) else int(surge)


def is_plain_rollout(obj: Object) -> bool:
    """Reports whether an object is an Argo Rollout whose pods follow from its template and `max_surge` alone."""
    if (group_of(obj), obj["kind"]) != ("argoproj.io", "Rollout") or not at(obj, "spec", "template"):
        return False
    strategy = _strategy_of(obj)
    settings = (dict_at(strategy, "blueGreen"), dict_at(strategy, "canary"), *list_at(strategy, "canary", "steps"))
    return all(_UNPREDICTABLE_IN_ROLLOUTS.isdisjoint(dict_at(fields)) for fields in settings)


def is_updated_automatically(workload: Object, pod: Object) -> bool:
    """Reports whether a workload's controller replaces this pod if it is outdated."""
    strategy = _strategy_of(workload)
    if workload["kind"] == "StatefulSet":
        first = ordinals(workload, 0).start + number_at(strategy, "rollingUpdate", "partition")
        if ordinal_of(pod) < first:
            return False
    return workload["kind"] in ROLLING_KINDS and strategy.get("type") != "OnDelete"


def ordinals(stateful_set: Object, replicas: int) -> range:
    first = number_at(stateful_set, "spec", "ordinals", "start")
    return range(first, first + replicas)


def ordinal_of(obj: Object) -> int:
    """Returns the number at the end of the name of a StatefulSet's pod or volume claim, or -1 if there is none."""
    end = name_of(obj).rpartition("-")[2]
    return int(end) if end.isdecimal() else -1


def hooks_of(obj: Object) -> set[str]:
    """Returns the events for which Helm runs a Job or a pod, such as `pre-install`."""
    events = text_at(obj, "metadata", "annotations", "helm.sh/hook") if obj["kind"] in ("Job", "Pod") else ""
    return {event.strip() for event in events.split(",")} - {""}


def timing_of(obj: Object, *, is_upgrade: bool) -> tuple[Timing, str]:
    """Returns when an object of a file needs its quota, and the `condition` for its `Need`."""
    title = title_of(obj)
    is_suspended = at(obj, "spec", "suspend") is True
    if hooks := hooks_of(obj):
        action = "upgrade" if is_upgrade else "install"
        if f"post-{action}" in hooks:
            return Timing.AFTER, ""
        if f"pre-{action}" in hooks:
            return Timing.BEFORE, ""
        return Timing.MAYBE, f"Helm runs {title} ({', '.join(sorted(hooks))})"
    if obj["kind"] == "CronJob" and is_suspended:
        return Timing.MAYBE, f"{title} is resumed"
    if obj["kind"] == "CronJob" or is_suspended or is_gated(obj):
        return Timing.LATER, f"{title} runs at the same time as the rest"
    return Timing.NOW, ""


def ephemeral_volumes(pod: Object) -> Iterator[tuple[str, Object]]:
    """Yields the name and the claim template of each volume that Kubernetes creates for a pod."""
    for volume in list_at(pod, "spec", "volumes"):
        if template := at(volume, "ephemeral", "volumeClaimTemplate"):
            yield text_at(volume, "name"), template


def number_at(obj: object, *path: str, default: int = 0) -> int:
    found = at(obj, *path)
    return found if type(found) is int else default


def _spec_of(workload: Object) -> Mapping[str, Any]:
    return dict_at(workload, "spec", "jobTemplate", "spec") or dict_at(workload, "spec")


def _strategy_of(workload: Object) -> Mapping[str, Any]:
    return dict_at(workload, "spec", "strategy") or dict_at(workload, "spec", "updateStrategy")
