"""The meter's one rule: a claim is charged, for each metric, the maximum of the object as last seen and
of every admitted write that may still land.

The object is in another etcd, so its write and its charge cannot be one transaction. A webhook is asked
before a write, perhaps several times, and is never told whether the write happened. So nothing here
adds a difference, and nothing is released on admission.

**The webhook only raises** (`admit`). It records the write in the claim, even if no amount changes, and
admits it only after the server has stored that. Only an update that costs no more than the version that
it replaces needs no record: it can land on that version alone, which the claim covers.

**Only the controller lowers** (`settle`). It reads the claim, *then* reads the object from the cluster,
and writes the claim only if that has not changed. A write that was admitted before the first read is in
the claim; one that is admitted later fails the comparison. So a replica whose watch lags lowers
nothing wrongly, and replicas need no leader.

**An end needs no read** (`end`). That an object was deleted, or a pod has finished, stays true however
late the watch shows it. But claims go by name, and this one may stand for the next `web-0` by now. So a
claim *names* every object that it may cover: the write that removes a record also stores the uid of the
object that was found. If the claim names only the object that has ended, it covers nothing else, and a
later admission fails the comparison.

**A pending write ends** when it has landed or never will:

    an update   when the object is at any other version than the one that the update replaces
    a create    when an object with its uid has been seen
    any write   when its hold has passed (`Reservations`)

Versions are never ordered, only compared for equality, since they go back when etcd is restored.

**A claim spends only what was seen to run.** No admitted write changes `running`. The controller sets it from
the same read of the object, under the same comparison. Only the first start needs no read (`start`), and is
one write, of the status alone. Whatever stops the spending stores the uid, so a lagging watch cannot restart it.
A claim of the `backlog` is created from the cache, and spends what the cache shows.

**Reviews cannot hold up an increase.** Every review changes the claim, even if kube-apiserver refuses the write
afterwards. A tenant who keeps repeating the create of an existing pod could therefore make the controller lose every
comparison, and the pod would never start spending. So after a lost comparison, the controller still stores whatever
has to rise (`increases`). It compares only the field that it changes, `running` or `observed`, with the value that it
read before the object. This never lowers a charge. If the object has ended in the meantime, the write's own event
makes the controller correct the claim.

**Ended writes may stay in the claim.** Removing the record of a create that landed would double the
cost of every object and change no amount. It is recognised as ended whenever it matters.
"""

from collections.abc import Collection, Container, Iterable, Mapping
from dataclasses import dataclass, field, replace
from typing import Final

from admission.quota.usage import Usage
from apis.meta.values import valueclass

MAX_WRITES: Final = 8
"""The most writes that a claim records. Further ones are merged into the last."""

_ENDED_WRITES_KEPT: Final = MAX_WRITES // 2
"""The most ended writes that stay in a claim. New writes need the rest, since a merged write ends only by its hold."""

_DEADLINE_SHARE: Final = 0.76
"""The share of the hold after which kube-apiserver has given up on a write: 34 of 45 s."""


@valueclass
class Version:
    """One version of an object."""

    uid: str
    resource_version: str


@valueclass
class AdmittedWrite:
    """An admitted write, and what the object costs if it lands.

    `id` is new for each admission. `base` is the version that an update replaces. For a create it has
    only the new uid, and for merged writes it is None. `increased` has the metrics of which the object
    will use more than before. It matters only during the admission, and is empty in a stored write.
    """

    id: str
    base: Version | None
    amounts: Usage
    increased: frozenset[str] = field(default=frozenset(), compare=False)

    def created(self, uids: Container[str]) -> bool:
        """Reports whether this write creates an object with one of the `uids`."""
        return self.base is not None and not self.base.resource_version and self.base.uid in uids

    def is_ended_by(self, found: Version | None) -> bool:
        """Reports whether the object's present version, or its absence, shows that the write is over."""
        if self.base is not None and self.base.resource_version:
            return found != self.base
        return found is not None and self.created((found.uid,))


@valueclass
class NodeRecord:
    """The labels that a pod's node had when the pod began to spend. None stands for a label that it lacked."""

    pod_uid: str
    labels: Mapping[str, str | None]


@valueclass
class ClaimState:
    """The content of a claim: its `spec.metrics`, its `status.observed`, the writes that it records, and its `status.running`.

    Quotas can refuse growth of `asked`, but not of `observed`. `node` is its `status.node`, which the rule does not read.
    `uid` is its `spec.objectRef.uid`: the object that the controller found when it last changed the charge or stopped
    the spending. It is empty if there was none, or if only the webhook has set the charge.
    """

    asked: Usage
    observed: Usage
    writes: tuple[AdmittedWrite, ...]
    running: Usage = field(default_factory=dict)
    node: NodeRecord | None = None
    uid: str = ""

    @property
    def uids(self) -> set[str]:
        """The objects that the claim may cover. An empty string stands for those of merged writes."""
        written = {write.base.uid if write.base else "" for write in self.writes}
        return written | {self.uid} if self.uid else written

    @property
    def charged(self) -> Usage:
        return maximum(self.asked, self.observed)

    def is_below(self, other: "ClaimState") -> bool:
        """Reports whether it is charged less of any metric than `other`, or spends less."""
        return bool(excess(other.charged, self.charged) or excess(other.running, self.running))


NOTHING: Final = ClaimState({}, {}, ())


def maximum(*amounts: Usage) -> Usage:
    """Returns the largest amount of each metric."""
    largest: Usage = {}
    for each in amounts:
        largest |= {metric: n for metric, n in each.items() if n > largest.get(metric, 0)}
    return largest


def excess(amounts: Usage, over: Usage) -> Usage:
    """Returns by how much each metric exceeds `over`. It is empty if `over` covers `amounts`."""
    return {m: more for m, n in amounts.items() if (more := n - over.get(m, 0)) > 0}


def admit(state: ClaimState, write: AdmittedWrite, *, within_limits: bool = True) -> ClaimState:
    """Returns the claim with a further write recorded.

    If `within_limits` is false, the amounts go into `observed`, where no quota can refuse them.
    """
    if not within_limits:
        write = replace(write, increased=frozenset())
    is_known = any(each.id == write.id for each in state.writes)
    writes = state.writes if is_known else (*state.writes, write)
    if len(writes) > MAX_WRITES:
        # The older ones keep their holds, so that retries cannot keep an old amount forever.
        merged = maximum(*(each.amounts for each in writes[MAX_WRITES - 1 :]))
        writes = (*writes[: MAX_WRITES - 1], replace(write, base=None, amounts=merged))
    if within_limits:
        return replace(state, asked=maximum(state.asked, write.amounts), writes=writes)
    return replace(state, observed=maximum(state.observed, write.amounts), writes=writes)


def pending(
    state: ClaimState, found: Version | None, over: Collection[str]
) -> tuple[AdmittedWrite, ...]:
    """Returns the writes that may still land.

    `found` is the object's version, or None if the object does not exist. It must have been read after the claim.
    `over` has the ids of the writes that were known to have ended before that read.
    """
    return tuple(w for w in state.writes if w.id not in over and not w.is_ended_by(found))


def settle(
    state: ClaimState, found: Version | None, price: Usage, running: Usage, over: Collection[str]
) -> ClaimState:
    """Returns what the claim should hold, given the object's version, its price and what of it is running.

    `pending` explains the other arguments. The result is `state` itself if the claim need not be stored again.
    `asked` never grows, so no quota can refuse the result.
    """
    writes = pending(state, found, over)
    target = maximum(price, *(write.amounts for write in writes))
    # A write that only this replica knows to have ended is removed, or other replicas would wait a whole hold.
    is_evident = len(writes) == len(pending(state, found, ()))
    is_short = len(state.writes) - len(writes) <= _ENDED_WRITES_KEPT
    uid = found.uid if found else ""
    if target == state.charged and is_evident and is_short and (not uid or uid in state.uids):
        if running == state.running:
            return state
        return replace(state, running=running, uid=uid if state.running else state.uid)
    asked = {m: min(n, target[m]) for m, n in state.asked.items() if m in target}
    is_right = maximum(asked, state.observed) == target
    # The metrics of pending writes are left to `asked`, since together with the price they may be too many for one field.
    observed = {m: n for m, n in target.items() if m in price or n > asked.get(m, 0)}
    return ClaimState(asked, state.observed if is_right else observed, writes, running, uid=uid)


def increases(before: ClaimState, after: ClaimState) -> ClaimState:
    """Returns `before`, with only those changes from `after` that raise the charge or the spending.

    The result differs from `before` only in fields of the claim's status.
    """
    raised = {metric: after.charged[metric] for metric in excess(after.charged, before.charged)}
    result = replace(before, observed=before.observed | raised)
    if excess(after.running, before.running):
        return replace(result, running=after.running, node=after.node)
    return result


def end(state: ClaimState, uid: str, price: Usage) -> ClaimState | None:
    """Returns what the claim should hold if the object `uid` has ended, and will never cost more than `price`.

    The end may have been seen at any time. The result is None if the claim may cover another object.
    """
    if state.uids != {uid}:
        return None
    return settle(state, Version(uid, ""), price, {}, {write.id for write in state.writes})


def start(state: ClaimState, uid: str, price: Usage, running: Usage) -> ClaimState | None:
    """Returns what the claim should hold if the object `uid` was seen to run, at any time.

    The result is None unless the claim is as the webhook has left it, for this object and at this price.
    """
    is_untouched = not (state.uid or state.running) and state.uids == {uid}
    return replace(state, running=running) if is_untouched and price == state.charged else None


@dataclass(slots=True)
class _Reservation:
    due: float
    answered: bool = False
    passed: bool = False


class Reservations:
    """Decides when the pending writes of one claim can no longer land.

    A hold begins when this replica first sees the write, and runs on its monotonic clock, so clocks
    need not agree. Time alone ends none: an etcd that was stalled can still commit what it was sent.
    The cluster must answer one read after the write's deadline, and another when the rest of the hold
    has passed since that answer.
    """

    def __init__(self, seconds: float) -> None:
        self._seconds = seconds
        self._reservations: dict[str, _Reservation] = {}

    def follow(self, ids: Iterable[str], instant: float) -> None:
        """Begins a hold for each new write in `ids`, and forgets the holds of all other writes."""
        due = instant + self._seconds * _DEADLINE_SHARE
        self._reservations = {
            each: self._reservations.get(each) or _Reservation(due) for each in ids
        }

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
        """Records a failed read. Each running hold then needs two answers again."""
        for reservation in self._reservations.values():
            reservation.answered = False

    @property
    def passed(self) -> set[str]:
        """The ids of the writes whose holds have ended."""
        return {each for each, reservation in self._reservations.items() if reservation.passed}

    @property
    def next_read(self) -> float | None:
        """The earliest time at which a read advances a hold, or None if no hold is running."""
        return min(
            (
                reservation.due
                for reservation in self._reservations.values()
                if not reservation.passed
            ),
            default=None,
        )
