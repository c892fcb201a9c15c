"""The decoded parameters of a request for a UsageReport."""

from collections.abc import Collection
from datetime import date, datetime

from apis.meta.types.selectors import FieldSelector
from apis.meta.values import valueclass

Position = tuple[str, ...]
"""The place of an item in its list: its project and, unless it is one, its resource and name."""


@valueclass
class UsageQuery:
    """The parameters of a request. `metrics` and `expires_before` are None if they filter nothing.

    The days are from `first` to `last` inclusive. The page begins in the list `start`, after the position `after`.
    """

    now: datetime
    first: date
    last: date
    project: str
    metrics: Collection[str] | None
    expires_before: datetime | None
    fields: FieldSelector
    include: Collection[str]
    limit: int
    start: str
    after: Position
