"""The parsed query parameters of a request for a UsageReport."""

from collections.abc import Collection
from datetime import datetime

from apis.meta.types.selectors import FieldSelector
from apis.meta.values import valueclass
from quotaapi.quotaserver.computed.bill_query import ParsedBillQuery
from quotaapi.quotaserver.computed.refusal_query import RefusalQuery

Position = tuple[str, ...]
"""The sort key of an item within its list, which is also used for pagination.

For an object, it consists of the namespace, the resource and the name. For a namespace, it is just the name.
For a group, it consists of the parts of the group's name. If the list is sorted by a metric, the key begins
with a value that is derived from the item's amount.
"""


@valueclass
class UsageQuery:
    """The parsed request for one page of a UsageReport.

    `expires_before` is None if that filter isn't used, and `bill` is None if no bill was requested.
    `group_by`, `within` and `sort_by` are empty if they weren't given.

    A report consists of several lists, followed by the bill. `start` names the part in which this page
    begins, which is one of the lists or the bill. In a list, the page begins after the item whose sort
    key is `after`.
    """

    now: datetime
    namespace: str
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
