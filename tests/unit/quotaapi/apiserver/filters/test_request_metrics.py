"""Requests are counted with the labels that kube-apiserver uses. The expected ones were recorded from it."""

from collections.abc import Mapping

import pytest
from aiohttp import web
from aiohttp.test_utils import make_mocked_request

from apis.garden.v1beta1.register import QUOTA
from apis.group import GARDEN_V1BETA1
from apis.meta.api_group import ApiGroup
from quotaapi.apiserver.endpoints.request import request_info
from quotaapi.apiserver.endpoints.request.exchange import Exchange
from quotaapi.apiserver.filters.request_metrics import RequestMetrics, with_request_metrics
from tests.helpers.fakes.clock import Clock

QUOTAS = "/apis/garden.sapcloud.io/v1beta1/namespaces/ns/quotas"
GROUP = ("garden.sapcloud.io", "v1beta1")


@pytest.fixture
def clock() -> Clock:
    return Clock()


@pytest.fixture
def metrics(clock) -> RequestMetrics:
    return RequestMetrics(ApiGroup((QUOTA,)), ("/metrics",), clock)


def an_exchange(method: str, target: str, content_type: str = "") -> Exchange:
    request = make_mocked_request(method, target, headers={"Content-Type": content_type})
    info = request_info.parse(method, target, GARDEN_V1BETA1)
    return Exchange(request, info, "", None, None, None)  # type: ignore[arg-type]  # not used


async def send(metrics: RequestMetrics, exchange: Exchange, *, status: int = 200, body: bytes = b"") -> None:
    async def answer(_exchange: Exchange) -> web.StreamResponse:
        return web.Response(status=status, body=body)

    await with_request_metrics(answer, metrics)(exchange)


@pytest.mark.parametrize(
    ("method", "target", "labels"),
    [
        ("GET", f"{QUOTAS}/a", ("GET", "", *GROUP, "quotas", "", "resource", "apiserver")),
        ("GET", QUOTAS, ("LIST", "", *GROUP, "quotas", "", "namespace", "apiserver")),
        ("GET", "/apis/garden.sapcloud.io/v1beta1/quotas", ("LIST", "", *GROUP, "quotas", "", "cluster", "apiserver")),
        ("GET", f"{QUOTAS}?watch=1", ("WATCH", "", *GROUP, "quotas", "", "namespace", "apiserver")),
        ("POST", QUOTAS, ("POST", "", *GROUP, "quotas", "", "resource", "apiserver")),
        ("POST", f"{QUOTAS}?dryRun=All", ("POST", "All", *GROUP, "quotas", "", "resource", "apiserver")),
        ("DELETE", f"{QUOTAS}?dryRun=Bad", ("DELETE", "invalid", *GROUP, "quotas", "", "namespace", "apiserver")),
        ("PUT", f"{QUOTAS}/a/status", ("PUT", "", *GROUP, "quotas", "status", "resource", "apiserver")),
        ("GET", "/metrics", ("GET", "", "", "", "", "/metrics", "", "")),
        ("BREW", f"{QUOTAS}/a/made-up", ("other", "", "", "", "", "", "", "")),
        ("GET", "/made-up", ("GET", "", "", "", "", "", "", "")),
    ],
)
async def test_the_labels_are_those_of_kube_apiserver(metrics, counted, method, target, labels) -> None:
    for _ in range(2):
        await send(metrics, an_exchange(method, target), status=404)

    assert counted.by_labels("apiserver_request_total") == {(*labels, "404"): 2}


async def test_server_side_apply_is_told_apart_from_other_patches(metrics, counted) -> None:
    await send(metrics, an_exchange("PATCH", f"{QUOTAS}/a", "application/apply-patch+yaml"))
    await send(metrics, an_exchange("PATCH", f"{QUOTAS}/a", "application/merge-patch+json"))

    assert counted("apiserver_request_total", verb="APPLY") == 1
    assert counted("apiserver_request_total", verb="PATCH") == 1


async def test_durations_are_those_of_all_requests_and_the_sli_omits_dry_runs(metrics, clock, counted) -> None:
    async def slow(_exchange: Exchange) -> web.StreamResponse:
        clock.now += 0.03
        return web.Response()

    handle = with_request_metrics(slow, metrics)
    await handle(an_exchange("POST", QUOTAS))
    await handle(an_exchange("POST", f"{QUOTAS}?dryRun=All"))

    assert counted("apiserver_request_duration_seconds_sum") == pytest.approx(0.06)
    assert counted("apiserver_request_sli_duration_seconds_sum") == pytest.approx(0.03)


async def test_only_reads_have_a_response_size(metrics, counted) -> None:
    await send(metrics, an_exchange("GET", QUOTAS), body=b"x" * 1500)
    await send(metrics, an_exchange("POST", QUOTAS), body=b"x")

    assert counted("apiserver_response_sizes_sum") == 1500


async def test_an_overloaded_server_counts_what_it_ended_to_protect_itself(metrics, counted) -> None:
    for status in (429, 504, 403):
        await send(metrics, an_exchange("GET", QUOTAS), status=status)

    ended = counted.by_labels("apiserver_request_terminations_total")

    assert {labels[-1]: count for labels, count in ended.items()} == {"429": 1, "504": 1}


async def test_a_broken_request_is_aborted_and_not_answered(metrics, counted) -> None:
    async def broken(_exchange: Exchange) -> web.StreamResponse:
        raise ConnectionError

    with pytest.raises(ConnectionError):
        await with_request_metrics(broken, metrics)(an_exchange("GET", QUOTAS))

    assert counted("apiserver_request_total") == 0
    assert counted("apiserver_request_aborts_total") == 1


async def test_the_most_simultaneous_requests_are_seen_by_the_next_scrape(metrics, clock) -> None:
    async def nested(exchange: Exchange) -> web.StreamResponse:
        await send(metrics, exchange)
        return web.Response()

    def in_flight() -> Mapping[str, float]:
        (family,) = metrics.collect()
        return {sample.labels["request_kind"]: sample.value for sample in family.samples}

    await with_request_metrics(nested, metrics)(an_exchange("GET", QUOTAS))
    assert in_flight() == {"mutating": 0, "readOnly": 2}

    clock.now += 2
    assert in_flight() == {"mutating": 0, "readOnly": 0}
