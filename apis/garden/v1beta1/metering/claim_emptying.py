"""How to empty a cluster's claim before it is released.

If someone else's finalizer keeps a released claim, it would go on counting and spending, and no meter would ever lower
it. So the meter, `quotaapi meter --uninstall` and the server's controllers all empty such a claim first.

That takes two writes, because the status is a subresource. Each must be conditional on the claim's resourceVersion,
since a meter may have reserved quota in the claim again.
"""

from typing import Final, NamedTuple

from apis.garden.v1beta1.metering.claim_owners import RESERVATIONS
from apis.meta.unstructured import at
from apis.meta.values import Object


class EmptyingStep(NamedTuple):
    """A merge patch that only removes fields. `subresource` is empty for the claim itself."""

    subresource: str
    patch: Object

    def is_needed(self, claim: Object) -> bool:
        return _removes_something(self.patch, claim)


EMPTYING_STEPS: Final = (
    EmptyingStep("status", {"status": {"observed": None, "running": None}}),
    EmptyingStep("", {"metadata": {"annotations": {RESERVATIONS: None}}, "spec": {"metrics": None}}),
)
"""The status comes first, so that a claim has stopped spending even if the second write fails."""


def _removes_something(patch: Object | None, value: object) -> bool:
    if patch is None:
        return bool(value)
    return any(_removes_something(part, at(value, field)) for field, part in patch.items())
