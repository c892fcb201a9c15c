"""Decides whether a shoot is *asleep*: it keeps its charge, because it can wake up, but spends nothing.

The tenant sets `spec.hibernation.enabled`, and the provisioner reports `status.hibernated`. Both must be true, but
that isn't enough, because the status lags behind. A tenant could wake a shoot and enable hibernation again at once,
and the machines would start while the status still describes the previous hibernation.

So a shoot only falls asleep through a fresh report. Either `status.hibernated` has just become true, or
`status.observedGeneration` shows that the provisioner has seen the current spec. The stored charge remembers the
result, in the same way as for a pending pod (`admission.quota.model.usage.adjustments`).
"""

from admission.quota.model.line_items import encode_items
from admission.quota.model.usage import adjustments, decode, encode, rate_of
from admission.shoots.prices.charges import ShootCharge
from apis.meta.storage.record import Header
from apis.meta.unstructured import at, own_namespace, text_at
from apis.meta.values import Object


def is_hibernated(shoot: Object | None) -> bool:
    """Reports whether both the spec and the status say that a shoot is hibernated."""
    return at(shoot, "spec", "hibernation", "enabled") is True and _is_reported(shoot)


def may_change_spending(shoot: Object, old: Object) -> bool:
    """Reports whether an update can wake a shoot or put it to sleep."""
    return is_hibernated(shoot) != is_hibernated(old) or (is_hibernated(shoot) and _is_fresh(shoot, old))


def header_of(priced: ShootCharge, shoot: Object, old: Object | None, stored: Header) -> Header:
    """Returns the header to store with a shoot. `old` and `stored` are the shoot and its header before the change."""
    if old is not None and is_hibernated(shoot):
        was_asleep = not rate_of(decode(stored.charge))
        if was_asleep or _is_fresh(shoot, old):
            charge = priced.charge | encode(adjustments(priced.nanos, {}))
            return Header(charge=charge, prices=priced.prices)
    items = priced.line_items(f"{own_namespace(shoot)}/{text_at(shoot, 'metadata', 'name')}")
    return Header(charge=priced.charge, prices=priced.prices, items=encode_items(items) or None)


def _is_reported(shoot: Object | None) -> bool:
    return at(shoot, "status", "hibernated") is True


def _is_fresh(shoot: Object, old: Object) -> bool:
    return not _is_reported(old) or at(shoot, "status", "observedGeneration") == shoot["metadata"].get("generation", 0)
