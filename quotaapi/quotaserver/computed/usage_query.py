"""The decoded parameters of a request for a UsageReport."""

from collections.abc import Collection
from datetime import datetime

from apis.meta.types.selectors import FieldSelector
from apis.meta.values import valueclass
from quotaapi.quotaserver.computed.bill_query import ParsedBillQuery
from quotaapi.quotaserver.computed.refusal_query import RefusalQuery

Position = tuple[str, ...]
"""The place of an item in its list: its project and, unless it is one, its resource and name.

A group has the parts of its name instead. In a sorted list, the rank of the item's amount comes first.
"""


@valueclass
class UsageQuery:
    """The parameters of a request. `expires_before` is None if it filters nothing, and `bill` if no bill is included.

    `group_by`, `within` and `sort_by` are empty if they were not given.
    The page begins in the list `start`, after the position `after`. If `start` is the bill, the lists are complete.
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
    """If this is set, the report has no other part."""
