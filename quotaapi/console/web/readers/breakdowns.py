"""Reads the bill for the Usage and Bill views, and determines which of its rows the user can open."""

from collections.abc import Container, Sequence
from dataclasses import dataclass

from apis.garden.v1beta1.bill import BY_NAMESPACE, BY_QUOTA, LABEL_PREFIX
from quotaapi.console import reader
from quotaapi.console.bill_values import Bill
from quotaapi.console.bills import BillQuery, read_bills
from quotaapi.console.calls import if_allowed
from quotaapi.console.names import full_name
from quotaapi.console.web.models.breakdowns import Filters, label_title
from quotaapi.console.web.models.tables import Cell
from quotaapi.console.web.readers import consumers
from quotaapi.console.web.visit import Visit


@dataclass(frozen=True, slots=True)
class Breakdown:
    """The bill that the Usage or Bill view displays, together with the view's filters.

    * `choices` are the bills that the user can choose from. A user who may only read some quotas has a
      separate bill for each, and those bills can overlap.
    * `bill` is the selected one.
    * `quotas` is used if the bill is grouped by quota. It names the quotas whose rows link to their own
      bills. If it is None, all rows do.
    """

    filters: Filters
    bill: Bill
    choices: Sequence[Bill]
    quotas: Container[str] | None

    @property
    def title(self) -> str:
        """The heading of the first column."""
        return label_title(self.bill.group_noun)

    def name_cell(self, name: str) -> Cell:
        """Returns a cell with the name of one of the bill's rows, linked to that row's details."""
        return Cell(name or f"(no {self.bill.group_noun})", link=self._details(name))

    def link(self, **changes: str | None) -> str:
        """Returns the view's URL with some query parameters changed, for drilling down into a row.

        If this bill is limited to a quota, the URL keeps that limit as a filter.
        """
        scope = {"quota": self.bill.quota or None, "under": None}
        return self.filters.link(**(scope | changes))

    def _details(self, name: str) -> str:
        if self.bill.group_by == BY_NAMESPACE:
            return self.link(namespace=name)
        if self.bill.group_by == BY_QUOTA:
            return self.link(quota=name) if self.quotas is None or name in self.quotas else ""
        return self.link(label=f"{self.bill.group_by.removeprefix(LABEL_PREFIX)}={name}")


async def read(visit: Visit, filters: Filters, query: BillQuery, *, past: bool) -> Breakdown:
    """Reads the bill for a query, or as much of it as the user may see. Raises KubeError."""
    bills = await read_bills(visit, query, past=past)
    is_unknown = all(bill.quota and not (bill.rows or bill.in_use) for bill in bills)
    if query.namespace and not query.quota and is_unknown:
        # Fail if the user may not see the namespace, rather than making it look empty.
        await reader.quotas_of_namespace(visit, query.namespace)
    bill = consumers.chosen(visit, bills)
    quotas = None
    names_descendants = bill.quota and bill.group_by == BY_QUOTA
    if names_descendants and not await visit.may("list", "bills", bill.namespace):
        quotas = {bill.quota, *map(full_name, await reader.own_quotas(visit))}
    return Breakdown(filters, bill, bills, quotas)


async def related_pages(visit: Visit, found: Breakdown) -> dict[str, str]:
    """Returns a link to the detail view of the namespace or quota in the current filters.

    The result maps the link's title to its URL. It is empty if the user can't open that view.
    """
    namespace = found.filters.namespace
    quota = found.filters.quota
    if namespace:
        applied = await if_allowed(reader.quotas_of_namespace(visit, namespace))
        return {"Namespace details": f"/namespaces/{namespace}"} if applied else {}
    if quota:
        owner, _, name = quota.partition("/")
        if await if_allowed(visit.items("quotas", owner, f"metadata.name={name}")):
            return {"Quota details": f"/quotas/{quota}"}
    return {}
