"""Finds out whether a cluster is a member, from the ConfigMap that the Helm chart publishes there."""

from typing import Final, NamedTuple

from apis.garden.v1beta1.metering.meteredcluster import CHARGE_TO
from apis.meta.unstructured import text_at
from quotaapi.console.client.calls import GROUP_PATH, ConsoleError, if_readable
from quotaapi.kube.api_client import KubeClient
from quotaapi.kube.errors import Forbidden, KubeError, NotFound

_CONFIG_MAP: Final = "/api/v1/namespaces/kube-public/configmaps/quotaapi-hub"


class HubInfo(NamedTuple):
    """The URL of a member's hub, the member's name there, and the namespace of the member's meter."""

    url: str
    cluster: str
    meter_namespace: str


async def find_hub(client: KubeClient) -> HubInfo | None:
    """Returns the hub of a cluster that doesn't serve quotas, or None if it isn't a member. Raises KubeError."""
    try:
        found = (await client.request("GET", _CONFIG_MAP)).body
    except NotFound:
        return None
    except Forbidden as error:
        raise ConsoleError(
            "This cluster does not serve quotas. If they are on a hub, run the command with the hub's --context. "
            "To look up the hub, you need permission to get the ConfigMap kube-public/quotaapi-hub: "
            "ask an administrator to add one of your groups to the Helm value readerGroups.",
            403,
        ) from error
    return HubInfo(*(text_at(found, "data", key) for key in ("url", "cluster", "meterNamespace")))


async def refuse_member(client: KubeClient, namespace: str) -> None:
    """Raises a ConsoleError that directs the user to the hub if the cluster is a member. Raises other KubeErrors too.

    The errors of ordinary requests can't tell, because RBAC refuses them before it matters that the API is missing.
    """
    try:
        await client.request("GET", GROUP_PATH)
    except NotFound:
        if hub := await find_hub(client):
            raise ConsoleError(
                f"This cluster is the member {hub.cluster}, and its quotas are on the hub at {hub.url}. "
                f"Run the command with the hub's --context{await _namespace_advice(client, namespace)}. "
                "If you have no access to the hub, ask your administrator."
            ) from None
    except KubeError as error:
        if not error.status:
            raise  # Without any response, the command's own request would only wait a second time.


async def _namespace_advice(client: KubeClient, namespace: str) -> str:
    if not namespace:
        return ""
    found = await if_readable(client.request("GET", f"/api/v1/namespaces/{namespace}"))
    return f", and with -n {text_at(found.body, 'metadata', 'labels', CHARGE_TO) or namespace}" if found else ""
