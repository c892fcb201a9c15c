"""How the meter tells `kubectl quota why` what an object would be charged. Members cannot read Meters to compute that.

A warning is all that a webhook can return with an admitted write. So a dry run with the field manager `kubectl-quota`
gets one in a fixed form, with exact canonical quantities as in `apis.garden.v1beta1.refusal_causes`:

    charged: cost=40m,count/pods=1,pods=1,requests.cpu=1

docs/reference/metering.md promises this form.
"""

from typing import Final

from admission.quota.usage import Usage, decode, encode
from apis.meta.unstructured import text_at
from apis.meta.values import Object

FIELD_MANAGER: Final = "kubectl-quota"

_PREFIX: Final = "charged: "


def wants_quote(request: Object) -> bool:
    """Reports whether the request of an AdmissionReview is a dry run of the plugin."""
    is_plugin = text_at(request, "options", "fieldManager") == FIELD_MANAGER
    return is_plugin and bool(request.get("dryRun")) and not request.get("subResource")


def quote(usage: Usage) -> str:
    """Returns the warning for a charge."""
    return _PREFIX + ",".join(map("=".join, sorted(encode(usage).items())))


def parse_quote(warning: str) -> Usage | None:
    """Returns the charge in a warning, or None if the warning has another form."""
    if not warning.startswith(_PREFIX):
        return None
    try:
        return decode(dict(each.split("=") for each in warning.removeprefix(_PREFIX).split(",")))
    except ValueError:
        return None
