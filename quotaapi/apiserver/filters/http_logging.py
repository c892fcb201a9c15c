"""Logs requests using the same keys as kube-apiserver's `httplog`.

The log entry for a slow request includes the duration of each step, and the entry for a failed one includes the reason.
"""

import logging
import math
from collections.abc import Callable, Sequence
from http import HTTPStatus
from typing import Any, Final

from aiohttp import web

from apis.meta import trace
from apis.meta.trace import Trace
from apis.meta.unstructured import list_at, text_at
from quotaapi.apiserver.endpoints.request.exchange import Exchange, Handler
from quotaapi.https.addresses import client_address
from quotaapi.kube.kube_api import BATCH

_log = logging.getLogger("quotaapi.http")

SLOW_SECONDS: Final = 0.5
"""Requests that take longer than this are logged as slow. kube-apiserver uses the same threshold for traces."""

SLOW_LINE_SECONDS: Final = 0.1
"""The minimum time between log lines for slow requests.

When the server is overloaded, every request is slow, and logging all of them would add to the load.
"""

_MAX_FIELD_LENGTH: Final = 1024
"""The maximum number of characters in a field of a failed request's entry. An error can quote megabytes of input."""

_MAX_CAUSES_LENGTH: Final = 4096
"""The same limit for the field `causes`, which may have to name dozens of quotas."""

_LOST_RACE: Final = (HTTPStatus.NOT_FOUND, HTTPStatus.CONFLICT, HTTPStatus.UNPROCESSABLE_ENTITY)
"""The responses that one replica of a controller gets if another has just made the same change.

The last one is for a JSON patch whose `test` has failed.
"""


def with_http_logging(
    inner: Handler, monotonic: Callable[[], float], *, every: bool, writes: bool, routine: Sequence[str] = ()
) -> Handler:
    """Wraps a handler to log slow requests.

    Set `writes` to log mutating requests too, or `every` to log all requests. A watch is logged when it ends,
    and never counts as slow. `monotonic` returns the time in seconds.

    `writes` leaves out the routine work of controllers, unless it fails: batches, and the subresources in `routine`.
    """
    next_slow_line = -math.inf

    async def handle(exchange: Exchange) -> web.StreamResponse:
        nonlocal next_slow_line
        steps = trace.begin(monotonic)
        status = 0  # Stays 0 if the client disconnects or the server shuts down.
        try:
            response = await inner(exchange)
            status = response.status
        finally:
            info = exchange.info
            instant = monotonic()
            is_slow = instant - steps.started > SLOW_SECONDS and not info.long_running
            is_notable = writes and info.mutating and not _is_routine(exchange, status, routine)
            if (is_slow and instant >= next_slow_line) or every or is_notable:
                if is_slow:
                    next_slow_line = instant + SLOW_LINE_SECONDS
                steps.step("response")
                _write(exchange, status, steps, is_slow=is_slow)
        return response

    return handle


def _is_routine(exchange: Exchange, status: int, subresources: Sequence[str]) -> bool:
    is_of_controller = exchange.item is not None or exchange.info.subresource in (BATCH, *subresources)
    return is_of_controller and (200 <= status < 300 or status in _LOST_RACE)


def _write(exchange: Exchange, status: int, steps: Trace, *, is_slow: bool) -> None:
    info = exchange.info
    seconds = steps.steps[-1][1] - steps.started
    fields: dict[str, Any] = {
        "verb": info.verb.upper(),
        "URI": f"{info.path}?{info.query}" if info.query else info.path,
        "resource": info.resource,
        "latency": _shown(seconds),
        "user": exchange.user.name,
        "userAgent": exchange.header("User-Agent"),
        "audit-ID": exchange.audit_id,
        "srcIP": client_address(exchange.request.remote),
        "resp": status,
    }
    if exchange.failure_message:
        fields = {key: _bounded(value) if isinstance(value, str) else value for key, value in fields.items()}
        fields |= _failure_fields(exchange)
    if is_slow:
        durations = steps.durations()
        fields["steps"] = ", ".join(f"{name} {_shown(duration)}" for name, duration in durations.items())
    _log.log(logging.WARNING if is_slow else logging.INFO, "HTTP", extra={"fields": fields})


def _failure_fields(exchange: Exchange) -> dict[str, str]:
    """Returns the fields that say which object was refused, and why.

    If the message has to be shortened, the fields of its causes are listed too, without their subscripts. For a
    refusal by quotas, those are the names of the quotas.
    """
    message = exchange.failure_message
    fields = {"name": _bounded(exchange.refused_name), "reason": _bounded(message)}
    if fields["reason"] != message:
        named = (text_at(cause, "field").partition("[")[0] for cause in list_at(exchange.failure_details, "causes"))
        fields["causes"] = _bounded(", ".join(dict.fromkeys(filter(None, named))), _MAX_CAUSES_LENGTH)
    return {key: text for key, text in fields.items() if text}


def _bounded(text: str, length: int = _MAX_FIELD_LENGTH) -> str:
    """Escapes a text that isn't printable, and cuts out the middle of one that is longer than `length`."""
    if not text.isprintable():
        text = text.encode("unicode_escape").decode()
    return text if len(text) <= length else f"{text[: length // 2]} ... {text[-length // 2 :]}"


def _shown(seconds: float) -> str:
    return f"{seconds * 1e3:.3f}ms"
