"""The kinds of reads: lists, UsageReports, bills and refusals. Each is a value, so the web UI can use it as a key of its cache."""

import asyncio
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Final, Protocol

from apis.meta.values import Object
from quotaapi.console.calls import GROUP_PATH, call, if_readable, path_of
from quotaapi.console.usage_reports import read_report
from quotaapi.kube.api_client import KubeClient
from quotaapi.kube.kube_api import TIMEOUT_SECONDS

CORE: Final = ("namespaces", "secrets")
"""The resources of Kubernetes itself that the page lists. It asks only for their metadata."""
MAX_REPORTS: Final = 200

_METADATA_LIST: Final = "application/json;as=PartialObjectMetadataList;g=meta.k8s.io;v=v1"
_BILL_SECONDS: Final = 60.0
"""The default timeout for a bill, which is the server's own. Adding up months of a large company takes it a while."""
_CONCURRENT_REPORTS: Final = 4
_REPETITIONS: Final = 3
"""How many quotas usually report one object: a share, a total, and one with a selector."""


class Caller(Protocol):
    """Whoever sends a read."""

    @property
    def client(self) -> KubeClient: ...


@dataclass(frozen=True, slots=True)
class Listing:
    """The result of a read. It is not `complete` if a limit has ended it. `version` is a list's resourceVersion.

    `next_page` is the token with which a bill continues.
    """

    items: list[Object]
    complete: bool = True
    version: str = ""
    next_page: str = ""


@dataclass(frozen=True, slots=True)
class ListRead:
    """A list request. A `limit` of 0 reads all.

    An open page reads it again periodically if it is not `watched`. `follows` names another resource to watch in its
    place, whose events show the changes of a computed list.
    """

    visitor: Caller
    plural: str
    namespace: str = ""
    field_selector: str = ""
    limit: int = 0
    watched: bool = True
    follows: str = ""

    @property
    def path(self) -> str:
        path = path_of(self.plural, self.namespace)
        return path.replace(GROUP_PATH, "/api/v1", 1) if self.plural in CORE else path

    async def send(self) -> Listing:
        """Raises KubeError."""
        query = {"fieldSelector": self.field_selector}
        query |= {"limit": str(self.limit)} if self.limit else {}
        accept = _METADATA_LIST if self.plural in CORE else "application/json"
        found = (await call(self.visitor.client, "GET", self.path, query=query, accept=accept)).body
        items = found["items"] or []
        metadata = found["metadata"]
        return Listing(items, not metadata.get("continue"), metadata["resourceVersion"])


@dataclass(frozen=True, slots=True)
class ReportsRead:
    """Requests for the UsageReports at `paths`. Those that are gone or forbidden are left out.

    With the parameter `limit`, only the first page of each is read and, unless they are sorted, only until all have
    enough objects together.
    Reports about the `past` change little and cost much, so they are kept for as long as possible. With another
    value of `after`, such as the version of a list, they are read anew. Only the first `most` are read, unless it is None.
    """

    visitor: Caller
    paths: tuple[str, ...]
    parameters: tuple[tuple[str, str], ...]
    past: bool = False
    after: str = ""
    most: int | None = MAX_REPORTS

    async def send(self) -> Listing:
        """Raises KubeError."""
        reports: list[Object] = []
        paths = self.paths[: self.most]
        limit = int(dict(self.parameters).get("limit", 0))
        may_stop = limit and "sortBy" not in dict(self.parameters)
        for start in range(0, len(paths), _CONCURRENT_REPORTS):
            if may_stop and sum(len(each["objects"]) for each in reports) >= limit * _REPETITIONS:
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


@dataclass(frozen=True, slots=True)
class BillRead:
    """A request for one page of a bill, from the resource `bills` or from a UsageReport. Its one item is the Bill.

    A bill about the `past` is kept for as long as possible.
    """

    visitor: Caller
    path: str
    parameters: tuple[tuple[str, str], ...]
    past: bool = False

    async def send(self) -> Listing:
        """Raises KubeError."""
        client = self.visitor.client
        timeout = _BILL_SECONDS if client.timeout_seconds == TIMEOUT_SECONDS else None
        query = dict(self.parameters)
        body = (await call(client, "GET", self.path, query=query, timeout_seconds=timeout)).body
        if "bill" in body:
            return Listing([body["bill"]], next_page=body.get("continue", ""))
        return Listing(body["items"], next_page=body["metadata"].get("continue", ""))


@dataclass(frozen=True, slots=True)
class RefusalsRead:
    """A request for refusals, from the resource `refusals` or from a UsageReport.

    With the parameter `limit`, only the first page is read.
    """

    visitor: Caller
    path: str
    parameters: tuple[tuple[str, str], ...]
    past: bool = False

    async def send(self) -> Listing:
        """Raises KubeError."""
        query = dict(self.parameters)
        items: list[Object] = []
        while True:
            body = (await call(self.visitor.client, "GET", self.path, query=query)).body
            items += body["refusals"] if "refusals" in body else body["items"]
            query["continue"] = body.get("continue") or body["metadata"].get("continue", "")
            if not query["continue"] or "limit" in query:
                return Listing(items, complete=not query["continue"])


Read = ListRead | ReportsRead | BillRead | RefusalsRead
