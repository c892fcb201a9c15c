"""Request bodies: their media types, patches, syntax errors and size limit."""

import asyncio
from collections.abc import AsyncIterator

import pytest

from apis.meta.encoding import codec
from quotaapi.apiserver.endpoints.request.exchange import MAX_BODY_BYTES
from tests.helpers.clients.raw_http import create
from tests.helpers.in_process.http_server import QUOTAS
from tests.helpers.objects.builders import a_quota


async def test_delete_options_that_are_no_document_are_refused(server) -> None:
    answer = await server.session.delete(f"{QUOTAS}/a", data=b"{", headers={"Content-Type": "application/json"})

    assert (answer.status, (await answer.json())["reason"]) == (400, "BadRequest")


async def test_yaml_goes_in_and_out(server) -> None:
    body = codec.encode_yaml(a_quota(name="y", namespace="ns"))
    headers = {"Content-Type": "application/yaml", "Accept": "application/yaml"}

    answer = await server.session.post(QUOTAS, data=body, headers=headers)

    assert (answer.status, answer.content_type) == (201, "application/yaml")
    assert codec.decode_yaml(await answer.read()).value["metadata"]["name"] == "y"


async def test_a_body_without_a_media_type_is_json(server) -> None:
    answer = await server.session.post(
        QUOTAS, data=codec.encode(a_quota(name="a", namespace="ns")), skip_auto_headers=("Content-Type",)
    )

    assert answer.status == 201


async def test_other_media_types_are_415_and_nothing_is_stored(server) -> None:
    answer = await server.session.post(QUOTAS, data=b"{}", headers={"Content-Type": "text/plain"})

    assert (answer.status, server.quotas.objects) == (415, {})


@pytest.mark.parametrize(
    ("media_type", "status"),
    [
        ("application/merge-patch+json", 200),
        ("application/strategic-merge-patch+json", 200),
        ("application/apply-patch+yaml", 422),  # an apply has to name its manager
        ("application/json", 415),
        ("", 415),
    ],
)
async def test_the_media_type_decides_how_a_patch_is_applied(server, media_type, status) -> None:
    await create(server)

    answer = await server.session.patch(
        f"{QUOTAS}/a",
        data=b'{"metadata":{"labels":{"x":"y"}}}',
        headers={"Content-Type": media_type},
        skip_auto_headers=("Content-Type",),
    )

    assert answer.status == status


@pytest.mark.parametrize(("ending", "status"), [(b"---\n", 201), (b"---\nkind: Quota\n", 400)])
async def test_yaml_may_end_with_a_separator_but_not_with_a_second_document(server, ending, status) -> None:
    body = codec.encode_yaml(a_quota(name="y", namespace="ns")) + ending

    answer = await server.session.post(QUOTAS, data=body, headers={"Content-Type": "application/yaml"})

    assert answer.status == status


async def test_an_apply_is_yaml_and_creates(server) -> None:
    answer = await server.session.patch(
        f"{QUOTAS}/a?fieldManager=me&force=true",
        data=codec.encode_yaml(a_quota(name="a", namespace="ns")),
        headers={"Content-Type": "application/apply-patch+yaml"},
    )

    assert answer.status == 201
    assert [entry["manager"] for entry in (await answer.json())["metadata"]["managedFields"]] == ["me"]


async def test_an_apply_of_invalid_yaml_is_a_400(server) -> None:
    answer = await server.session.patch(
        f"{QUOTAS}/a?fieldManager=me", data=b"a: [", headers={"Content-Type": "application/apply-patch+yaml"}
    )

    assert answer.status == 400
    assert (await answer.json())["message"].startswith("error decoding YAML: ")


async def test_a_json_patch_is_applied(server) -> None:
    await create(server)
    operations = [{"op": "replace", "path": "/spec/metrics/cpu", "value": "7"}]

    answer = await server.session.patch(
        f"{QUOTAS}/a", json=operations, headers={"Content-Type": "application/json-patch+json"}
    )

    assert (await answer.json())["spec"]["metrics"] == {"cpu": "7"}


@pytest.mark.parametrize("validation", ["Strict", "Warn", "Ignore"])
async def test_a_duplicate_field_in_a_patch_is_reported_as_fieldvalidation_says(server, validation) -> None:
    await create(server)

    answer = await server.session.patch(
        f"{QUOTAS}/a?fieldValidation={validation}",
        data=b'{"metadata":{"labels":{"a":"1","a":"2"}}}',
        headers={"Content-Type": "application/merge-patch+json"},
    )

    warning = '299 - "duplicate field \\"metadata.labels.a\\""'
    assert (answer.status, answer.headers.get("Warning")) == {
        "Strict": (422, None),
        "Warn": (200, warning),
        "Ignore": (200, None),
    }[validation]


@pytest.mark.parametrize(
    ("body", "message"),
    [
        (b"{", "json parse error: unexpected end of JSON input ({)"),
        (b"", "json parse error: unexpected end of JSON input (<empty>)"),
        (b"null", "Object 'Kind' is missing in 'null' (6e756c6c)"),
        (b"[]", "(5b5d)"),
        (b'"' + b"x" * 100 + b'"', "..."),
    ],
)
async def test_a_body_that_is_no_object_is_a_400_that_shows_its_beginning(server, body, message) -> None:
    answer = await server.session.post(QUOTAS, data=body, headers={"Content-Type": "application/json"})

    assert answer.status == 400
    shown = (await answer.json())["message"]
    assert shown.startswith("the object provided is unrecognized (must be of type Quota): ")
    assert message in shown
    assert len(shown) < 400
    assert "curl" not in shown


@pytest.mark.parametrize(
    ("method", "path", "media_type"),
    [
        ("POST", "", "application/yaml"),
        ("PUT", "/a", "application/json"),
        ("PATCH", "/a?fieldManager=me", "application/apply-patch+yaml"),
        ("PATCH", "/a", "application/merge-patch+json"),
    ],
)
async def test_mistakes_with_curl_are_explained(server, method, path, media_type) -> None:
    async def refusal(body: bytes) -> str:
        answer = await server.session.request(method, QUOTAS + path, data=body, headers={"Content-Type": media_type})
        assert answer.status == 400
        return str((await answer.json())["message"])

    manifest = codec.encode_yaml(a_quota(name="a", namespace="ns"))

    for name in (b"quota.yaml", b"../my quotas/a.json", b"-"):
        assert "put @" in await refusal(name)
    for first_line in (b"", b"---", b"# A comment"):
        assert "line breaks" in await refusal(first_line + manifest.replace(b"\n", b""))
    for malformed in (manifest + b"]", b"{kind: Quota"):
        assert "curl" not in await refusal(malformed)


async def test_a_body_that_is_too_long_is_refused_by_its_length_alone(server) -> None:
    reader, writer = await asyncio.open_connection("127.0.0.1", server.port, ssl=server.client_ssl())
    writer.write(
        f"POST {QUOTAS} HTTP/1.1\r\nHost: x\r\nAuthorization: Bearer alice-token\r\n"
        f"Content-Length: {MAX_BODY_BYTES + 1}\r\n\r\n".encode()
    )

    status = await reader.readline()

    assert b" 413 " in status
    writer.close()


async def test_a_body_that_grows_too_long_is_refused(server) -> None:
    async def chunks() -> AsyncIterator[bytes]:
        for _ in range(MAX_BODY_BYTES // 65536 + 1):
            yield b" " * 65536

    answer = await server.session.post(QUOTAS, data=chunks(), headers={"Content-Type": "application/json"})

    assert (answer.status, (await answer.json())["reason"]) == (413, "RequestEntityTooLarge")
