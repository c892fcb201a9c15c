"""Builds the files of small applications, and finds out whether the controllers can create all their objects."""

import random
from collections import Counter
from collections.abc import Iterable
from copy import deepcopy
from dataclasses import dataclass, field

from apis.meta.encoding.codec import encode_yaml
from tests.helpers.kubernetes.cluster import Object
from tests.helpers.kubernetes.metering import Team
from tests.helpers.objects.builders import a_core

GPU = "requests.nvidia.com/gpu"
UNITS = {"requests.cpu": "", "requests.storage": "Gi", "pods": "", GPU: ""}
"""The metrics in a Release's usage, and their units."""

_ONE_GPU = {"devices": {"requests": [{"name": "gpu", "exactly": {"deviceClassName": "gpu.nvidia.com"}}]}}


def a_kind(api_version: str, kind: str, name: str, **fields: object) -> Object:
    return {"apiVersion": api_version, "kind": kind, "metadata": {"name": name}, **fields}


GPU_TEMPLATE = a_kind("resource.k8s.io/v1", "ResourceClaimTemplate", "gpu", spec={"spec": _ONE_GPU})


def a_workload(kind: str, name: str, replicas: int = 1, cpu: str | None = "1", **spec: object) -> Object:
    resources = {"limits": {"cpu": cpu}} if cpu else {}
    pod: Object = {"containers": [{"name": "main", "image": "none", "resources": resources}]}
    if kind == "Pod":
        return a_core(kind, name, spec=pod)
    spec["template"] = {"metadata": {"labels": {"app": name}}, "spec": pod}
    if kind in ("Job", "CronJob"):
        pod["restartPolicy"] = "Never"
        spec["parallelism"] = replicas
        scheduled = {"schedule": "@daily", "jobTemplate": {"spec": spec}}
        return a_kind("batch/v1", kind, name, spec=spec if kind == "Job" else scheduled)
    if kind != "DaemonSet":
        spec["replicas"] = replicas
    return a_kind("apps/v1", kind, name, spec=spec | {"selector": {"matchLabels": {"app": name}}})


def a_volume_claim(name: str, gibibytes: int) -> Object:
    spec = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": f"{gibibytes}Gi"}}}
    return a_core("PersistentVolumeClaim", name, spec=spec)


def pod_spec_of(workload: Object) -> Object:
    spec: Object = workload["spec"].get("template", workload)["spec"]
    return spec


def with_gpu(workload: Object) -> Object:
    pod_spec_of(workload)["resourceClaims"] = [{"name": "gpu", "resourceClaimTemplateName": "gpu"}]
    return workload


def with_scratch(workload: Object) -> Object:
    """Gives each pod an ephemeral volume of 1Gi."""
    template = {"spec": a_volume_claim("scratch", 1)["spec"]}
    pod_spec_of(workload)["volumes"] = [{"name": "scratch", "ephemeral": {"volumeClaimTemplate": template}}]
    return workload


def as_yaml(objects: Iterable[Object]) -> bytes:
    return b"---\n".join(map(encode_yaml, objects))


@dataclass(slots=True)
class Release:
    """A file. If nothing is refused, its namespace ends up with these `counts` by kind, and this `usage`."""

    objects: list[Object] = field(default_factory=lambda: [GPU_TEMPLATE])
    counts: Counter[str] = field(default_factory=Counter)
    usage: Counter[str] = field(default_factory=Counter)

    def add(self, obj: Object, *, pods: int = 0, volumes: int = 0, gpus: int = 0) -> None:
        self.objects.append(deepcopy(obj))
        if pods:
            spec = pod_spec_of(obj)
            volumes = pods * (("volumes" in spec) + ("volumeClaimTemplates" in obj["spec"]))
            gpus = pods * ("resourceClaims" in spec)
            self.usage["requests.cpu"] += pods * int(spec["containers"][0]["resources"]["limits"]["cpu"])
        self.counts.update(Pod=pods, PersistentVolumeClaim=volumes, ResourceClaim=gpus)
        self.usage.update({"pods": pods, "requests.storage": volumes, GPU: gpus})


def random_releases(pick: random.Random) -> tuple[Release, Release]:
    """Returns two versions of an application. The second adds claims, scales up, and changes images.

    There is no kubelet, so a rollout stops at its peak, once it has created its extra pods.
    """
    first = Release()
    second = Release()
    for number, kind in enumerate(pick.sample(["Deployment", "StatefulSet", "Job", "Pod"] * 2, pick.randint(2, 4))):
        pods = 1 if kind == "Pod" else pick.randint(1, 3)
        workload = a_workload(kind, f"part{number}", pods, str(pick.randint(1, 3)))
        spec = workload["spec"]
        for extend in pick.sample([with_gpu, with_scratch], pick.randint(0, 2)):
            extend(workload)
        if kind == "StatefulSet":
            spec.update(podManagementPolicy="Parallel", volumeClaimTemplates=[a_volume_claim("data", 1)])
        first.add(workload, pods=pods)
        more = 0 if kind == "Pod" else pick.randint(0, pods)
        if kind == "Deployment" and more and pick.random() < 0.7:
            spec["strategy"] = {"rollingUpdate": {"maxSurge": pick.choice([more, f"{100 * more // pods}%"])}}
            pod_spec_of(workload)["containers"][0]["image"] = "newer"
        elif more:
            spec["parallelism" if kind == "Job" else "replicas"] += more
        second.add(workload, pods=pods + more)
    for release in (second, first)[: pick.randint(0, 2)]:
        release.add(a_volume_claim("shared", 1), volumes=1)
    for release in (second, first)[: pick.randint(0, 2)]:
        release.add(a_kind("resource.k8s.io/v1", "ResourceClaim", "shared", spec=_ONE_GPU), gpus=1)
    return first, second


def apply(team: Team, *objects: Object) -> bool:
    """Applies objects in a team's first namespace, and reports whether the quotas admitted them all."""
    done = team.cluster.kubectl("apply", "-n", team.namespaces[0], "-f", "-", stdin=as_yaml(objects), check=False)
    assert done.returncode == 0 or b"exceeded quota" in done.stderr, done.stderr
    return done.returncode == 0


def was_refused(team: Team) -> bool:
    """Reports whether a controller has complained about a limit."""
    events = team.cluster.get("events", "-n", team.namespaces[0])["items"]
    return any(f"exceeded quota: {team.name}" in event["message"] for event in events)


def is_complete(team: Team, counts: Counter[str]) -> bool:
    """Reports whether these numbers of objects exist, and their controllers have recorded that."""
    found = team.cluster.get("pods,pvc,resourceclaims,deployments,statefulsets", "-n", team.namespaces[0])["items"]
    is_recorded = all(
        obj["status"].get("replicas", 0) >= obj["spec"].get("replicas", 0)
        and ("resourceClaims" in obj["spec"]) == ("resourceClaimStatuses" in obj["status"])
        for obj in found
    )
    return is_recorded and Counter(obj["kind"] for obj in found) >= counts


def try_release(team: Team, release: Release) -> bool:
    """Applies a file, waits for the controllers, and reports whether a quota refused anything."""
    if not apply(team, *release.objects):
        return True
    team.cluster.wait(lambda: was_refused(team) or is_complete(team, release.counts))
    return was_refused(team)
