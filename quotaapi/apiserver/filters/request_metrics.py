"""Records request metrics, using the same labels as kube-apiserver."""

import time
from collections.abc import Callable, Iterable, Iterator
from functools import cache
from http import HTTPStatus
from typing import Final

from aiohttp import web
from prometheus_client import Metric

from apis.meta import metrics
from apis.meta.api_group import ApiGroup
from apis.meta.errors import StatusError
from quotaapi.apiserver.endpoints.request import query
from quotaapi.apiserver.endpoints.request.exchange import Exchange, Handler
from quotaapi.apiserver.endpoints.request.request_info import RequestInfo
from quotaapi.apiserver.observability.event_loop import RecentMaximum
from quotaapi.kube.kube_api import BATCH

_VERBS: Final = {
    "get": "GET",
    "list": "LIST",
    "watch": "WATCH",
    "create": "POST",
    "post": "POST",
    "update": "PUT",
    "put": "PUT",
    "patch": "PATCH",
    "delete": "DELETE",
    "deletecollection": "DELETE",
}
_READS: Final = frozenset({"GET", "LIST", "WATCH"})
_APPLY: Final = "application/apply-patch"
_TERMINATED: Final = (HTTPStatus.TOO_MANY_REQUESTS, HTTPStatus.GATEWAY_TIMEOUT)
_INFLIGHT_SECONDS: Final = 1.0

_TARGET: Final = ("group", "version", "resource", "subresource", "scope")
_REQUESTS = metrics.counter(
    "apiserver_request_total",
    "Number of API requests, including those that were refused before reaching a handler (401, 403, 429).",
    ("verb", "dry_run", *_TARGET, "component", "code"),
    stability="STABLE",
)
_DURATION = metrics.histogram(
    "apiserver_request_duration_seconds",
    "Time from receiving a request's headers to the end of its response, in seconds. A watch is counted when it ends.",
    ("verb", "dry_run", *_TARGET, "component"),
    buckets=metrics.REQUEST_SECONDS,
    stability="STABLE",
)
_SLI_DURATION = metrics.histogram(
    "apiserver_request_sli_duration_seconds",
    "Request duration in seconds, excluding dry runs. Unlike in kube-apiserver, it includes webhooks.",
    ("verb", *_TARGET, "component"),
    buckets=metrics.REQUEST_SECONDS[2:],
)
_RESPONSE_SIZES = metrics.histogram(
    "apiserver_response_sizes",
    "Size of the responses to read requests, in bytes as sent.",
    ("verb", *_TARGET, "component"),
    buckets=[10**power for power in range(3, 10)],
    stability="STABLE",
)
_INFLIGHT = metrics.sampled(
    "apiserver_current_inflight_requests",
    "Maximum number of concurrent requests in the last one or two seconds, excluding watches.",
    ("request_kind",),
    stability="STABLE",
)
_LONGRUNNING = metrics.gauge(
    "apiserver_longrunning_requests", "Number of open watches.", ("verb", *_TARGET, "component"), stability="STABLE"
)
_TERMINATIONS = metrics.counter(
    "apiserver_request_terminations_total",
    "Number of requests that the server terminated because there were too many (429) or they took too long (504).",
    ("verb", *_TARGET, "component", "code"),
)
_ABORTS = metrics.counter(
    "apiserver_request_aborts_total",
    "Number of requests whose connection ended before the response was complete.",
    ("verb", *_TARGET),
)


class _Series:
    """The metric series for one combination of label values.

    The series are looked up once and reused, because the lookup costs more than recording a value.
    """

    def __init__(self, verb: str, dry_run: str, target: metrics.Labels, component: str) -> None:
        self.labels = verb, *target, component
        labels = verb, dry_run, *target, component
        self._requests = cache(lambda code: _REQUESTS.labels(*labels, int(code)))
        self._durations = [_DURATION.labels(*labels)]
        self._sizes = None
        if not dry_run:
            self._durations.append(_SLI_DURATION.labels(*self.labels))
            self._sizes = _RESPONSE_SIZES.labels(*self.labels) if verb in _READS else None

    def answered(self, status: int, seconds: float, response: web.StreamResponse | None) -> None:
        """Records a completed request. `response` is None for a watch that was ended by its client."""
        self._requests(status).inc()
        for duration in self._durations:
            duration.observe(seconds)
        if status in _TERMINATED:
            _TERMINATIONS.labels(*self.labels, int(status)).inc()
        if self._sizes is not None and response is not None:
            body = response.body if isinstance(response, web.Response) else None
            self._sizes.observe(len(body) if isinstance(body, bytes) else response.body_length)

    def aborted(self) -> None:
        _ABORTS.labels(*self.labels[:-1]).inc()


class _InFlight:
    """The number of running requests of one type (read or mutating), and its recent maximum."""

    def __init__(self, instant: float) -> None:
        self.running = 0
        self._most = RecentMaximum(_INFLIGHT_SECONDS, instant)

    def enter(self, instant: float) -> None:
        self.running += 1
        self._most.record(instant, self.running)

    def most(self, instant: float) -> float:
        return max(self._most.value(instant), self.running)


class RequestMetrics:
    """Chooses the metric labels for each request, and reports how many requests are in flight.

    A resource is only used as a label value if it belongs to the API group, and a path only if it is in
    `paths`. Otherwise, clients could fill up memory by requesting made-up names.
    """

    def __init__(self, group: ApiGroup, paths: Iterable[str], monotonic: Callable[[], float] = time.monotonic) -> None:
        self._subresources = {
            resource.plural: {
                "",
                "status",
                BATCH,
                *(subresource.name for subresource in group.subresources_of(resource)),
            }
            for resource in group.resources
        }
        self._paths = frozenset(paths)
        self._series = cache(_Series)
        self.monotonic = monotonic
        self.reads = _InFlight(monotonic())
        self.writes = _InFlight(monotonic())

    def series_of(self, exchange: Exchange) -> _Series:
        info = exchange.info
        verb = _VERBS.get(info.verb, "other")
        if verb == "PATCH" and exchange.header("Content-Type").startswith(_APPLY):
            verb = "APPLY"
        if info.subresource in self._subresources.get(info.resource, ()):
            target = info.group, info.version, info.resource, info.subresource, _scope(info)
            return self._series(verb, _dry_run(info), target, "apiserver")
        path = info.path if info.path in self._paths else ""
        return self._series(verb, _dry_run(info), ("", "", "", path, ""), "")

    def collect(self) -> Iterator[Metric]:
        instant = self.monotonic()
        yield _INFLIGHT.by({("mutating",): self.writes.most(instant), ("readOnly",): self.reads.most(instant)})


def with_request_metrics(inner: Handler, server: RequestMetrics) -> Handler:
    monotonic = server.monotonic

    async def handle(exchange: Exchange) -> web.StreamResponse:
        series = server.series_of(exchange)
        started = monotonic()
        if exchange.info.long_running:
            return await _watch(inner, exchange, series, monotonic)
        requests = server.writes if exchange.info.mutating else server.reads
        requests.enter(started)
        try:
            response = await inner(exchange)
        except BaseException:
            series.aborted()
            raise
        finally:
            requests.running -= 1
        series.answered(response.status, monotonic() - started, response)
        return response

    return handle


async def _watch(
    inner: Handler, exchange: Exchange, series: _Series, monotonic: Callable[[], float]
) -> web.StreamResponse:
    """Serves a watch and records its metrics.

    Most watches are ended by the client. That cancels the handler, but isn't counted as an abort.
    """
    started = monotonic()
    try:
        with _LONGRUNNING.labels(*series.labels).track_inprogress():
            response = await inner(exchange)
    except BaseException:
        if exchange.request.writer.output_size > 0:
            series.answered(exchange.started_status, monotonic() - started, None)
        else:
            series.aborted()
        raise
    series.answered(response.status, monotonic() - started, response)
    return response


def _scope(info: RequestInfo) -> str:
    if info.name or info.verb == "create":
        return "resource"
    return "namespace" if info.namespace else "cluster"


def _dry_run(info: RequestInfo) -> str:
    if "dryRun" not in info.query:
        return ""
    try:
        wanted = query.parse(info.query).get("dryRun", ())
    except StatusError:
        return "invalid"
    return "All" if wanted and set(wanted) == {"All"} else "invalid"
