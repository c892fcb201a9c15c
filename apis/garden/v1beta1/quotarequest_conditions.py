"""The phases of a QuotaRequest, and the conditions that express them for tools.

`Granted` is for `kubectl wait`. `Reconciling` and `Stalled` follow kstatus, by which Helm and Flux decide whether an
object is in progress or has failed: each is present only while it is true.
"""

from collections.abc import Mapping
from typing import Any, Final

from apis.meta.values import Object

PENDING: Final = "Pending"
GRANTED: Final = "Granted"
DENIED: Final = "Denied"
EXPIRED: Final = "Expired"

_STATUSES: Final = {
    PENDING: {GRANTED: "Unknown", "Reconciling": "True"},
    GRANTED: {GRANTED: "True"},
    DENIED: {GRANTED: "False", "Stalled": "True"},
    EXPIRED: {GRANTED: "False", "Stalled": "True"},
}
"""The status of each type of condition, by phase."""

_MAX_MESSAGE_LENGTH: Final = 256


def phase_fields(before: Mapping[str, Any], phase: str, message: str, timestamp: str) -> Object:
    """Returns `phase` and `conditions` for a request whose status was `before`. `timestamp` is an RFC 3339 time."""
    if len(message) > _MAX_MESSAGE_LENGTH:
        message = f"{message[: _MAX_MESSAGE_LENGTH - 1]}…"
    since = {
        (each["type"], each["status"]): each["lastTransitionTime"]
        for each in before.get("conditions", ())
    }
    conditions = [
        {
            "type": name,
            "status": value,
            "lastTransitionTime": since.get((name, value), timestamp),
            "lastUpdateTime": timestamp,
            "reason": phase,
            "message": message,
        }
        for name, value in _STATUSES[phase].items()
    ]
    return {"phase": phase, "conditions": conditions}
