"""How the server routes requests, and how it reports errors and timeouts."""

import asyncio
from unittest.mock import AsyncMock, Mock

import pytest

from apis.meta import errors
from tests.helpers.clients.raw_http import create
from tests.helpers.facts import mentions
from tests.helpers.fakes.clock import time_out
from tests.helpers.in_process.http_server import GROUP_PATH, QUOTAS, http_server
from tests.helpers.objects.builders import a_quota


async def test_an_object_is_created_read_and_deleted(server) -> None:
    created = await server.session.post(QUOTAS, json=a_quota(name="a", namespace="ns"))
    read = await server.session.get(f"{QUOTAS}/a")
    deleted = await server.session.delete(f"{QUOTAS}/a")
    gone = await server.session.get(f"{QUOTAS}/a")

    assert [answer.status for answer in (created, read, deleted, gone)] == [201, 200, 200, 404]
    assert await created.json() == await read.json()
    assert (await deleted.json())["status"] == "Success"
    assert (await gone.json())["reason"] == "NotFound"


@pytest.mark.parametrize("method", ["GET", "PUT", "PATCH", "POST", "DELETE"])
async def test_a_subresource_that_a_kind_does_not_have_is_named(server, method) -> None:
    """kubectl shows the message: "quotas "a" not found" would send people looking for the quota."""
    await create(server)

    answer = await server.session.request(method, f"{QUOTAS}/a/scale")

    status = await answer.json()
    assert (answer.status, status["reason"], status["details"]["name"]) == (404, "NotFound", "a")
    assert mentions(status["message"], "subresource", "scale", "status", "usage")


@pytest.mark.parametrize("name", ["mine", "other"])
async def test_a_post_to_an_objects_path_creates_nothing(server, name: str) -> None:
    answer = await server.session.post(f"{QUOTAS}/mine", json=a_quota(name=name, namespace="ns"))

    assert answer.status == 405
    assert (await server.session.get(f"{QUOTAS}/{name}")).status == 404


async def test_every_answer_has_an_audit_id_and_is_not_to_be_cached(server) -> None:
    for path in (f"{QUOTAS}/missing", "/nowhere", "/readyz", QUOTAS):
        answer = await server.session.get(path, headers={"Audit-Id": "from-the-proxy"})
        assert answer.headers["Audit-Id"] == "from-the-proxy"
        assert answer.headers["Cache-Control"] == "no-cache, private"
        assert answer.headers["Server"] == "quotaapi"


@pytest.mark.parametrize(
    ("method", "path", "status"),
    [
        ("GET", "/nowhere", 404),
        ("GET", "/apis/garden.sapcloud.io/v9", 404),
        ("GET", f"{GROUP_PATH}/nosuch", 404),
        ("GET", f"{GROUP_PATH}/namespaces/ns", 404),
        ("GET", f"{GROUP_PATH}/namespaces/ns/cloudprofiles", 404),
        ("DELETE", f"{GROUP_PATH}/namespaces/ns/cloudprofiles", 404),
        ("DELETE", f"{GROUP_PATH}/quotas", 404),
        ("POST", f"{GROUP_PATH}/quotas", 404),
        ("GET", f"{GROUP_PATH}/quotas/a", 404),
        ("GET", f"{QUOTAS}/a%2Fb", 404),
        ("GET", f"{QUOTAS}/a/status/more", 404),
    ],
)
async def test_a_path_that_does_not_exist_is_plain_text_404(server, method, path, status) -> None:
    answer = await server.session.request(method, _unquoted(path))

    assert (answer.status, await answer.text()) == (status, "404 page not found\n")
    assert answer.content_type == "text/plain"


def _unquoted(path: str) -> object:
    from yarl import URL

    return URL(path, encoded=True)


async def test_a_namespace_cannot_empty_the_clusters_objects(server) -> None:
    await server.session.post(
        f"{GROUP_PATH}/cloudprofiles",
        json={
            "apiVersion": "garden.sapcloud.io/v1beta1",
            "kind": "CloudProfile",
            "metadata": {"name": "aws"},
            "spec": {},
        },
    )

    await server.session.delete(f"{GROUP_PATH}/namespaces/ns/cloudprofiles")

    assert list(server.profiles.objects) == ["aws"]


@pytest.mark.parametrize(
    ("method", "path", "status"),
    [
        ("PUT", QUOTAS, 400),
        ("PATCH", QUOTAS, 400),
        ("GET", f"{QUOTAS}/a/nosuch", 404),
        ("DELETE", f"{QUOTAS}/a/status", 405),
        ("OPTIONS", QUOTAS, 405),
        ("POST", f"{GROUP_PATH}/namespaces/ns/quotausages", 405),
        ("DELETE", f"{GROUP_PATH}/namespaces/ns/quotausages", 405),
        ("POST", "/version", 405),
    ],
)
async def test_a_verb_that_does_not_fit_is_a_status(server, method, path, status) -> None:
    answer = await server.session.request(method, path)

    assert (answer.status, (await answer.json())["kind"]) == (status, "Status")


async def test_head_is_a_get_without_its_body(server) -> None:
    await create(server)

    answer = await server.session.head(f"{QUOTAS}/a")

    assert (answer.status, await answer.read()) == (200, b"")
    assert int(answer.headers["Content-Length"]) > 0


async def test_warnings_are_headers(server) -> None:
    server.quotas.validating.append(lambda attributes: attributes.warnings.append("careful"))

    answer = await server.session.post(QUOTAS, json=a_quota(name="a", namespace="ns"))

    assert answer.headers["Warning"] == '299 - "careful"'


async def test_people_get_indented_json(server) -> None:
    await create(server)

    for headers, query in (({"User-Agent": "curl/8"}, ""), ({}, "?pretty=true")):
        answer = await server.session.get(f"{QUOTAS}/a{query}", headers=headers)
        assert (await answer.text()).startswith('{\n  "')


async def test_retryable_refusals_say_when_to_come_again(server, monkeypatch) -> None:
    monkeypatch.setattr(
        server.quotas.store, "get", AsyncMock(side_effect=errors.service_unavailable("etcd is away", 3))
    )

    answer = await server.session.get(f"{QUOTAS}/a")

    assert (answer.status, answer.headers["Retry-After"]) == (503, "3")
    assert (await answer.json())["details"]["retryAfterSeconds"] == 3


async def test_an_unexpected_fault_is_a_500_without_its_trace_and_the_log_has_it(server, caplog, monkeypatch) -> None:
    monkeypatch.setattr(server.quotas.store, "get", AsyncMock(side_effect=ZeroDivisionError("secret detail")))

    answer = await server.session.get(f"{QUOTAS}/a")
    text = await answer.text()

    assert (answer.status, (await answer.json())["reason"]) == (500, "InternalError")
    assert "secret detail" not in text
    assert answer.headers["Audit-Id"] in text
    assert "ZeroDivisionError" in caplog.text
    assert answer.headers["Audit-Id"] in caplog.text


async def test_a_request_that_takes_too_long_is_a_504(certificates) -> None:
    async with http_server(certificates, timeout_seconds=20) as server:
        go = asyncio.get_running_loop().create_future()
        hold = Mock(return_value=asyncio.shield(go))
        server.quotas.before_write = hold

        create = server.session.post(QUOTAS, json=a_quota(name="a", namespace="ns"))
        answer = await time_out(create, 20, once=lambda: hold.called)
        go.set_result(None)

    assert (answer.status, (await answer.json())["reason"]) == (504, "Timeout")


@pytest.mark.parametrize(("wanted", "status"), [("10ms", 504), ("soon", 400)])
async def test_a_client_may_ask_for_less_time(server, wanted, status) -> None:
    go = asyncio.get_running_loop().create_future()
    server.quotas.before_write = lambda: asyncio.shield(go)

    answer = await server.session.post(f"{QUOTAS}?timeout={wanted}", json=a_quota(name="a", namespace="ns"))
    go.set_result(None)

    assert answer.status == status


async def test_a_write_whose_client_left_is_carried_out(server) -> None:
    begun = asyncio.Event()
    go = asyncio.get_running_loop().create_future()

    def wait() -> asyncio.Future[None]:
        begun.set()
        return asyncio.shield(go)

    server.quotas.before_write = wait
    request = asyncio.ensure_future(server.session.post(QUOTAS, json=a_quota(name="a", namespace="ns")))
    await begun.wait()
    request.cancel()
    await asyncio.wait([request])
    go.set_result(None)

    assert await server.mutations.wait_idle(5)
    assert list(server.quotas.objects) == ["a"]
