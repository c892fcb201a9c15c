"""Says which claims stop spending while their cluster is silent, because it may have been switched off.

`quotaapi.controllers.metering.silent_clusters` explains the rule.
"""

from datetime import timedelta
from typing import Final

from apis.garden.v1beta1.metering.claim_owners import RESERVATIONS, is_metered, resource_of
from apis.garden.v1beta1.metering.meter import PODS, RESOURCE_CLAIMS
from apis.meta.encoding import codec
from apis.meta.unstructured import at, text_at
from apis.meta.values import Object

STOP_AFTER: Final = timedelta(minutes=10)
"""How long the claims keep spending after the last heartbeat."""

STOPPED_METERS: Final = frozenset({PODS, RESOURCE_CLAIMS})
"""The Meters whose objects cost nothing without a running node, unlike a volume or a load balancer."""

STOPPABLE_INDEX: Final = "stoppable"
"""The name of the watch cache index that finds the running claims that a silence would stop, as `METER/CLUSTER`."""


def stops_in_silence(claim: Object) -> bool:
    return is_metered(claim) and resource_of(claim) in STOPPED_METERS and not at(claim, "spec", "shootRef")


def mark_stopped(claim: Object) -> None:
    """Changes a running claim so that it no longer spends.

    The claim may still record the request that created its object. As the meter does when it stops a claim, this
    notes the object's uid. Otherwise, a pod that ends during the silence would look like one that is yet to be created.
    """
    claim["status"]["running"] = {}
    try:
        requests = codec.decode_json(text_at(claim, "metadata", "annotations", RESERVATIONS).encode()).value
    except codec.DecodeError:
        return
    uids = {text_at(request, "uid") for request in requests} if isinstance(requests, list) else set()
    if len(uids) == 1 and "" not in uids:
        claim["spec"]["objectRef"].setdefault("uid", uids.pop())


def stoppable_index(claim: Object) -> tuple[str, ...]:
    if not (at(claim, "status", "running") and stops_in_silence(claim)):
        return ()
    return (f"{resource_of(claim)}/{text_at(claim, 'spec', 'objectRef', 'cluster')}",)
