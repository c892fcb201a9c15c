"""Defines how the meter tells `kubectl quota why` how much an object would be charged.

Users cannot compute this themselves, because they aren't allowed to read Meters. A warning is the only thing
that a webhook can return for an admitted request. So the meter adds a warning to any dry run whose field
manager is `kubectl-quota`. The warning has a fixed format. Its quantities are not rounded, and are in
canonical form:

    charged: cost=40m,count/pods=1,pods=1,requests.cpu=1

A dry run that a quota refuses gets the warning too, because the object may be meant to replace another one.
The format is documented in docs/reference/metering.md, and clients may rely on it.
"""

from typing import Final

from admission.quota.model.usage import Usage, decode, encode
from apis.meta.unstructured import text_at
from apis.meta.values import Object

FIELD_MANAGER: Final = "kubectl-quota"

ONLY_WARNS: Final = "action: Warn"
"""A second warning, which says that the meter would admit the object even if it exceeded a quota."""

_PREFIX: Final = "charged: "


def wants_quote(request: Object) -> bool:
    """Returns whether the request in an AdmissionReview is a dry run sent by the kubectl plugin."""
    is_plugin = text_at(request, "options", "fieldManager") == FIELD_MANAGER
    return is_plugin and bool(request.get("dryRun")) and not request.get("subResource")


def quote(usage: Usage) -> str:
    """Formats a charge as the warning that the kubectl plugin parses."""
    return _PREFIX + ",".join(map("=".join, sorted(encode(usage).items())))


def parse_quote(warning: str) -> Usage | None:
    """Parses the charge from a warning that `quote` produced. Returns None for any other warning."""
    if not warning.startswith(_PREFIX):
        return None
    try:
        return decode(dict(pair.split("=") for pair in warning.removeprefix(_PREFIX).split(",")))
    except ValueError:
        return None
