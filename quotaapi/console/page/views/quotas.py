"""The list of quotas, and what it shares with the page of one: trees, and the Meters that a quota needs."""

from admission.meter_pricing.charged_metrics import meter_for
from apis.garden.v1beta1.budget import limited_metrics
from apis.garden.v1beta1.meter import PODS
from apis.garden.v1beta1.metric_names import COST
from apis.garden.v1beta1.quota import Scope
from apis.meta.values import Object
from quotaapi.console import reader
from quotaapi.console.calls import if_allowed
from quotaapi.console.division import Tree, read_trees
from quotaapi.console.fullness import of_quota
from quotaapi.console.limits import is_shared
from quotaapi.console.names import key_of
from quotaapi.console.page.models.object_columns import QUOTA_COLUMNS
from quotaapi.console.page.models.tables import table
from quotaapi.console.page.visit import Screen, Visit


async def index(visit: Visit) -> Screen:
    quotas = await reader.own_quotas(visit)
    projects = await reader.projects_of(visit, [it for it in quotas if not is_shared(it)])
    rows = [of_quota(it, projects.get(key_of(it)), visit.clock(), visit.currency) for it in quotas]
    return Screen(
        "quotas",
        quotas=table("quotas", QUOTA_COLUMNS, rows, visit.query, order="name"),
        trees=[await shown(visit, it) for it in await read_trees(visit, quotas)],
        may_create=await visit.may("create", "quotas", visit.home),
    )


async def shown(visit: Visit, tree: Tree) -> tuple[Tree, bool]:
    """Returns a tree, and whether the visitor may divide its root."""
    return tree, await visit.may("divide", "quotas", *tree.root.key)


async def may_divide(visit: Visit, quota: Object) -> bool:
    is_divisible = quota["spec"]["scope"] == Scope.SHARED
    return is_divisible and await visit.may("divide", "quotas", *key_of(quota))


async def meters_of(visit: Visit, quota: Object) -> list[Object] | None:
    """Returns the Meters that exist for a quota's metrics, going by their names, or None if they may not be listed."""
    meters = await if_allowed(visit.items("meters"))
    needed = {PODS if it == COST else meter_for(it) for it in limited_metrics(quota["spec"])}
    return meters and [each for each in meters if each["metadata"]["name"] in needed]
