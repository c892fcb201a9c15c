"""Chooses the report that the Usage or Bill view shows, and determines which of its rows the user can open."""

from collections.abc import Container, Sequence
from dataclasses import dataclass

from apis.garden.v1beta1.common.fields import quota_of
from apis.garden.v1beta1.common.quota_ref import QuotaRef
from apis.garden.v1beta1.reports.groupings import BY_NAMESPACE, BY_QUOTA, LABEL_PREFIX
from quotaapi.console.client.calls import if_allowed
from quotaapi.console.model.bill_values import Bill
from quotaapi.console.model.report_values import partial_note, scope_words
from quotaapi.console.model.usage_values import UsageReport
from quotaapi.console.readers import quota_reader
from quotaapi.console.text.names import full_name
from quotaapi.console.web.models.breakdowns import PERIOD_PARAMETERS, Filters, label_title
from quotaapi.console.web.models.tables import Cell
from quotaapi.console.web.readers import consumers
from quotaapi.console.web.visit import Visit


@dataclass(frozen=True)
class Breakdown[ReportT: (Bill, UsageReport)]:
    """The report that the Usage or Bill view displays, together with the view's filters.

    * `choices` are the reports that the user can choose from. A user who may only read some quotas has a
      separate report for each, and those can overlap.
    * `report` is the selected one.
    * `quotas` is used if the report is grouped by quota. It names the quotas whose rows link to their own
      details. If it is None, all rows do.
    """

    filters: Filters
    report: ReportT
    choices: Sequence[ReportT]
    quotas: Container[str] | None

    @property
    def title(self) -> str:
        """The heading of the first column."""
        return label_title(self.report.group_noun)

    @property
    def partial_note(self) -> str:
        """A sentence that says what the report covers if that is less than the filters ask for, or else empty."""
        return partial_note(scope_words(self.filters.quota, self.filters.namespace), [self.report.coverage])

    def name_cell(self, name: str) -> Cell:
        """Returns a cell with the name of one of the report's rows, linked to that row's details."""
        return Cell(name or f"(no {self.report.group_noun})", link=self._details(name))

    def link(self, **changes: str | None) -> str:
        """Returns the view's URL with some query parameters changed, for drilling down into a row.

        If this report is limited to a quota, the URL keeps that limit as a filter.
        """
        scope = {"quota": self.report.quota or None, "under": None}
        return self.filters.link(**(scope | changes))

    def _details(self, name: str) -> str:
        if self.report.group_by == BY_NAMESPACE:
            return self.link(namespace=name)
        if self.report.group_by == BY_QUOTA:
            return self.link(quota=name) if name and (self.quotas is None or name in self.quotas) else ""
        return self.link(label=f"{self.report.group_by.removeprefix(LABEL_PREFIX)}={name}")


async def choose[ReportT: (Bill, UsageReport)](
    visit: Visit, filters: Filters, reports: Sequence[ReportT], plural: str
) -> Breakdown[ReportT]:
    """Chooses among the parts of a report that the user may read. `plural` is its resource. Raises KubeError."""
    is_unknown = all(report.quota and not report.rows for report in reports)
    if filters.namespace and not filters.quota and is_unknown:
        # Fail if the user may not see the namespace, rather than making it look empty.
        await quota_reader.quotas_of_namespace(visit, filters.namespace)
    report = consumers.chosen(visit, reports)
    quotas = None
    names_descendants = report.quota and report.group_by == BY_QUOTA
    if names_descendants and not await visit.may("list", plural, report.namespace):
        quotas = {report.quota, *map(full_name, await quota_reader.stored_quotas(visit))}
    return Breakdown(filters, report, reports, quotas)


async def related_pages(visit: Visit, filters: Filters) -> dict[str, str]:
    """Returns a link to the detail view of the namespace or quota in the current filters.

    The result maps the link's title to its URL. It is empty if the user can't open that view.
    """
    namespace = filters.namespace
    quota = filters.quota
    if namespace:
        applied = await if_allowed(quota_reader.quotas_of_namespace(visit, namespace))
        return {"Namespace details": f"/namespaces/{namespace}"} if applied else {}
    if quota:
        owner, name = QuotaRef.parse(quota)
        if await if_allowed(visit.items("quotas", owner, f"metadata.name={name}")):
            return {"Quota details": f"/quotas/{quota}"}
    return {}


async def team_links(visit: Visit, namespace: str) -> dict[str, dict[str, str]]:
    """Returns the links to the reports that cover all namespaces of a team, by quota and then by title.

    They are for the quotas of `namespace` or, if that is empty, of the user's home. Administrators get none,
    because they reach those reports from the overview.
    """
    namespace = namespace or visit.home
    if visit.everywhere or not namespace:
        return {}
    period = {name: visit.query.get(name) for name in PERIOD_PARAMETERS}
    found = {}
    for quota in map(quota_of, await quota_reader.listed_applied(visit, namespace) or ()):
        links = {}
        if await visit.may("get", "quotas/usage", *quota):
            links["Limits"] = f"/quotas/{quota}"
            if await visit.may("get", "quotas/refusals", *quota):
                links["Refusals"] = f"/quotas/{quota}#refusals"
            links["Usage"] = f"/usage?quota={quota}"
        if await visit.may("get", "quotas/bill", *quota):
            links["Bill"] = Filters("/bill", {"quota": str(quota)}).link(**period)
        if links:
            found[str(quota)] = links
    return found
