"""The interface between the endpoints and the computation of UsageReports."""

from collections.abc import Collection
from datetime import date, datetime
from typing import Protocol

from apis.meta.types.selectors import FieldSelector
from apis.meta.values import Object, valueclass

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


class UsageReports(Protocol):
    """Returns pages of reports, without their metadata. Its methods raise StatusError."""

    def now(self) -> datetime: ...

    async def of_quota(self, namespace: str, name: str, query: UsageQuery) -> Object:
        """Reports on all projects of a quota, or on `query.project`."""

    async def of_applied_quota(self, name: str, query: UsageQuery) -> Object:
        """Reports on `query.project` alone, also if the quota no longer applies to it.

        A quota that the project has never used is not found, so that members cannot probe for quotas.
        """
