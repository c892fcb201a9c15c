"""What the log says about a refused request."""

import logging
from collections.abc import AsyncIterator, Awaitable, Callable
from pathlib import Path
from typing import Any
from urllib.parse import quote

import pytest

from apis.garden.v1beta1.common.quota_ref import QuotaRef
from apis.garden.v1beta1.quotas.refusal_causes import ExceededLimit, refusal_message
from apis.garden.v1beta1.register import QUOTA
from apis.meta import errors
from apis.meta.encoding import codec
from apis.meta.errors import StatusError
from apis.meta.types.units import ZERO
from quotaapi.apiserver.endpoints.handlers.mutations import Mutations
from quotaapi.cli.log_format import TextFormatter
from tests.helpers.facts import mentions
from tests.helpers.in_process.http_server import QUOTAS, http_server
from tests.helpers.objects.builders import a_quota

pytestmark = pytest.mark.integration

Send = Callable[..., Awaitable[str]]
TEAM = a_quota(name="team", namespace="ns")


@pytest.fixture
async def logged(tmp_path: Path, caplog: pytest.LogCaptureFixture) -> AsyncIterator[Send]:
    """Sends a request, checks its status, and returns its line of the log."""
    caplog.set_level(logging.INFO)
    async with http_server(tmp_path, log_requests=True) as server:

        async def send(status: int, method: str, suffix: str = "", body: object = None, **headers: str) -> str:
            caplog.clear()
            media_type = "application/merge-patch+json" if method == "PATCH" else "application/json"
            headers = {"Authorization": "Bearer alice-token", "Content-Type": media_type} | headers
            data = None if body is None else codec.encode(body)
            url = f"{server.url}{QUOTAS}{suffix}"
            async with server.session.request(method, url, data=data, headers=headers) as response:
                assert response.status == status, await response.text()
            [record] = (record for record in caplog.records if record.name == "quotaapi.http")
            return TextFormatter().format(record)

        yield send


def refuse_with(error: StatusError, monkeypatch: pytest.MonkeyPatch) -> None:
    async def run(_self: Mutations, change: Any) -> None:
        change.close()
        raise error

    monkeypatch.setattr(Mutations, "run", run)


async def test_only_a_refused_request_has_a_reason(logged: Send) -> None:
    assert "reason=" not in await logged(201, "POST", "", TEAM)
    assert mentions(await logged(409, "POST", "", TEAM), "team", "already exists")
    assert mentions(await logged(422, "PATCH", "/team", {"spec": {"scope": "world"}}), "team", "spec.scope")
    assert mentions(await logged(403, "GET", **{"Impersonate-User": "bob"}), "impersonation")


async def test_a_new_object_is_named_even_if_the_message_omits_it(logged: Send, monkeypatch) -> None:
    refuse_with(errors.too_many_requests("the queue is full"), monkeypatch)

    assert mentions(await logged(429, "POST", "", TEAM), "team", "the queue is full")


async def test_a_long_refusal_still_names_every_quota(logged: Send, monkeypatch) -> None:
    quotas = [QuotaRef("platform", f"{'department-' * 5}{number}") for number in range(16)]
    metrics = [f"example.com/metric-{number}" for number in range(10)]
    limits = [ExceededLimit(quota, metric, "DecimalSI", ZERO, ZERO, ZERO) for quota in quotas for metric in metrics]
    causes = [limit.cause() for limit in limits]
    refuse_with(errors.forbidden(QUOTA, "team", refusal_message(limits), causes=causes), monkeypatch)

    line = await logged(403, "POST", "", TEAM)

    assert mentions(line, "team", "exceeded quota", *quotas)
    assert len(line) < 3000


@pytest.mark.parametrize("text", ["x", '"', "\n", "\x1b[2J", "\x7f\x85\u2028\u202e"], ids=ascii)
async def test_a_client_cannot_break_or_inflate_the_line(logged: Send, text: str) -> None:
    lines = [
        await logged(422, "POST", "", a_quota(name=text * 20_000, namespace="ns")),
        await logged(404, "GET", "/" + quote(text * 100), **{"User-Agent": "x" * 8000}),
    ]

    for line in lines:
        assert "reason=" in line
        assert line.isprintable()
        assert len(line) < 6000


async def test_the_line_has_no_token_and_does_not_quote_the_object(logged: Send) -> None:
    await logged(201, "POST", "", TEAM | {"metadata": {"name": "team", "annotations": {"password": "hunter2"}}})

    patched = await logged(422, "PATCH", "/team?fieldValidation=Strict", {"stray": 1})
    misdirected = await logged(400, "POST", "", {"password": "hunter2"})
    unknown = await logged(401, "GET", Authorization="Bearer hunter2")

    assert mentions(patched, "stray")
    assert not any(secret in patched + misdirected + unknown for secret in ("hunter2", "alice-token"))
