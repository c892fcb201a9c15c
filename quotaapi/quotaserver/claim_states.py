"""Finds the state that `kubectl get` and the usage report show for a claim."""

from datetime import datetime

from admission.enforcement.heartbeats import Heartbeat, Sender
from apis.garden.v1beta1.metering.claim_owners import resource_of
from apis.garden.v1beta1.metering.quotaclaim import PENDING, UNKNOWN, billed_cluster, state_of
from apis.garden.v1beta1.metering.silence import stops_in_silence
from apis.meta.storage.transactor import Transactor
from apis.meta.values import Object


def shown_state(transactor: Transactor, claim: Object, now: datetime) -> str:
    """Like `state_of`, but a silent cluster's pod is Unknown instead of Pending, because it may well be running."""
    state = state_of(claim)
    if state != PENDING or not stops_in_silence(claim):
        return state
    known = transactor.known(Sender(resource_of(claim), billed_cluster(claim)).key)
    is_silent = known and known.record and Heartbeat.of_record(known.record).spending_ends <= now
    return UNKNOWN if is_silent else PENDING
