"""On the meter's port, no request affects the next one on its connection."""

import ssl
from collections.abc import AsyncIterator

import pytest

from apis.meta.clock import utc_now
from apis.meta.encoding.codec import encode
from quotaapi.apiserver.certificates.data_dir import CertificateFiles, ensure_certificates
from quotaapi.https.service_certificate import ServiceCertificate
from quotaapi.meter.installation.endpoints import Endpoints, ServingCertificate, listening
from tests.helpers.network.shared_connection import (
    CHUNKED,
    EXPECTING,
    Responses,
    Wait,
    chunked_body,
    head_of,
    send_both,
)

REVIEW = encode({"request": {"uid": "1"}})
SECOND = head_of("GET", "/livez", "Connection: close")


@pytest.fixture
def files(tmp_path) -> CertificateFiles:
    return ensure_certificates(tmp_path, "127.0.0.1", utc_now)


@pytest.fixture
def tls(files: CertificateFiles) -> ssl.SSLContext:
    return ssl.create_default_context(cafile=files.ca_cert)


@pytest.fixture
async def port(files: CertificateFiles) -> AsyncIterator[int]:
    pair = ServiceCertificate(cert=files.server_cert.read_bytes(), key=files.server_key.read_bytes())
    async with listening(Endpoints({}, lambda: ""), ("127.0.0.1", 0), ServingCertificate(pair)) as port:
        yield port


@pytest.mark.parametrize(
    ("path", "wait", "status"),
    [
        ("/probe/x", Wait.BETWEEN_THE_REQUESTS, 200),
        ("/probe/x", Wait.NEVER, 200),
        ("/unknown", Wait.BEFORE_THE_BODY, 404),
    ],
)
async def test_a_trailer_does_not_reach_the_next_request(port, tls, path, wait, status) -> None:
    # With this header, the second request would get a 417.
    body = chunked_body("Expect: nonsense", REVIEW)

    responses = await send_both(port, tls, head_of("POST", path, CHUNKED), body, SECOND, wait)

    assert responses == Responses([status], first_closes=True)


async def test_a_body_that_was_never_invited_does_not_swallow_the_next_request(port, tls) -> None:
    responses = await send_both(port, tls, head_of("POST", "/unknown", *EXPECTING), b"", SECOND)

    assert responses == Responses([404], first_closes=True)


@pytest.mark.parametrize(
    ("head", "body"),
    [(head_of("POST", "/probe/x", f"Content-Length: {len(REVIEW)}"), REVIEW), (head_of("GET", "/livez"), b"")],
    ids=["with a length", "without a body"],
)
async def test_a_request_that_is_not_chunked_keeps_its_connection(port, tls, head, body) -> None:
    assert await send_both(port, tls, head, body, SECOND) == Responses([200, 200], first_closes=False)
