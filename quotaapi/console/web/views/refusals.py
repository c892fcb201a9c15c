"""The view that lists a team's refusals. Users open it by clicking the number of refusals in the overview."""

from collections.abc import Callable
from urllib.parse import urlencode

from quotaapi.console.calls import ConsoleError
from quotaapi.console.names import namespace_and_name
from quotaapi.console.reader import QuotaKey, own_quotas
from quotaapi.console.refusals import RefusalCount, RefusalQuery, count_by_team
from quotaapi.console.web.models.columns import namespace_cell
from quotaapi.console.web.models.tables import Cell
from quotaapi.console.web.readers import enforcement
from quotaapi.console.web.visit import Screen, Visit


async def of_team(visit: Visit) -> Screen:
    """Shows the recent refusals of the team in the query parameter `team`, whichever quota caused them.

    If the overview was limited to a quota or a namespace, the parameters `quota` and `namespace` repeat that
    filter. The server needs them to arrive at the same teams.
    """
    if not (team := visit.query.get("team", "")):
        raise ConsoleError("To see a team's refusals, click their number in the overview.", 404)
    quota_namespace, _, quota_name = visit.query.get("quota", "").partition("/")
    query = RefusalQuery(
        quota=(quota_namespace, quota_name) if quota_name else None,
        namespace=visit.query.get("namespace", ""),
        team=team,
    )
    counts = await count_by_team(visit, query)
    return Screen(
        "refusals",
        team=team,
        quota="/".join(query.quota or ()),
        count=counts.get(team, RefusalCount()),
        refusals=await enforcement.refusals(
            visit, query, await _namespace_cells(visit, query.quota)
        ),
    )


async def _namespace_cells(visit: Visit, quota: QuotaKey | None) -> Callable[[str], Cell]:
    """Returns a function that links a namespace's name to a view that the user can open.

    A department admin may read the usage of their department's quota, but usually can't open the detail views
    of its namespaces. Their links lead to the namespace's usage under that quota instead.
    """
    if quota is None or quota in map(namespace_and_name, await own_quotas(visit)):
        return namespace_cell

    def usage_cell(namespace: str) -> Cell:
        filters = urlencode({"quota": "/".join(quota), "namespace": namespace}, safe="/")
        return Cell(namespace, link=f"/usage?{filters}")

    return usage_cell
