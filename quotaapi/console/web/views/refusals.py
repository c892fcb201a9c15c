"""The view that lists a team's refusals. Users open it by clicking the number of refusals in the overview."""

from quotaapi.console.calls import ConsoleError
from quotaapi.console.refusals import RefusalCount, RefusalQuery, count_by_team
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
        refusals=await enforcement.refusals(visit, query),
    )
