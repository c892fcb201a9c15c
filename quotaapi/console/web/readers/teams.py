"""Reads this month's bill, grouped by team, for the overview. The number of API requests doesn't depend on
the number of teams.
"""

from collections.abc import Container, Sequence
from dataclasses import dataclass
from functools import partial
from urllib.parse import urlencode

from apis.garden.v1beta1.bill import BY_TEAM
from apis.garden.v1beta1.wire.quota import RawQuota
from quotaapi.console.bill_values import Bill
from quotaapi.console.bills import BillQuery, read_bills, scope_of
from quotaapi.console.calls import if_allowed
from quotaapi.console.names import full_name
from quotaapi.console.refusals import RefusalQuery, count_by_team
from quotaapi.console.web.models.month_chart import MonthChart, month_chart
from quotaapi.console.web.models.paging import LONG_PAGE
from quotaapi.console.web.models.tables import Table, table
from quotaapi.console.web.models.team_table import TeamRow, team_columns, team_rows
from quotaapi.console.web.readers import consumers
from quotaapi.console.web.visit import Visit


@dataclass(frozen=True, slots=True)
class TeamsOverview:
    """The chart and the table of teams that the overview shows.

    `choices` are the bills that the user may read. `bill` is the selected one, on which the chart and the
    table are based.
    """

    bill: Bill
    choices: Sequence[Bill]
    chart: MonthChart | None
    table: Table[TeamRow]


async def read_teams(visit: Visit, quotas: Sequence[RawQuota]) -> TeamsOverview | None:
    """Reads the overview of teams, or returns None if the user may not read any bill.

    `quotas` are the quotas whose detail views the user can open.
    """
    query = BillQuery(group_by=BY_TEAM, outlook=True)
    if not (bills := await if_allowed(read_bills(visit, query, past=True))):
        return None
    bill = await consumers.with_present_usage(visit, consumers.chosen(visit, bills))
    scope = scope_of(bill)
    asked = RefusalQuery(quota=scope.quota, namespace=scope.namespace)
    rows = team_rows(bill, await if_allowed(count_by_team(visit, asked)) or {})
    columns = team_columns(bill, rows, partial(_link, bill, set(map(full_name, quotas))))
    shown = table("teams", columns, rows, visit.query, page_size=LONG_PAGE)
    return TeamsOverview(bill, bills, month_chart(bill), shown)


def _link(bill: Bill, quotas: Container[str], row: TeamRow) -> str:
    """Returns the URL of the detail view for a team's quota or namespace.

    If the user can't open that view, this returns the URL of the team's usage or bill instead.
    """
    if row.is_quota and row.name in quotas:
        return f"/quotas/{row.name}"
    if not row.is_quota and row.team and (not bill.quota or row.team.quota in quotas):
        return f"/namespaces/{row.name}"
    filters = {"quota": row.name} if row.is_quota else {"quota": bill.quota, "namespace": row.name}
    query = urlencode({name: value for name, value in filters.items() if value}, safe="/")
    return f"/usage?{query}" if row.team else f"/bill?{query}"
