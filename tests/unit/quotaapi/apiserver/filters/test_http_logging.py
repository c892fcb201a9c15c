"""Which requests are logged, and what the log says about slow ones."""

import asyncio
import logging
import subprocess
from itertools import count

import pytest
from aiohttp import web
from aiohttp.test_utils import make_mocked_request

from apis.group import GARDEN_V1BETA1
from apis.meta import trace
from apis.meta.user import UserInfo
from quotaapi.apiserver.endpoints.request import request_info
from quotaapi.apiserver.endpoints.request.exchange import BatchItem, Exchange
from quotaapi.apiserver.filters.http_logging import with_http_logging
from quotaapi.apiserver.offload import ThreadOffload
from quotaapi.cli.log_format import TextFormatter
from tests.helpers.documented import example
from tests.helpers.fakes.clock import NOW

PATH = "/apis/garden.sapcloud.io/v1beta1/quotas"


def an_exchange(method: str, query: str = "") -> Exchange:
    offload = ThreadOffload()
    return Exchange(
        make_mocked_request(method, PATH),
        request_info.parse(method, f"{PATH}{query}", GARDEN_V1BETA1),
        "id",
        lambda: NOW,
        offload,
    )


async def logged(
    caplog: pytest.LogCaptureFixture,
    method: str,
    step_seconds: float,
    query: str = "",
    *,
    every: bool = False,
    writes: bool = False,
    user: str = "alice",
) -> list[logging.LogRecord]:
    """The records of one request with two steps. Each reading of the clock is `step_seconds` later."""
    caplog.set_level(logging.INFO)
    ticks = count()
    exchange = an_exchange(method, query)
    exchange.user = UserInfo(user, ())

    async def endpoint(_exchange: Exchange) -> web.StreamResponse:
        trace.step("filters")
        trace.step("decoding")
        return web.Response(status=201)

    clock = lambda: next(ticks) * step_seconds  # noqa: E731
    await with_http_logging(endpoint, clock, every=every, writes=writes)(exchange)
    return caplog.records


async def test_a_slow_request_is_logged_with_the_duration_of_each_step(caplog) -> None:
    (record,) = await logged(caplog, "POST", 0.2)

    fields = record.fields  # type: ignore[attr-defined]
    assert record.levelno == logging.WARNING
    assert (fields["verb"], fields["resource"], fields["resp"]) == ("CREATE", "quotas", 201)
    assert fields["latency"] == "800.000ms"
    assert fields["steps"] == "filters 200.000ms, decoding 200.000ms, response 400.000ms"


@pytest.mark.parametrize(
    ("method", "options", "lines"),
    [("POST", {}, 0), ("POST", {"writes": True}, 1), ("GET", {"writes": True}, 0), ("GET", {"every": True}, 1)],
)
async def test_a_fast_request_is_logged_if_that_is_wanted(caplog, method, options, lines) -> None:
    records = await logged(caplog, method, 0.001, **options)

    assert [record.levelno for record in records] == [logging.INFO] * lines
    assert all("steps" not in record.fields for record in records)  # type: ignore[attr-defined]


async def test_of_slow_requests_that_end_together_one_is_logged(caplog) -> None:
    now = ends = 0.0

    async def endpoint(_exchange: Exchange) -> web.StreamResponse:
        nonlocal now
        await asyncio.sleep(0)  # all have begun
        now = ends
        return web.Response()

    handle = with_http_logging(endpoint, lambda: now, every=False, writes=False)
    for _ in range(2):
        ends += 1
        await asyncio.gather(*(handle(an_exchange("GET")) for _ in range(5)))

    assert len(caplog.records) == 2


async def test_a_watch_is_never_slow(caplog) -> None:
    assert await logged(caplog, "GET", 60.0, "?watch=true") == []


@pytest.mark.parametrize(
    ("suffix", "is_item", "status", "lines"),
    [
        ("/-/batch", False, 200, 0),
        ("", True, 201, 0),
        ("", True, 409, 0),
        ("", True, 403, 1),
        ("", False, 409, 1),
        ("/name/status", False, 200, 0),
        ("/name/status", False, 503, 1),
        ("/name/approval", False, 200, 1),
    ],
)
async def test_routine_changes_are_only_logged_if_they_fail(caplog, suffix, is_item, status, lines) -> None:
    caplog.set_level(logging.INFO)
    exchange = an_exchange("POST", suffix)
    exchange.item = BatchItem({}, b"") if is_item else None

    async def endpoint(_exchange: Exchange) -> web.StreamResponse:
        return web.Response(status=status)

    await with_http_logging(endpoint, lambda: 0, every=False, writes=True, routine=["status"])(exchange)

    assert len(caplog.records) == lines


async def test_the_guides_command_counts_slow_requests_by_user(caplog) -> None:
    for user, step_seconds in (("mallory", 0.2), ("alice", 0.2), ("bob", 0.001), ("mallory", 0.2)):
        await logged(caplog, "POST", step_seconds, writes=True, user=user)
    log = "\n".join(map(TextFormatter().format, caplog.records))
    script = "kubectl() { cat; }\n" + example("docs/tasks/troubleshooting.md", "slow-requests")

    counts = await asyncio.to_thread(subprocess.check_output, ["sh", "-c", script], input=log, text=True)

    assert counts.split() == ["2", 'user="mallory"', "1", 'user="alice"']
