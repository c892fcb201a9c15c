"""The reads that open pages can share: lists, and UsageReports. Each is a value, so it can be a key of the cache."""

import asyncio
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Final

from apis.meta.values import Object
from quotaapi.console.calls import GROUP_PATH, TABLE, call, if_readable, path_of
from quotaapi.console.charged_items import table_rows
from quotaapi.console.page.visitors import Visitor
from quotaapi.console.usage_reports import read_report

CORE: Final = ("namespaces", "secrets")
"""The resources of Kubernetes itself that the page lists. It asks only for their metadata."""
MAX_REPORTS: Final = 200

_METADATA_LIST: Final = "application/json;as=PartialObjectMetadataList;g=meta.k8s.io;v=v1"
_CONCURRENT_REPORTS: Final = 4
_REPETITIONS: Final = 3
"""How many quotas usually report one object: a share, a total, and one with a selector."""


@dataclass(frozen=True, slots=True)
class Listing:
    """The result of a read. It is not `complete` if a limit has ended it. `version` is a list's resourceVersion."""

    items: list[Object]
    complete: bool = True
    version: str = ""


@dataclass(frozen=True, slots=True)
class ListRead:
    """A list request. If `table` is set, its items are the rows of `kubectl get` by column name, with `metadata`.

    A `limit` of 0 reads all. A list that is not `watched` is read again periodically.
    """

    visitor: Visitor
    plural: str
    namespace: str = ""
    field_selector: str = ""
    table: bool = False
    limit: int = 0
    watched: bool = True

    @property
    def path(self) -> str:
        path = path_of(self.plural, self.namespace)
        return path.replace(GROUP_PATH, "/api/v1", 1) if self.plural in CORE else path

    async def send(self) -> Listing:
        """Raises KubeError."""
        query = {"fieldSelector": self.field_selector}
        query |= {"limit": str(self.limit)} if self.limit else {}
        accept = _METADATA_LIST if self.plural in CORE else "application/json"
        if self.table:
            query["includeObject"], accept = "Metadata", TABLE
        found = (await call(self.visitor.client, "GET", self.path, query=query, accept=accept)).body
        items, metadata = (
            table_rows(found) if self.table else found["items"] or [],
            found["metadata"],
        )
        return Listing(items, not metadata.get("continue"), metadata["resourceVersion"])


@dataclass(frozen=True, slots=True)
class ReportsRead:
    """Requests for the UsageReports at `paths`. Those that are gone or forbidden are left out.

    With the parameter `limit`, only the first page of each is read, and only until all have enough objects together.
    Reports about the `past` change little and cost much, so they are kept for as long as possible.
    """

    visitor: Visitor
    paths: tuple[str, ...]
    parameters: tuple[tuple[str, str], ...]
    past: bool = False

    async def send(self) -> Listing:
        """Raises KubeError."""
        reports: list[Object] = []
        paths, limit = self.paths[:MAX_REPORTS], int(dict(self.parameters).get("limit", 0))
        for start in range(0, len(paths), _CONCURRENT_REPORTS):
            if limit and sum(len(each["objects"]) for each in reports) >= limit * _REPETITIONS:
                return Listing(reports, complete=False)
            some = paths[start : start + _CONCURRENT_REPORTS]
            reports += filter(None, await asyncio.gather(*map(self._report, some)))
        return Listing(
            reports, paths == self.paths and not any(it.get("continue") for it in reports)
        )

    async def _report(self, path: str) -> Object | None:
        parameters = dict(self.parameters)
        if "limit" in parameters:
            return await if_readable(self._get(path, parameters))
        return await if_readable(read_report(self._get, path, parameters))

    async def _get(self, path: str, parameters: Mapping[str, str]) -> Object:
        body: Object = (await call(self.visitor.client, "GET", path, query=parameters)).body
        return body


Read = ListRead | ReportsRead
