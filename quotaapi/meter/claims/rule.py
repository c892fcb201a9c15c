"""The rule that determines how much a claim is charged, and why it never charges too little.

For each metric, a claim is charged the maximum of two things: the cost of the object as it was last seen, and
its cost after any admitted API request that could still succeed. In this module, a *request* is always an API
request that creates or updates the object.

The object is stored in a different etcd than its claim, so the two can't be written in one transaction. A
webhook is called before the object is stored, perhaps several times, and is never told whether the request
succeeded. So the meter never adds or subtracts differences, and never releases quota during admission.

**The webhook never decreases a claim's amounts** (`admit`). It records the request in the claim, even if no
amount changes, and admits the request only after the server has stored that record. An update that doesn't
make the object cost more needs no record. It can only replace the version that it was compared with, and the
claim already covers that version.

**Only the controller decreases a claim's amounts** (`desired_state`). It reads the claim, *then* reads the object
from the cluster, and writes the claim with compare-and-swap. If a request was admitted before the controller
read the claim, the claim records it. If it is admitted later, the compare-and-swap fails. So a replica whose
watch is lagging can't release quota by mistake, and replicas need no leader.

**When an object ends, the controller can trust its cache** (`end`). A deleted object stays deleted, and a
finished pod stays finished, no matter how late the watch reports it. However, claims are keyed by object
name, so by now the claim may belong to the next pod named `web-0`. For that reason, a claim records the uid
of every object that it might cover. The controller only trusts its cache if the object that has ended is the
only one in that list. If another `web-0` is admitted in the meantime, the compare-and-swap fails.

**A request stops being pending** when it has either succeeded or can no longer succeed:

    an update     when the object is at any version other than the one that the update replaces
    a create      when an object with its uid has been seen, by any replica
    any request   when its reservation has expired (`Reservations`)

Versions are only compared for equality and never ordered, because they go backwards when etcd is restored.

**A claim only spends budget for what was seen running.** The amounts that spend budget are in the claim's
`status.running`. The webhook never changes that field. The controller sets it together with the other
amounts, after reading the object from the cluster. It also trusts its cache for two starts. One is a new claim
for an object that already existed (see `backlog`). The other is an object's first start (`start`). When the
spending stops, the controller sets the claim's `uid`, so a late watch event can't pass for a first start.

**Bulk work needs no reads while the claim and the cached object agree on everything but the cost.** A new price then
follows from amounts that the claim already has, so a late cache can't make it wrong. After a silence, such a claim also
spends again. As in a backlog, the worst case is that a pod that has just ended is billed until the watch reports that.

**Admission reviews can't delay an increase.** Every review changes the claim, even if kube-apiserver refuses
the request afterwards. Suppose that a tenant keeps trying to create a pod that already exists. Each attempt
changes the claim, so the controller's compare-and-swap could fail every time, and the pod would never start
spending. So after a conflict, the controller still stores any amounts that have to increase (`increases`). It
writes them to `status.running` or `status.observed`, and only requires that this one field is unchanged. The
object might have ended in the meantime. In that case, the write causes a watch event, and the controller then
corrects the claim.

**Records of finished requests are allowed to stay in the claim.** Removing the record of a successful create
request would double the work for every object without changing any amount. The controller can tell from the
object's uid that the request has finished.
"""

from collections.abc import Collection, Container, Iterable, Mapping
from dataclasses import dataclass, field, replace
from typing import Final

from admission.meter_pricing.price_list import CostPart
from admission.quota.model.usage import Usage
from apis.garden.v1beta1.common.omitted_resources import Omitted
from apis.meta.types.units import ZERO
from apis.meta.values import valueclass

MAX_REQUESTS: Final = 8
"""The maximum number of requests that a claim records. Any further requests are merged into the last record."""

_ENDED_REQUESTS_KEPT: Final = MAX_REQUESTS // 2
"""The maximum number of finished requests that stay recorded in a claim.

The remaining slots are kept free for new requests, so that these don't have to be merged. A merged request keeps
its quota until its reservation expires, even if it has finished.
"""

_DEADLINE_SHARE: Final = 0.76
"""The fraction of a reservation's duration after which kube-apiserver has given up on the request.

By default, that is after 34 of 45 seconds.
"""


@valueclass
class Version:
    """One version of an object."""

    uid: str
    resource_version: str


@valueclass
class AdmittedRequest:
    """A create or update request that the webhook has admitted.

    It includes the amounts that the object will cost if the request succeeds.

    `id` is unique to each admission. For an update, `base` is the object version that the update replaces.
    For a create request, `base` contains only the new object's uid.

    `base` is None if this instance stands for several requests. Requests are merged in this way when a claim
    would otherwise have to store more than `MAX_REQUESTS` of them.

    `increased` contains the metrics whose usage this request increases. It only matters during admission, and
    is empty in a request that was read from a claim.

    If the scheduler creates a ResourceClaim for a pod, `for_pod` is that pod's uid (see `pricing.extended_resources`).

    `for_service` says whether the request keeps a service running, which depends on the types of `devices` that it asks
    for (see `running_services`). If a spent budget refuses a service's request, `budget_note` tells its author why.
    `is_provisional` says that the webhook will try again if the server refuses this attempt (see `release_wait`).
    `omitted` has the requests and limits that a new pod's containers don't specify (see `omitted_resources`).
    None of the five is read back from a claim.
    """

    id: str
    base: Version | None
    amounts: Usage
    increased: frozenset[str] = field(default=frozenset(), compare=False)
    for_pod: str = ""
    for_service: bool = field(default=False, compare=False)
    budget_note: str = field(default="", compare=False)
    devices: frozenset[str] = field(default=frozenset(), compare=False)
    is_provisional: bool = field(default=False, compare=False)
    omitted: Omitted = field(default_factory=dict, compare=False)

    def created(self, uids: Container[str]) -> bool:
        """Reports whether this request creates an object with one of the `uids`."""
        return self.base is not None and not self.base.resource_version and self.base.uid in uids

    def is_ended_by(self, found: Version | None) -> bool:
        """Reports whether the object's current version shows that this request is no longer pending.

        `found` is None if the object doesn't exist.
        """
        if self.base is not None and self.base.resource_version:
            return found != self.base
        return found is not None and self.created((found.uid,))


@valueclass
class NodeRecord:
    """The labels that a pod's node had when the pod started spending. A value of None means the label was absent."""

    pod_uid: str
    labels: Mapping[str, str | None]


@valueclass
class ClaimState:
    """The content of a claim.

    * `asked` is the claim's `spec.metrics`. Quotas can refuse to increase these amounts.
    * `observed` is its `status.observed`. Quotas can't refuse these amounts. For each metric, the claim is
      charged the larger of `asked` and `observed`.
    * `requests` are the API requests that the webhook has admitted and recorded in the claim.
    * `running` is its `status.running`, the amounts that spend budget.
    * `node` is its `status.node`, the labels of the pod's node. This module doesn't interpret them.
    * `uid` is its `spec.objectRef.uid`. The controller sets it to the object's uid whenever it changes the
      charge or stops the spending. It is empty if there was no object, or if only the webhook has set the charge.
    * `parts` is its `status.lineItems`, which explains the running cost. This module doesn't interpret it either.
    """

    asked: Usage
    observed: Usage
    requests: tuple[AdmittedRequest, ...]
    running: Usage = field(default_factory=dict)
    node: NodeRecord | None = None
    uid: str = ""
    parts: tuple[CostPart, ...] = ()

    @property
    def uids(self) -> set[str]:
        """The uids of all objects that the claim might be charging for.

        If the claim had too many API requests, some were merged into one record without a uid. The set then
        includes an empty string.
        """
        admitted = {request.base.uid if request.base else "" for request in self.requests}
        return admitted | {self.uid} if self.uid else admitted

    @property
    def seen_uids(self) -> set[str]:
        """The uids of the objects that some replica must have seen, because only the controller writes these fields."""
        uids = self.uids if self.running and len(self.uids) == 1 else {self.uid}
        return uids - {""}

    @property
    def charged(self) -> Usage:
        return maximum(self.asked, self.observed)

    def is_below(self, other: ClaimState) -> bool:
        """Reports whether this state charges or spends less than `other` for at least one metric."""
        return bool(excess(other.charged, self.charged) or excess(other.running, self.running))


NOTHING: Final = ClaimState({}, {}, ())


def maximum(*amounts: Usage) -> Usage:
    """Returns the largest amount of each metric."""
    largest: Usage = {}
    for usage in amounts:
        largest |= {metric: nanos for metric, nanos in usage.items() if nanos > largest.get(metric, ZERO)}
    return largest


def excess(amounts: Usage, over: Usage) -> Usage:
    """Returns how much each metric in `amounts` exceeds `over`. Metrics that don't exceed it are left out."""
    return {metric: more for metric, nanos in amounts.items() if (more := nanos - over.get(metric, ZERO)) > 0}


def admit(state: ClaimState, request: AdmittedRequest, *, within_limits: bool = True) -> ClaimState:
    """Returns the claim's state after recording a newly admitted request.

    If `within_limits` is false, the amounts go into `observed`, where no quota can refuse them.
    """
    if not within_limits:
        request = replace(request, increased=frozenset(), omitted={})
    is_known = any(recorded.id == request.id for recorded in state.requests)
    requests = state.requests if is_known else (*state.requests, request)
    if len(requests) > MAX_REQUESTS:
        # Older requests keep their own reservations, so that retries can't keep an old amount reserved forever.
        merged = maximum(*(recorded.amounts for recorded in requests[MAX_REQUESTS - 1 :]))
        requests = (*requests[: MAX_REQUESTS - 1], replace(request, base=None, amounts=merged))
    if within_limits:
        return replace(state, asked=maximum(state.asked, request.amounts), requests=requests)
    return replace(state, observed=maximum(state.observed, request.amounts), requests=requests)


def pending(state: ClaimState, found: Version | None, over: Collection[str]) -> tuple[AdmittedRequest, ...]:
    """Returns the claim's recorded requests that may still succeed.

    `found` is the object's version, or None if the object doesn't exist. The caller must have read the claim
    first, and the object second. `over` contains the ids of the requests that were already known to have ended
    before the object was read.
    """
    return tuple(request for request in state.requests if request.id not in over and not request.is_ended_by(found))


def desired_state(
    state: ClaimState, found: Version | None, price: Usage, running: Usage, over: Collection[str]
) -> ClaimState:
    """Returns the state that a claim should have, given its object and the requests that are still pending.

    `price` is the amount that the object counts against limits, and `running` is the amount that it counts
    against budgets. `found` is the object's version, or None if the object doesn't exist. `over` contains the
    ids of the requests that are known to have ended.

    Returns `state` itself if the claim doesn't need to be updated. No quota can refuse the result, because
    the amounts in the claim's spec (`asked`) never increase.
    """
    requests = pending(state, found, over)
    target = maximum(price, *(request.amounts for request in requests))
    # If only this replica knows that a request has ended, remove its record. Otherwise, other replicas would
    # wait until its reservation expires.
    is_evident = len(requests) == len(pending(state, found, ()))
    is_short = len(state.requests) - len(requests) <= _ENDED_REQUESTS_KEPT
    uid = found.uid if found else ""
    if target == state.charged and is_evident and is_short and (not uid or uid in state.uids):
        if running == state.running:
            return state
        return replace(state, running=running, uid=uid if state.running else state.uid)
    asked = {metric: min(nanos, target[metric]) for metric, nanos in state.asked.items() if metric in target}
    is_right = maximum(asked, state.observed) == target
    # The metrics of pending requests stay in `asked` only, because together with the price's metrics they might
    # be too many for one field.
    observed = {metric: nanos for metric, nanos in target.items() if metric in price or nanos > asked.get(metric, ZERO)}
    return ClaimState(asked, state.observed if is_right else observed, requests, running, uid=uid)


def increases(before: ClaimState, after: ClaimState) -> ClaimState:
    """Returns the state `before`, with only those changes from `after` that increase the charge or the spending.

    The result differs from `before` only in fields of the claim's status.
    """
    raised = {metric: after.charged[metric] for metric in excess(after.charged, before.charged)}
    result = replace(before, observed=before.observed | raised)
    if excess(after.running, before.running):
        return replace(result, running=after.running, node=after.node, parts=after.parts)
    return result


def end(state: ClaimState, uid: str) -> ClaimState | None:
    """Returns a claim's new state after the object with this `uid` has finished or been deleted.

    It doesn't matter how long ago the end was observed. Returns None if the claim may also cover another object of
    the same name. The caller then has to read the object from the cluster.
    """
    return NOTHING if state.uids == {uid} else None


def start(state: ClaimState, uid: str, price: Usage, running: Usage) -> ClaimState | None:
    """Returns a claim's new state after the object with this `uid` was seen running.

    It doesn't matter how long ago the object was seen. But the claim must still be as the webhook left it,
    and it must be for the same object and the same price. Otherwise the result is None, and the caller has to
    read the object from the cluster.
    """
    is_untouched = not (state.uid or state.running) and state.uids == {uid}
    return replace(state, running=running) if is_untouched and price == state.charged else None


@dataclass(slots=True)
class _Reservation:
    due: float
    answered: bool = False
    passed: bool = False


class Reservations:
    """Tracks the reservations in one claim, and decides when their API requests can no longer succeed.

    A *reservation* is the quota that is set aside for one admitted API request. It starts when this replica
    first sees the request. It is measured on the replica's monotonic clock, so clocks don't need to agree.

    Time alone never ends a reservation, because a stalled etcd can still commit the request when it recovers.
    So the meter also checks that the cluster is responding:

    1. It waits until kube-apiserver has given up on the request, and then reads the object.
    2. After the response, it waits for the rest of the reservation's duration.
    3. It reads the object again. Once the cluster has answered this read too, the reservation expires.
    """

    def __init__(self, seconds: float) -> None:
        self._seconds = seconds
        self._reservations: dict[str, _Reservation] = {}

    def follow(self, ids: Iterable[str], instant: float) -> None:
        """Starts a reservation for each new request in `ids`.

        If a request is no longer in `ids`, its reservation is forgotten.
        """
        due = instant + self._seconds * _DEADLINE_SHARE
        self._reservations = {request_id: self._reservations.get(request_id) or _Reservation(due) for request_id in ids}

    def answered(self, sent: float, received: float) -> None:
        """Records a consistent read of the object, with the times of its request and its response."""
        for reservation in self._reservations.values():
            if reservation.due > sent:
                continue
            if reservation.answered:
                reservation.passed = True
            else:
                reservation.answered = True
                reservation.due = received + self._seconds * (1 - _DEADLINE_SHARE)

    def unanswered(self) -> None:
        """Records a failed read. Each active reservation then needs two successful reads again before it expires."""
        for reservation in self._reservations.values():
            reservation.answered = False

    @property
    def passed(self) -> set[str]:
        """The ids of the requests whose reservations have expired."""
        return {request_id for request_id, reservation in self._reservations.items() if reservation.passed}

    @property
    def next_read(self) -> float | None:
        """The monotonic time at which the next read is due, or None if all reservations have expired."""
        return min(
            (reservation.due for reservation in self._reservations.values() if not reservation.passed), default=None
        )
