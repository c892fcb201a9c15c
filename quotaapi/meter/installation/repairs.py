"""Keeps the meter from fighting with other programs that rewrite its webhook configuration.

Some platforms and policy engines edit every webhook in a cluster. The meter can't accept such an edit, because it
can't tell which requests would then bypass the quotas. So it restores its configuration. But if the other program
insists, a tight loop would only burden kube-apiserver. After a few repairs, the meter therefore slows down, and
reports who is undoing them. A change to the meter's own settings is never delayed.
"""

from collections.abc import Mapping
from typing import Final

from apis.meta.token_bucket import TokenBucket
from apis.meta.unstructured import at, list_at, text_at
from apis.meta.values import Object

FIELD_MANAGER: Final = "quotaapi-meter"

OPT_OUTS: Final[Mapping[str, str]] = {"admissions.enforcer/disabled": "true"}
"""The annotations that ask a platform to leave a webhook configuration alone. This one is for AKS."""

QUICK_REPAIRS: Final = 5
PAUSE_SECONDS: Final = 60.0
"""The time between repairs once the quick ones are used up."""


class Repairs:
    """Limits how often one replica restores the webhook configuration."""

    def __init__(self) -> None:
        self._bucket = TokenBucket(rate=1 / PAUSE_SECONDS, burst=QUICK_REPAIRS - 1)

    def begin(self, stored: Object, instant: float) -> str:
        """Counts a repair of `stored` and returns an empty string, or returns the reason why it has to wait."""
        name = stored["metadata"]["name"]
        if self._bucket.delay(instant):
            return (
                f"{_editor(stored)} keeps changing the ValidatingWebhookConfiguration {name}, so the meter only "
                f"restores it every {PAUSE_SECONDS:g} s: make that program ignore this configuration"
            )
        self._bucket.charge(1, instant)
        return ""


def _editor(stored: Object) -> str:
    """Names the program that has last edited the webhooks. A program that only removes fields leaves no trace."""
    others = [
        entry
        for entry in list_at(stored, "metadata", "managedFields")
        if entry.get("manager") != FIELD_MANAGER and at(entry, "fieldsV1", "f:webhooks")
    ]
    latest = max(others, key=lambda entry: text_at(entry, "time"), default=None)
    return text_at(latest, "manager") or "another program, or a meter with other settings,"
