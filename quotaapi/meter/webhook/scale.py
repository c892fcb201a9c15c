"""Converts a request to the /scale subresource into an update of the scaled object.

This is necessary because a Scale lacks the object's spec and labels, which determine the price.
"""

from typing import Final

from apis.meta.encoding import codec
from apis.meta.unstructured import at, list_at, text_at
from apis.meta.values import Object
from quotaapi.kube.api_client import KubeClient
from quotaapi.kube.keys import key_of
from quotaapi.kube.objects import find
from quotaapi.meter.api_resources import ApiResource
from quotaapi.meter.cluster.live_reads import read

_DEFINITIONS: Final = ApiResource("apiextensions.k8s.io", "v1", "customresourcedefinitions")
_USUAL_PATH: Final = ".spec.replicas"


def replicas_of(scale: Object) -> int:
    return int(at(scale, "spec", "replicas") or 0)


async def scaled(cluster: KubeClient, resource: ApiResource, scale: Object) -> tuple[Object, Object] | None:
    """Returns the object that a /scale request changes, as a pair (after the request, before the request).

    Returns None if the object is gone, and raises KubeError if it can't be read.

    This function might read a newer version of the object than kube-apiserver did. That is harmless, because
    the /scale request then fails with a conflict, and a retry starts from the newer version.
    """
    *parents, field = (await _replicas_path(cluster, resource)).lstrip(".").split(".")
    old = (await read(cluster, resource, key_of(scale))).obj
    if old is None:
        return None
    new = codec.deep_copy(old)
    parent = new
    for name in parents:
        parent[name] = parent.get(name) or {}
        parent = parent[name]
    parent[field] = replicas_of(scale)
    return new, old


async def _replicas_path(cluster: KubeClient, resource: ApiResource) -> str:
    if "." not in resource.group:  # The group of a custom resource always contains a dot.
        return _USUAL_PATH
    path = f"{_DEFINITIONS.path()}/{resource.plural}.{resource.group}"
    for version in list_at(await find(cluster, path), "spec", "versions"):
        if version["name"] == resource.version:
            return text_at(version, "subresources", "scale", "specReplicasPath") or _USUAL_PATH
    return _USUAL_PATH
