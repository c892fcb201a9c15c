"""Chooses the types that a refusal or a warning recommends. The CloudProfile and all quotas must accept them."""

from collections.abc import Sequence

from admission.quota.model.views import QuotaView
from admission.shoots.prices.demand import demand_of
from admission.shoots.prices.price_lists import NOTHING_LISTED, PriceList, of_record
from apis.garden.v1beta1.common.fields import Action
from apis.garden.v1beta1.common.metric_names import COST
from apis.meta.field_errors import ErrorType, FieldError, not_supported
from apis.meta.storage.record import Record
from apis.meta.values import Object


def accepted_machines(listed: PriceList, quotas: Sequence[QuotaView]) -> set[str]:
    """Returns the usable machine types that all quotas allow. If one limits cost, they must also have a price."""
    needs_price = _needs_price(quotas)
    offered = {
        name for name in listed.usable_machines() if not needs_price or listed.machines[name].per_hour is not None
    }
    return offered.intersection(*(quota.machine_types for quota in quotas if quota.machine_types is not None))


def suggested_types(shoot: Object, profile: Record | None, quotas: Sequence[QuotaView]) -> set[str]:
    """Returns the machine types that a Shoot could use instead of a forbidden one."""
    return accepted_machines(_listed(shoot, profile), quotas)


def with_allowed_types(
    errors: Sequence[FieldError], shoot: Object, profile: Record | None, quotas: Sequence[QuotaView]
) -> list[FieldError]:
    """Returns the errors about a profile's types, without recommending a type that a quota would refuse."""
    listed = _listed(shoot, profile)
    machines = sorted(accepted_machines(listed, quotas))
    volumes = listed.usable_volumes()
    if _needs_price(quotas):
        volumes = [name for name in volumes if listed.volumes[name].per_gibi_hour is not None]

    choices = {}
    for pool in demand_of(shoot).pools:
        choices[f"{pool.path}.machineType"] = pool.machine_type, machines
        choices[f"{pool.path}.volumeType"] = pool.volume_type, volumes
    return [
        not_supported(error.field, *choices[error.field])
        if error.type is ErrorType.NOT_SUPPORTED and error.field in choices
        else error
        for error in errors
    ]


def _needs_price(quotas: Sequence[QuotaView]) -> bool:
    return any(quota.restricts(COST) and quota.action is Action.DENY for quota in quotas)


def _listed(shoot: Object, profile: Record | None) -> PriceList:
    return of_record(profile).get(demand_of(shoot).provider, NOTHING_LISTED) if profile else NOTHING_LISTED
