"""The input and output of a view: a request with access to the API as its sender, and the screen to show."""

import asyncio
import hashlib
from collections.abc import Awaitable, Callable, Iterable, Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass, field
from typing import Any, Final

from aiohttp import web
from cachetools import TTLCache

from apis.garden.v1beta1.register import BY_PLURAL
from apis.group import GROUP
from apis.meta.clock import Clock, utc_now
from apis.meta.encoding import codec
from apis.meta.unstructured import at, text_at
from apis.meta.values import Object
from quotaapi.console.calls import ConsoleError, call, if_readable
from quotaapi.console.csv_export import csv_text
from quotaapi.console.page.visitors import Visitor
from quotaapi.console.page.watched_reads import KEEP_SECONDS, WatchedReads
from quotaapi.console.reads import Listing, ListRead, Read
from quotaapi.kube.errors import KubeError, KubeUnavailable, Unauthorized
from quotaapi.kube.kube_api import KubeResponse

_MAX_REVIEWS: Final = 100
_NOUNS: Final = {"shoots": "cluster", "quotarequests": "request", "meters": "Meter"}


class Screen:
    """The result of a view: a template and its variables."""

    def __init__(self, template: str, **variables: object) -> None:
        self.template = template
        self.variables = variables


@dataclass(slots=True)
class Visit:
    """One request to a view. Methods that call the API raise KubeError.

    `form` holds the posted fields, or a form's initial values. `error` says why the view or its form failed.
    `reads` is set only during live updates; `outdated` then has a task for each list that was read, which
    ends when that list changes. `everywhere` is set if the visitor may list quotas in all namespaces. Otherwise
    `home` is the namespace in which they work, if that is known. Unless `has_profiles` is set, the installation has
    no CloudProfiles, and the page says nothing about clusters, bindings, cloud accounts and lifetimes. `currency`
    is that of the installation, if it has one.
    `sees_quotas` and `sees_meters` say whether the navigation leads to those lists.
    """

    request: web.Request
    visitor: Visitor
    form: dict[str, str] = field(default_factory=dict)
    clock: Clock = utc_now
    reads: WatchedReads | None = None
    outdated: set[asyncio.Task[None]] = field(default_factory=set)
    error: KubeError | None = None
    everywhere: bool = False
    home: str = ""
    has_profiles: bool = False
    currency: str = ""
    sees_quotas: bool = False
    sees_meters: bool = False
    _reviews: TTLCache[bytes, Object] = field(
        default_factory=lambda: TTLCache(_MAX_REVIEWS, KEEP_SECONDS)
    )

    @property
    def namespace(self) -> str:
        return self.request.match_info.get("namespace", "")

    @property
    def name(self) -> str:
        return self.request.match_info.get("name", "")

    @property
    def query(self) -> Mapping[str, str]:
        return self.request.query

    @property
    def posted(self) -> bool:
        return self.request.method == "POST"

    @property
    def status(self) -> int:
        """The page's HTTP status. Every outage of the API server is a 503."""
        if isinstance(self.error, KubeUnavailable) and not isinstance(self.error, Unauthorized):
            return 503
        return 200 if self.error is None else self.error.status

    def exports(self, name: str) -> bool:
        """Reports whether the visitor asks for the CSV of that name instead of the page."""
        return self.reads is None and self.query.get("export") == name

    def has_input(self, prefix: str) -> bool:
        """Reports whether a field whose name has this prefix is filled in."""
        return any(text for name, text in self.form.items() if name.startswith(prefix))

    @contextmanager
    def attempt(self) -> Iterator[None]:
        """Catches a failed request, so that the view can show its form again with the error."""
        try:
            yield
        except KubeError as error:
            self.error = error

    async def call(
        self, method: str, path: str, body: object = None, **options: Any
    ) -> KubeResponse:
        return await call(self.visitor.client, method, path, body, **options)

    async def items(self, plural: str, namespace: str = "", selector: str = "") -> list[Object]:
        """Lists objects. The caller must not change the result, because other pages may share it."""
        return (await self.fetch(ListRead(self.visitor, plural, namespace, selector))).items

    async def fetch(self, read: Read) -> Listing:
        """Sends a read, or takes its result from the cache of live pages. The caller must not change it."""
        if self.reads is None:
            return await read.send()
        kept = await self.reads.get(read)
        self.outdated.add(kept.outdated)
        return kept.listing

    async def named(self, plural: str) -> Object:
        """Returns the object that the URL names. It is read as a list, so that a watch can start from it."""
        found = await self.items(plural, self.namespace, f"metadata.name={self.name}")
        if not found:
            kind = _NOUNS.get(plural) or BY_PLURAL[plural].kind.lower()
            name = f"{self.namespace}/{self.name}".lstrip("/")
            raise ConsoleError(f"There is no {kind} {name}.", 404)
        return found[0]

    async def may(self, verb: str, resource: str, namespace: str = "", name: str = "") -> bool:
        """Reports whether the visitor has a right, like `kubectl auth can-i`.

        This only decides what a page offers.
        """
        plural, _, subresource = resource.partition("/")
        what = {"group": GROUP, "resource": plural, "subresource": subresource}
        spec = {"resourceAttributes": {"verb": verb, "namespace": namespace, "name": name, **what}}
        review = await self._review("authorization.k8s.io", "SelfSubjectAccessReview", spec=spec)
        return at(review, "status", "allowed") is True

    async def require(self, verb: str, resource: str, namespace: str = "", name: str = "") -> None:
        """Refuses to show a form that the visitor may not send. Posted forms are left to the API."""
        if not self.posted and not await self.may(verb, resource, namespace, name):
            place = f"the namespace {namespace}" if namespace else "all namespaces"
            raise ConsoleError(f"You need permission to {verb} {resource} in {place}.", 403)

    async def user(self) -> str:
        """Returns the visitor's name, like `kubectl auth whoami`. It is empty before Kubernetes 1.28."""
        review = await if_readable(self._review("authentication.k8s.io", "SelfSubjectReview"))
        return text_at(review, "status", "userInfo", "username")

    async def _review(self, group: str, kind: str, **fields: object) -> Object:
        body = {"apiVersion": f"{group}/v1", "kind": kind, **fields}
        key = codec.encode(body)
        if (known := self._reviews.get(key)) is not None:
            return known
        review: Object = (await self.call("POST", f"/apis/{group}/v1/{kind.lower()}s", body)).body
        self._reviews[key] = review
        return review


ViewFunction = Callable[[Visit], Awaitable[Screen]]


async def download(name: str, rows: Iterable[Iterable[object]]) -> web.HTTPOk:
    """Returns the answer with a CSV file, for a view to raise."""
    return web.HTTPOk(
        text=await asyncio.to_thread(csv_text, rows),
        content_type="text/csv",
        headers={"Content-Disposition": f'attachment; filename="{name}"'},
    )


def fingerprint(change: object) -> str:
    """Returns the value of a button that confirms this change and no other, even if the form is edited."""
    return hashlib.sha256(codec.encode_sorted(change)).hexdigest()
