"""The last event of a write that outlives its request."""

import asyncio
from datetime import UTC, datetime
from typing import Any

import pytest
from aiohttp import web
from aiohttp.test_utils import make_mocked_request

from apis.group import GARDEN_V1BETA1
from apis.meta import errors, trace
from apis.meta.encoding.codec import decode_json
from quotaapi.apiserver.endpoints.handlers.mutations import Mutations
from quotaapi.apiserver.endpoints.request import request_info
from quotaapi.apiserver.endpoints.request.exchange import Exchange
from quotaapi.apiserver.filters.audit import Audit, with_audit
from quotaapi.apiserver.observability.audit.log import AuditLog
from quotaapi.apiserver.observability.audit.log_file import StandardOutput
from quotaapi.apiserver.observability.audit.policy import Level, Recording
from quotaapi.apiserver.offload import ThreadOffload

NOW = datetime(2026, 12, 1, tzinfo=UTC)
RECORDING = Recording(Level.METADATA, frozenset({"RequestReceived"}))


class Log(AuditLog):
    """Keeps the events."""

    def __init__(self) -> None:
        super().__init__(StandardOutput())
        self.kept: list[dict[str, Any]] = []
        self.completed = asyncio.Event()

    def add(self, event) -> None:
        self.kept.append(decode_json(event).value)
        self.completed.set()


def exchange() -> Exchange:
    offload = ThreadOffload()
    return Exchange(
        make_mocked_request("POST", "/"), request_info.parse("POST", "/", GARDEN_V1BETA1), "id", lambda: NOW, offload
    )


@pytest.mark.parametrize(
    ("failure", "code", "message"),
    [
        (None, 200, "Connection closed early"),
        (errors.bad_request("too late"), 400, "too late"),
        (KeyError("x"), 500, "KeyError('x')"),
    ],
)
async def test_a_write_whose_client_has_left_is_recorded_with_its_outcome(failure, code, message) -> None:
    log = Log()
    begun = asyncio.Event()
    go_on = asyncio.Event()

    async def write() -> None:
        begun.set()
        await go_on.wait()
        noted = trace.current()
        assert noted is not None
        assert noted.annotations is not None
        noted.annotations["charge"] = "cpu=2"
        if failure is not None:
            raise failure

    async with asyncio.TaskGroup() as tasks:
        mutations = Mutations(tasks)

        async def endpoint(_exchange: Exchange) -> web.StreamResponse:
            await mutations.run(write())
            return web.Response()

        async def serve() -> None:
            trace.begin(lambda: 0.0)
            await with_audit(endpoint, Audit(lambda _user, _asked: RECORDING, log))(exchange())

        request = tasks.create_task(serve())
        await begun.wait()
        request.cancel()
        await asyncio.wait([request])
        assert log.kept == []
        go_on.set()
        await log.completed.wait()

    (event,) = log.kept
    assert event["annotations"] == {"charge": "cpu=2"}
    status = event["responseStatus"]
    assert (status["code"], status["message"]) == (code, message)
