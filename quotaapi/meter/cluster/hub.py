"""Tells the people in a member cluster where their quotas are, and why the meter can't use the hub.

The hub can't say why a member is silent, so the meter says it in its refusals, and at `HEALTH_PATH` for
`quotaapi doctor`. Any pod may be able to read that path, so the messages name no tenant's objects.

A replica that is cut off stays ready, because kube-apiserver could otherwise only say that the webhook is down. A
replica whose credential is refused becomes unready, because that doesn't pass, and another one may have a newer token.
"""

from typing import Final, NamedTuple

from apis.garden.v1beta1.metering.member_namespaces import namespaces_condition
from apis.garden.v1beta1.metering.meter_status import EARLIER_WRITES, is_ready, ready_condition
from apis.garden.v1beta1.metering.meteredcluster import entries_of
from quotaapi.kube.errors import Forbidden, KubeError, Unauthorized
from quotaapi.meter.cluster.context import MeterContext

HEALTH_PATH: Final = "healthz/hub"

CREDENTIAL_REFUSED: Final = "CredentialRefused"
UNREACHABLE: Final = "HubUnreachable"
UNAVAILABLE: Final = "HubUnavailable"
NOT_JOINED: Final = "NotJoined"
NOT_READY: Final = "ClusterNotReady"
NAMESPACES_DIFFER: Final = "NamespacesDiffer"


class HubFault(NamedTuple):
    """A problem between a meter and its hub. `reason` is one of this module's constants."""

    reason: str
    message: str


def directions(context: MeterContext, namespace: str) -> str:
    """Returns the clause to append to advice about `kubectl quota`. It is empty unless the cluster is a member."""
    if not context.namespaces.is_member:
        return ""
    charged = context.namespaces.charged_to(namespace)
    return f"; the quotas are on the hub at {context.server.server}, so run `kubectl quota` there, with -n {charged}"


def explain_outage(context: MeterContext, cause: Exception | str) -> str:
    """Returns the reason why a request couldn't be checked. In a member, it names the hub."""
    if not context.namespaces.is_member:
        return str(cause)
    fault = _fault_of(context, cause) if isinstance(cause, Unauthorized) else connection_fault(context)
    return fault.message if fault else f"{cause} (the quotas are on the hub at {context.server.server})"


def connection_fault(context: MeterContext) -> HubFault | None:
    """Returns why a meter outside the hub can't watch its MeteredCluster, or None. It can lag by a minute."""
    error = context.membership.informer.error
    return _fault_of(context, error) if error and context.settings.has_remote_server else None


def health(context: MeterContext) -> HubFault | None:
    """Returns the first thing that keeps the hub's quotas from applying in this cluster, or None."""
    membership = context.membership
    if fault := connection_fault(context):
        return fault
    if not membership.informer.synced.is_set():
        return HubFault(UNREACHABLE, f"the hub at {context.server.server} has not responded yet")
    if membership.fault:
        return HubFault(NOT_JOINED, membership.fault)
    if not (entries := entries_of(membership.obj)):
        return HubFault(NOT_READY, "no Meter has been reported for this cluster, so nothing is counted")
    reasons = {entry["name"]: ready_condition(entry).get("reason") for entry in entries if not is_ready(entry)}
    unready = ", ".join(f"{name} ({reason})" for name, reason in reasons.items() if reason != EARLIER_WRITES)
    if unready:
        return HubFault(NOT_READY, f"these Meters are not ready in this cluster: {unready}")
    if (match := namespaces_condition(membership.obj)).get("status") == "False":
        return HubFault(NAMESPACES_DIFFER, f"some namespaces here don't match those on the hub ({match['reason']})")
    return None


def refused_credential(url: str, cluster: str) -> str:
    """Returns the message for a meter whose hub doesn't accept its credential, or has removed its roles."""
    return (
        f"the hub at {url} refuses the meter's credential: an administrator must run "
        f"`quotaapi join {cluster}` there, and install its output in this cluster"
    )


def _fault_of(context: MeterContext, error: Exception) -> HubFault:
    url = context.server.server
    if isinstance(error, (Unauthorized, Forbidden)):
        return HubFault(CREDENTIAL_REFUSED, refused_credential(url, context.settings.cluster))
    if isinstance(error, KubeError) and error.status:
        return HubFault(UNAVAILABLE, f"quotaapi is unavailable on the hub at {url}: {error}")
    return HubFault(UNREACHABLE, f"the hub at {url} cannot be reached: {error}")
