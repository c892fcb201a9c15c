"""Serves the meter's HTTPS port: admission reviews and probes from kube-apiserver, health checks and metrics.

Only reviews need a token. Everything else must be cheap, because any pod may be able to ask for it, and it shares the
event loop with the reviews.
"""

import asyncio
import ssl
import tempfile
from collections.abc import AsyncIterator, Awaitable, Callable, Mapping
from contextlib import asynccontextmanager, nullcontext
from pathlib import Path
from typing import Any, Final, NamedTuple

from aiohttp import web
from prometheus_client import REGISTRY

from apis.meta import metrics
from apis.meta.encoding import codec
from apis.meta.errors import bad_request
from apis.meta.values import Object
from quotaapi.https.connection import mark_authenticated
from quotaapi.https.listener import Listener
from quotaapi.https.service_certificate import ServiceCertificate
from quotaapi.https.serving_context import ServingContext, server_context
from quotaapi.kube.api_client import MAX_OBJECT_BYTES
from quotaapi.meter.cluster.hub import HubFault
from quotaapi.meter.installation.configuration import TIMEOUT_SECONDS

MAX_REVIEW_BYTES: Final = 2 * MAX_OBJECT_BYTES
"""The maximum size of an AdmissionReview, which can contain both the new and the old version of an object."""

LARGE_REVIEW_BYTES: Final = 128 * 1024
"""Reviews above this size are processed one at a time to limit memory use. Smaller reviews don't wait for them."""

METRICS_INTERVAL_SECONDS: Final = 0.5
"""The minimum time between two renderings of the metrics, each of which takes several milliseconds."""

_MAX_PROBE_BYTES: Final = 64 * 1024
_MAX_PROBE_BRACKETS: Final = 1000
"""Lists and objects are the expensive part of decoding. A real probe, which is about a Secret, has a few dozen."""

_READY = metrics.sampled("quotaapi_meter_replica_ready", "1 if this replica of the meter passes its /readyz check.")
_UNAUTHORIZED = metrics.counter(
    "quotaapi_meter_unauthorized_requests_total",
    "Number of calls to the meter's webhook that had no valid token. They reserve no quota.",
)


class ServingCertificate(ServingContext):
    """The TLS context of the meter's port. `served` is the certificate that it currently presents."""

    def __init__(self, first: ServiceCertificate) -> None:
        super().__init__(_context(first))
        self.served = first

    def serve(self, certificate: ServiceCertificate) -> None:
        """Switches to the given certificate for new connections."""
        if certificate != self.served:
            self.current = _context(certificate)
            self.served = certificate

    def serve_for(self, host: str, certificate: ServiceCertificate) -> None:
        """Presents another certificate to the clients that ask for this host name."""
        self.by_name[host] = _context(certificate)


def _context(certificate: ServiceCertificate) -> ssl.SSLContext:
    with tempfile.NamedTemporaryFile() as file:  # `ssl` reads keys only from files
        file.write(certificate.cert + certificate.key)
        file.flush()
        return server_context(Path(file.name), Path(file.name), client_cas=None)


class Reviewer(NamedTuple):
    """One webhook. `review` answers an AdmissionReview, or raises ValueError. `accepts` checks the caller's token."""

    review: Callable[[Object], Awaitable[Object]]
    accepts: Callable[[str], bool]


class _MetricsPage:
    """Answers all waiting scrapes with one rendering, which is newer than each of them.

    A cached page would let a client ask again at once, and sending it would then keep the event loop busy.
    """

    def __init__(self, render: Callable[[], bytes]) -> None:
        self._render = render
        self._lock = asyncio.Lock()
        self._page = b""
        self._next_instant = 0.0

    async def read(self) -> bytes:
        loop = asyncio.get_running_loop()
        due = self._next_instant
        async with self._lock:
            if self._next_instant == due:
                await asyncio.sleep(due - loop.time())
                self._page = self._render()
                self._next_instant = loop.time() + METRICS_INTERVAL_SECONDS
            return self._page


class Endpoints:
    """The request handlers for the meter's HTTPS port.

    Each of the `reviewers` is served at `/KEY/TOKEN`. `unready` returns the reason why this replica
    can't answer reviews, or an empty string if it can. `hub_fault` answers `/healthz/hub`.
    """

    def __init__(
        self,
        reviewers: Mapping[str, Reviewer],
        unready: Callable[[], str],
        hub_fault: Callable[[], HubFault | None] = lambda: None,
    ) -> None:
        self._hub_fault = hub_fault
        self._reviewers = reviewers
        self._unready = unready
        self._large_review = asyncio.Lock()
        self._metrics = _MetricsPage(self._render_metrics)
        self.draining = False
        """True during shutdown. The replica still answers reviews, but fails /readyz and closes its connections."""

    async def handle(self, request: web.BaseRequest) -> web.Response:
        match request.method, *request.path.split("/", 3)[1:]:
            case "POST", name, token if name in self._reviewers:
                return await self._serve_review(request, self._reviewers[name], token)
            case "POST", "probe", fingerprint:
                return await self._serve_probe(request, fingerprint)
            case "GET", "livez" | "healthz":
                return web.Response(text="ok")
            case "GET", "healthz", "hub":
                fault = self._hub_fault()
                return web.json_response(fault._asdict(), status=503) if fault else web.Response(text="ok")
            case "GET", "readyz":
                reason = self._why_unready()
                return web.Response(status=503 if reason else 200, text=reason or "ok")
            case "GET", "metrics":
                return web.Response(body=await self._metrics.read(), headers={"Content-Type": metrics.CONTENT_TYPE})
        raise web.HTTPNotFound

    async def _serve_review(self, request: web.BaseRequest, reviewer: Reviewer, token: str) -> web.Response:
        if not reviewer.accepts(token):
            _UNAUTHORIZED.inc()
            raise web.HTTPForbidden(text="only the cluster's kube-apiserver may call this webhook")
        mark_authenticated(request)
        is_large = (request.content_length or MAX_REVIEW_BYTES) > LARGE_REVIEW_BYTES
        async with self._large_review if is_large else nullcontext():
            review = await _admission_review(request, MAX_REVIEW_BYTES, codec.decode_leniently)
            try:
                return self._json(await reviewer.review(review))
            except ValueError as error:
                # kube-apiserver applies the failure policy. It only passes the reason on if the body is a Status.
                return web.json_response(bad_request(str(error)).status(), status=400)

    async def _serve_probe(self, request: web.BaseRequest, fingerprint: str) -> web.Response:
        review = await _admission_review(request, _MAX_PROBE_BYTES, _decode_probe)
        response = {"uid": review["request"]["uid"], "allowed": True, "warnings": [fingerprint]}
        return self._json({"apiVersion": "admission.k8s.io/v1", "kind": "AdmissionReview", "response": response})

    def _render_metrics(self) -> bytes:
        return metrics.exposition([*REGISTRY.collect(), _READY.of(not self._why_unready())])

    def _why_unready(self) -> str:
        return "shutting down" if self.draining else self._unready()

    def _json(self, review: Object) -> web.Response:
        response = web.Response(body=codec.encode(review), content_type="application/json")
        # kube-apiserver doesn't retry a review if its connection is closed unexpectedly, so it should have no
        # open connections left when this replica exits.
        if self.draining:
            response.force_close()
        return response


def _decode_probe(body: bytes) -> Any:
    if body.count(b"{") + body.count(b"[") > _MAX_PROBE_BRACKETS:
        raise web.HTTPBadRequest(text=f"a probe may have at most {_MAX_PROBE_BRACKETS} lists and objects")
    return codec.decode_quickly(body)


async def _admission_review(request: web.BaseRequest, max_bytes: int, decode: Callable[[bytes], Any]) -> Object:
    try:
        async with asyncio.timeout(TIMEOUT_SECONDS):
            review = decode(await request.clone(client_max_size=max_bytes).read())
    except TimeoutError:
        raise web.HTTPRequestTimeout from None
    except (codec.DecodeError, ConnectionError) as error:
        raise web.HTTPBadRequest(text=f"the body is not JSON: {error}") from None
    match review:
        case {"request": {"uid": str()}}:
            return dict(review)
    raise web.HTTPBadRequest(text="the body is not an AdmissionReview with a request")


@asynccontextmanager
async def listening(
    endpoints: Endpoints, address: tuple[str, int], certificate: ServingCertificate, delay_seconds: float = 0
) -> AsyncIterator[int]:
    """Opens the HTTPS port, and yields the port number. Raises OSError if the port can't be opened.

    On exit, it keeps serving for `delay_seconds`, which gives kube-apiserver time to learn that this replica
    is shutting down. Then it closes the port, and waits for the reviews in progress.
    """
    listener = Listener(endpoints.handle, certificate.context)
    try:
        yield await listener.start(*address)
        endpoints.draining = True
        await asyncio.sleep(delay_seconds)
    finally:
        await listener.stop(TIMEOUT_SECONDS)
