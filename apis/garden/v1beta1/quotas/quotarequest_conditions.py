"""The phases of a QuotaRequest, and the conditions that report them to other tools.

`Granted` is meant for `kubectl wait`. `Reconciling` and `Stalled` follow the kstatus conventions, which Helm
and Flux use to decide whether an object is in progress or has failed. Each of these two is only present while
it is true.
"""

from collections.abc import Mapping
from typing import Any, Final

from apis.meta.values import Object

PENDING: Final = "Pending"
GRANTED: Final = "Granted"
DENIED: Final = "Denied"
EXPIRED: Final = "Expired"

REVOKED: Final = "Revoked"
"""The reason of the conditions if a request was denied after it had been granted. Any other reason is the phase."""

_STATUSES: Final = {
    PENDING: {GRANTED: "Unknown", "Reconciling": "True"},
    GRANTED: {GRANTED: "True"},
    DENIED: {GRANTED: "False", "Stalled": "True"},
    EXPIRED: {GRANTED: "False", "Stalled": "True"},
}
"""Maps each phase to the condition types that it has, and their statuses."""

_MAX_MESSAGE_LENGTH: Final = 256


def outcome_of(status: Mapping[str, Any]) -> str:
    """Returns the phase in a QuotaRequest's status, or `REVOKED` if its grant was taken back."""
    is_revoked = any(condition.get("reason") == REVOKED for condition in status.get("conditions", ()))
    return REVOKED if is_revoked else status.get("phase", "")


def phase_fields(before: Mapping[str, Any], phase: str, message: str, timestamp: str, reason: str = "") -> Object:
    """Returns the `phase` and `conditions` status fields for a QuotaRequest that enters `phase`.

    `before` is its previous status, and `timestamp` is the current time in RFC 3339 format.
    """
    if len(message) > _MAX_MESSAGE_LENGTH:
        message = f"{message[: _MAX_MESSAGE_LENGTH - 1]}…"
    since = {
        (condition["type"], condition["status"]): condition["lastTransitionTime"]
        for condition in before.get("conditions", ())
    }
    conditions = [
        {
            "type": name,
            "status": value,
            "lastTransitionTime": since.get((name, value), timestamp),
            "lastUpdateTime": timestamp,
            "reason": reason or phase,
            "message": message,
        }
        for name, value in _STATUSES[phase].items()
    ]
    return {"phase": phase, "conditions": conditions}
