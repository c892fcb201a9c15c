"""Chooses the machine types that a refusal recommends. The CloudProfile and all quotas must accept them."""

from collections.abc import Iterable, Sequence

from admission.quota.model.views import QuotaView
from admission.shoots.prices.demand import demand_of
from admission.shoots.prices.price_lists import NOTHING_LISTED, PriceList, of_record, retired_machines
from apis.meta.field_errors import ErrorType, FieldError, not_supported
from apis.meta.storage.record import Record
from apis.meta.values import Object


def suggested_types(shoot: Object, profile: Record | None, quotas: Iterable[QuotaView]) -> set[str]:
    """Returns the types that all quotas allow, except those that are retired. One quota must have `machineTypes`."""
    first, *others = (quota.machine_types for quota in quotas if quota.machine_types is not None)
    return set(first).intersection(*others) - retired_machines([_listed(shoot, profile)])


def with_allowed_types(
    errors: Sequence[FieldError], shoot: Object, profile: Record | None, quotas: Iterable[QuotaView]
) -> list[FieldError]:
    """Returns the errors about a profile's types, without recommending a machine type that a quota forbids."""
    allowed = (quota.machine_types for quota in quotas if quota.machine_types is not None)
    suggested = sorted(set(_listed(shoot, profile).usable_machines()).intersection(*allowed))
    asked = {f"{pool.path}.machineType": pool.machine_type for pool in demand_of(shoot).pools}
    return [
        not_supported(error.field, asked[error.field], suggested)
        if error.type is ErrorType.NOT_SUPPORTED and error.field in asked
        else error
        for error in errors
    ]


def _listed(shoot: Object, profile: Record | None) -> PriceList:
    return of_record(profile).get(demand_of(shoot).provider, NOTHING_LISTED) if profile else NOTHING_LISTED
