"""Describes the read requests that the clients send: for lists, UsageReports, bills and refusals.

Each read is an immutable value, so the web UI can use it as a cache key.
"""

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
"""The core Kubernetes resources that the web UI lists. It only requests their metadata."""
MAX_REPORTS: Final = 200

_METADATA_LIST: Final = "application/json;as=PartialObjectMetadataList;g=meta.k8s.io;v=v1"
_BILL_SECONDS: Final = 60.0
"""The default timeout for reading a bill, which matches the server's. Summing several months of a large
company takes a while.
"""
_CONCURRENT_REPORTS: Final = 4
_REPETITIONS: Final = 3
"""An estimate of how many usage reports contain the same object.

Typically three quotas count it: the namespace's share of a cloud account, that account's total, and a quota
with a namespace selector.
"""


class Caller(Protocol):
    """The sender of a read, which provides the API client to use."""

    @property
    def client(self) -> KubeClient: ...


@dataclass(frozen=True, slots=True)
class Listing:
    """The result of a read.

    `complete` is false if a limit truncated the result. `version` is a list's resourceVersion, and
    `next_page` is the continue token of a bill.
    """

    items: list[Object]
    complete: bool = True
    version: str = ""
    next_page: str = ""


@dataclass(frozen=True, slots=True)
class ListRead:
    """A request to list objects. A `limit` of 0 reads all of them.

    To keep a page up to date, the web UI normally watches the list. Two fields change that:

    * If `watched` is false, the list is refreshed periodically instead.
    * If `follows` names another resource, that resource is watched instead. It must change whenever this list
      does. Use this for resources that the server computes on demand, because they can't be watched.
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
        """Lists the objects. Raises KubeError."""
        query = {"fieldSelector": self.field_selector}
        query |= {"limit": str(self.limit)} if self.limit else {}
        accept = _METADATA_LIST if self.plural in CORE else "application/json"
        found = (await call(self.visitor.client, "GET", self.path, query=query, accept=accept)).body
        items = found["items"] or []
        while not self.limit and (token := found["metadata"].get("continue")):
            query["continue"] = token
            found = (
                await call(self.visitor.client, "GET", self.path, query=query, accept=accept)
            ).body
            items += found["items"] or []
        metadata = found["metadata"]
        return Listing(items, not metadata.get("continue"), metadata["resourceVersion"])


@dataclass(frozen=True, slots=True)
class ReportsRead:
    """A request for the UsageReports at `paths`. Reports that don't exist or are forbidden are left out.

    * `parameters` are sent with each API request. If they contain `limit`, only the first page of each report
      is read, and reading stops once the reports so far contain enough objects. If they also contain
      `sortBy`, reading doesn't stop early, because any report could contain the largest objects.
    * `past` lets the web UI cache the result for as long as possible. Set it for reports about the past,
      which are expensive and rarely change.
    * `after` isn't sent to the server, but is part of the cache key. Passing a new value, such as a list's
      resourceVersion, causes the reports to be read again.
    * `most` is the maximum number of reports to read, or None for no limit.
    """

    visitor: Caller
    paths: tuple[str, ...]
    parameters: tuple[tuple[str, str], ...]
    past: bool = False
    after: str = ""
    most: int | None = MAX_REPORTS

    async def send(self) -> Listing:
        """Reads the reports. Raises KubeError."""
        reports: list[Object] = []
        paths = self.paths[: self.most]
        limit = int(dict(self.parameters).get("limit", 0))
        may_stop = limit and "sortBy" not in dict(self.parameters)
        for start in range(0, len(paths), _CONCURRENT_REPORTS):
            if (
                may_stop
                and sum(len(report["objects"]) for report in reports) >= limit * _REPETITIONS
            ):
                return Listing(reports, complete=False)
            some = paths[start : start + _CONCURRENT_REPORTS]
            reports += filter(None, await asyncio.gather(*map(self._report, some)))
        return Listing(
            reports, paths == self.paths and not any(report.get("continue") for report in reports)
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
    """A request for one page of a bill, from either the `bills` resource or a UsageReport. The result's only
    item is the Bill.

    If `past` is true, the web UI caches the bill for as long as possible.
    """

    visitor: Caller
    path: str
    parameters: tuple[tuple[str, str], ...]
    past: bool = False

    async def send(self) -> Listing:
        """Reads the page of the bill. Raises KubeError."""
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
        """Reads the refusals. Raises KubeError."""
        query = dict(self.parameters)
        items: list[Object] = []
        while True:
            body = (await call(self.visitor.client, "GET", self.path, query=query)).body
            items += body["refusals"] if "refusals" in body else body["items"]
            query["continue"] = body.get("continue") or body["metadata"].get("continue", "")
            if not query["continue"] or "limit" in query:
                return Listing(items, complete=not query["continue"])


Read = ListRead | ReportsRead | BillRead | RefusalsRead
