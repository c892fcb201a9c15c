"""Reads the flags, environment, probes and memory limits of quotaapi's containers from the Helm chart."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path

import yaml

from apis.meta.types.quantity import NANOS, nanos_of
from hack.bench.cluster import run
from hack.bench.workloads import Object

_DEFAULT_PODS = 40_000
_DEFAULT_NAMESPACES = 2000
_LARGER = ("resources.limits.memory=1536Mi", "meter.resources.limits.memory=1Gi", "etcd.quotaGiB=4")

_ONLY_IN_A_POD = (
    *("--bind-address=", "--secure-port=", "--listen=", "--service=", "--tls-"),
    *("--etcd-servers=", "--etcd-cafile=", "--etcd-certfile=", "--etcd-keyfile="),
)


def values_for(pods: int, namespaces: int) -> Sequence[str]:
    """Returns the Helm values that docs/reference/sizing.md recommends."""
    return _LARGER if pods > _DEFAULT_PODS or namespaces > _DEFAULT_NAMESPACES else ()


@dataclass(frozen=True, slots=True)
class Container:
    """A container's settings. `flags` leaves out the addresses and files that only exist in a pod."""

    flags: Sequence[str]
    environment: Mapping[str, str]
    limit_bytes: int
    readiness: Object
    pre_stop_command: Sequence[str]
    grace_seconds: int


def containers(chart: Path, values: Sequence[str]) -> dict[str, Container]:
    """Returns the container of each Deployment and StatefulSet, by that object's name."""
    settings = (f"--set={value}" for value in values)
    rendered = run("helm", "template", "quotaapi", str(chart), "--namespace=quotaapi", "--no-hooks", *settings)
    return {
        obj["metadata"]["name"]: _container(obj["spec"]["template"]["spec"])
        for obj in yaml.safe_load_all(rendered)
        if obj and obj["kind"] in ("Deployment", "StatefulSet")
    }


def _container(pod: Object) -> Container:
    container = pod["containers"][0]
    limit_bytes = nanos_of(container["resources"]["limits"]["memory"]) // NANOS
    flags = [flag for flag in container.get("args", ())[1:] if not flag.startswith(_ONLY_IN_A_POD)]
    environment = {}
    for variable in container.get("env", ()):
        match variable:
            case {"name": name, "value": value}:
                environment[name] = value
            case {"name": name, "valueFrom": {"resourceFieldRef": {"resource": "limits.memory"}}}:
                environment[name] = str(limit_bytes)
    for name, value in environment.items():
        flags = [flag.replace(f"$({name})", value) for flag in flags]
    return Container(
        flags,
        environment,
        limit_bytes,
        readiness={"failureThreshold": 3, "timeoutSeconds": 1} | container.get("readinessProbe", {}),
        pre_stop_command=container.get("lifecycle", {}).get("preStop", {}).get("exec", {}).get("command", ()),
        grace_seconds=pod.get("terminationGracePeriodSeconds", 30),
    )
