"""The parsed query parameters of a request for a UsageReport."""

from collections.abc import Collection
from datetime import datetime

from apis.meta.types.selectors import FieldSelector
from apis.meta.values import valueclass
from quotaapi.quotaserver.computed.bill_query import ParsedBillQuery
from quotaapi.quotaserver.computed.refusal_query import RefusalQuery

Position = tuple[str, ...]
"""The sort key of an item within its list, which is also used for pagination.

It consists of the item's namespace, resource and name, or only the namespace if the item is a namespace. For
a group, it consists of the parts of the group's name. In a sorted list, the rank of the item's amount comes
first.
"""


@valueclass
class UsageQuery:
    """The parsed request for one page of a UsageReport.

    `expires_before` is None if that filter isn't used, and `bill` is None if no bill was requested.
    `group_by`, `within` and `sort_by` are empty if they weren't given.

    The page begins in the list named `start`, after the position `after`. If `start` names the bill, earlier
    pages have already returned all the lists.
    """

    now: datetime
    project: str
    bill: ParsedBillQuery | None
    expires_before: datetime | None
    fields: FieldSelector
    group_by: str
    within: str
    sort_by: str
    include: Collection[str]
    limit: int
    start: str
    after: Position
    refusals: RefusalQuery | None = None
    """If this is set, the report contains only refusals."""
