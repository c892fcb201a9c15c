"""The condition `Ready` of a quota with a selector: every namespace follows its present selector.

The write that sets or changes the selector makes it False, and the leader makes it True. Both the condition
and the status have an `observedGeneration`, so `kubectl wait` and tools that use kstatus need no configuration.
"""

from collections.abc import Mapping, Sequence
from datetime import datetime
from typing import Final

from admission.quota.balances import Balances
from admission.quota.dependencies import RequiredKeys
from admission.quota.division import Detachment
from admission.quota.selection import MAX_QUOTAS
from apis.garden.v1beta1.quota import MAX_CHILDREN, MAX_DEPTH, READY, ready_condition
from apis.meta.storage.record import Record, encode_body
from apis.meta.storage.transaction import Snapshot
from apis.meta.types.times import format_rfc3339
from apis.meta.values import Object

_MAX_NAMED_NAMESPACES: Final = 10

PROGRESSING: Final[Object] = {
    "status": "False",
    "reason": "Progressing",
    "message": "the selector is being applied to the namespaces",
}
APPLIED: Final[Object] = {
    "status": "True",
    "reason": "SelectorApplied",
    "message": "the quota applies to all namespaces that it selects",
}

# They name no quota: the readers of a child may know nothing about the ancestors of its parent.
_DETACHMENTS: Final = {
    Detachment.PARENT_NOT_FOUND: "spec.parentRef names no quota of scope shared",
    Detachment.TOO_MANY_CHILDREN: f"its parent has {MAX_CHILDREN} older children, and may have no more",
    Detachment.CYCLE: "it is its own ancestor",
    Detachment.TOO_DEEP: f"a divided quota may have {MAX_DEPTH} levels, and its parent is on the last",
    Detachment.PARENT_DETACHED: "its parent selects nothing; the parent's condition Ready says why",
}


def detached(reason: Detachment) -> Object:
    """Returns the condition of a child that is not attached to a root."""
    message = f"the quota selects nothing, because {_DETACHMENTS[reason]}"
    return {"status": "False", "reason": reason.value, "message": message}


def too_many_quotas(namespaces: Sequence[str]) -> Object:
    """Returns the condition of a quota that is left out of the selections of `namespaces`."""
    named = ", ".join(sorted(namespaces)[:_MAX_NAMED_NAMESPACES])
    if (more := len(namespaces) - _MAX_NAMED_NAMESPACES) > 0:
        named += f" and {more} more"
    return {
        "status": "False",
        "reason": "TooManyQuotas",
        "message": f"more than {MAX_QUOTAS} quotas select these namespaces, so this one does not count "
        f"them, and nothing in them can grow: {named}",
    }


def set_ready(quota: Object, before: Object | None, state: Object, now: datetime) -> None:
    """Sets the condition to the status, reason and message of `state`. `before` is the stored condition."""
    generation = quota["metadata"].get("generation", 1)
    since = format_rfc3339(now)
    if before is not None and before["status"] == state["status"]:
        since = before["lastTransitionTime"]
    condition = {
        "type": READY,
        "status": state["status"],
        "observedGeneration": generation,
        "lastTransitionTime": since,
        "reason": state["reason"],
        "message": state["message"],
    }
    status = quota["status"] = quota.get("status") or {}
    others = [each for each in status.get("conditions") or () if each.get("type") != READY]
    status["conditions"] = [*others, condition]
    status["observedGeneration"] = generation


class ReadinessChange:
    """Sets the condition `Ready` of a quota, unless its spec differs from the one in `seen`."""

    goes_alone = True
    size_bytes = 0

    def __init__(self, seen: Record, state: Object) -> None:
        self.key = seen.key
        self._seen = seen.object()
        self._state = state

    @property
    def is_needed(self) -> bool:
        return not self._state.items() <= (ready_condition(self._seen) or {}).items()

    def required_keys(self, _known: Mapping[str, Snapshot], /) -> RequiredKeys:
        return RequiredKeys(frozenset((self.key,)))

    def apply(self, balances: Balances, *, enter: bool) -> None:
        record = balances.read(self.key)
        if record is None or not enter:
            return
        quota = record.object()
        if all(
            quota["metadata"].get(f) == self._seen["metadata"].get(f) for f in ("uid", "generation")
        ):
            set_ready(quota, ready_condition(quota), self._state, balances.dependencies.clock())
            balances.put(self.key, encode_body(quota), record.header)
