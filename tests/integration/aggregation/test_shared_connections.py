"""The front proxy sends different users' requests over one connection, and none of them affects the next."""

import ssl

import pytest

from apis.meta.encoding.codec import encode
from tests.helpers.network.shared_connection import (
    CHUNKED,
    EXPECTING,
    Responses,
    Wait,
    chunked_body,
    head_of,
    send_both,
)
from tests.helpers.objects.builders import a_quota
from tests.helpers.server.process import GROUP_PATH

pytestmark = pytest.mark.integration

TENANT = "X-Remote-User: tenant"
OWNER = "X-Remote-User: owner"
MASTERS = "X-Remote-Group: system:masters"
JSON = "Content-Type: application/json"


@pytest.fixture
def proxy(server, authorities) -> ssl.SSLContext:
    tls: ssl.SSLContext = server.tls(authorities.proxies.client("front-proxy-client"))
    return tls


@pytest.fixture
async def path(server, cluster, authorities, namespace, quotas) -> str:
    """Creates a quota that everyone except the tenant may change, and returns the path of its collection."""
    cluster.may = lambda spec: spec["user"] != "tenant"
    owner = authorities.users.client("owner")
    assert (await server.ask(quotas, pair=owner, method="POST", body=a_quota(namespace=namespace)))[0] == 201
    return f"{GROUP_PATH}/{quotas}"


def raising_the_quota(path: str) -> bytes:
    patch = encode({"spec": {"metrics": {"cpu": "1000"}}})
    headers = ("Content-Type: application/merge-patch+json", f"Content-Length: {len(patch)}", "Connection: close")
    return head_of("PATCH", f"{path}/quota", TENANT, *headers) + patch


@pytest.mark.parametrize(
    ("sender", "wait", "status"),
    [
        (OWNER, Wait.BETWEEN_THE_REQUESTS, 201),
        (OWNER, Wait.NEVER, 201),
        (TENANT, Wait.BEFORE_THE_BODY, 403),
        (TENANT, Wait.NEVER, 403),
    ],
)
async def test_a_trailer_gives_the_next_user_no_group(server, proxy, path, namespace, sender, wait, status) -> None:
    head = head_of("POST", path, sender, JSON, CHUNKED)
    body = chunked_body(MASTERS, encode(a_quota(name="other", namespace=namespace)))

    responses = await send_both(server.port, proxy, head, body, raising_the_quota(path), wait)

    assert responses == Responses([status], first_closes=True)


async def test_a_body_that_was_never_invited_does_not_swallow_the_next_request(server, proxy, path) -> None:
    head = head_of("POST", path, TENANT, JSON, *EXPECTING)

    responses = await send_both(server.port, proxy, head, b"", raising_the_quota(path))

    assert responses == Responses([403], first_closes=True)


@pytest.mark.parametrize("has_body", [True, False])
async def test_a_request_that_is_not_chunked_keeps_its_connection(server, proxy, path, namespace, has_body) -> None:
    body = encode(a_quota(name="other", namespace=namespace)) if has_body else b""
    head = (
        head_of("POST", path, OWNER, JSON, f"Content-Length: {len(body)}") if has_body else head_of("GET", path, OWNER)
    )

    responses = await send_both(server.port, proxy, head, body, raising_the_quota(path))

    assert responses == Responses([201 if has_body else 200, 403], first_closes=False)
