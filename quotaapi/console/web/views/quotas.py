"""The view that lists quotas.

This module also contains helpers for quota trees and Meters. The detail view uses those helpers too.
"""

from collections.abc import Sequence
from typing import Final, cast

from admission.meter_pricing.charged_metrics import meter_for
from apis.garden.v1beta1.budget import limited_metrics
from apis.garden.v1beta1.meter import PODS
from apis.garden.v1beta1.metric_names import COST
from apis.garden.v1beta1.quota import Scope
from apis.garden.v1beta1.wire.meter import RawMeter
from apis.garden.v1beta1.wire.quota import RawQuota
from quotaapi.console import reader
from quotaapi.console.bill_values import InUse
from quotaapi.console.calls import if_allowed
from quotaapi.console.division import Tree, read_tree
from quotaapi.console.fullness import Fullness, of_quota
from quotaapi.console.limits import is_shared
from quotaapi.console.names import namespace_and_name
from quotaapi.console.web.models.paging import LONG_PAGE
from quotaapi.console.web.models.quota_columns import in_tree_order, quota_columns
from quotaapi.console.web.models.tables import Table, table
from quotaapi.console.web.readers import present_usage
from quotaapi.console.web.visit import Screen, Visit

_MAX_DEPARTMENTS: Final = 10
"""The maximum number of departments to show, because each takes several API requests. The form for a new quota
offers all of them.
"""


async def index(visit: Visit) -> Screen:
    """Shows the list of quotas that the user manages."""
    quotas = await reader.own_quotas(visit)
    return Screen(
        "quotas",
        quotas=await quota_table(visit, quotas),
        departments=await read_departments(visit, quotas),
        may_create=await visit.may("create", "quotas", visit.home),
    )


async def quota_table(visit: Visit, quotas: Sequence[RawQuota]) -> Table[Fullness]:
    """Returns the table of Quotas with their limits and usage."""
    in_namespaces = await reader.namespaces_of(
        visit, [quota for quota in quotas if not is_shared(quota)]
    )
    now = visit.clock()
    rows = [
        of_quota(quota, in_namespaces.get(namespace_and_name(quota)), now, visit.currency)
        for quota in in_tree_order(quotas)
    ]
    usage = await present_usage.of_quotas(visit, quotas) if quotas else {}
    return table(
        "quotas", quota_columns(usage, visit.currency), rows, visit.query, page_size=LONG_PAGE
    )


async def read_departments(
    visit: Visit, quotas: Sequence[RawQuota]
) -> dict[str, tuple[Tree | None, InUse | None]]:
    """Returns the tree and the current usage of each of the user's department quotas.

    A quota counts as a department quota if the user may create children under it, but can't list it. Such a
    user is typically a department admin. The result is keyed by each quota's `namespace/name`. The tree and
    the usage are None if the user may not read them.
    """
    listed = set(map(namespace_and_name, quotas))
    keys = [key for key in await reader.divisible_quotas(visit) if key not in listed]
    departments = {}
    for key in keys[:_MAX_DEPARTMENTS]:
        bill = await present_usage.of_quota(visit, key)
        in_use = bill.in_use_total if bill else None
        departments["/".join(key)] = (await read_tree(visit, key), in_use)
    return departments


async def shown(visit: Visit, tree: Tree) -> tuple[Tree, bool]:
    """Returns the quota tree together with a flag. The flag says whether the user may create child quotas
    under the tree's root.
    """
    return tree, await visit.may("divide", "quotas", *tree.root.key)


async def may_divide(visit: Visit, quota: RawQuota) -> bool:
    """Returns whether the user may create child quotas under `quota`."""
    is_divisible = quota["spec"]["scope"] == Scope.SHARED
    return is_divisible and await visit.may("divide", "quotas", *namespace_and_name(quota))


async def meters_of(visit: Visit, quota: RawQuota) -> list[RawMeter] | None:
    """Returns the Meters that measure a quota's metrics, or None if the user may not list Meters.

    It assumes that each Meter is named after the resource that it counts. For example, for `requests.cpu` it
    looks for a Meter called `pods`.
    """
    meters = cast("list[RawMeter] | None", await if_allowed(visit.items("meters")))
    needed = {
        PODS if metric == COST else meter_for(metric) for metric in limited_metrics(quota["spec"])
    }
    return meters and [meter for meter in meters if meter["metadata"]["name"] in needed]
