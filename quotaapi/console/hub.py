"""Finds out whether a cluster is a member, from the ConfigMap that the Helm chart publishes there."""

from typing import Final, NamedTuple

from apis.meta.unstructured import text_at
from quotaapi.kube.api_client import KubeClient
from quotaapi.kube.errors import Forbidden, NotFound

HUB_CONFIG_MAP: Final = "/api/v1/namespaces/kube-public/configmaps/quotaapi-hub"


class HubInfo(NamedTuple):
    """The URL of a member's hub, the member's name there, and the namespace of the member's meter."""

    url: str
    cluster: str
    meter_namespace: str


async def find_hub(client: KubeClient) -> HubInfo | None:
    """Returns a member's hub, or None if the cluster isn't a member. Raises KubeError."""
    try:
        found = (await client.request("GET", HUB_CONFIG_MAP)).body
    except (Forbidden, NotFound):  # In a member, everyone can read it.
        return None
    return HubInfo(*(text_at(found, "data", key) for key in ("url", "cluster", "meterNamespace")))
