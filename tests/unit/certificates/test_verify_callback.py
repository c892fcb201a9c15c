"""Handshakes with client certificates that OpenSSL accepts or refuses."""

import ssl
from contextlib import suppress
from pathlib import Path

import pytest

from quotaapi.certificates import verify_callback
from quotaapi.certificates.authorities import Authorities
from quotaapi.certificates.tls_context import ServingPair, server_context
from quotaapi.certificates.verify_callback import VerifiedConnection, is_refused
from tests.frontproxy.pki import Authority, Pair


@pytest.fixture
def trusted(tmp_path: Path) -> Authority:
    return Authority(tmp_path, "trusted")


@pytest.fixture
def forged(tmp_path: Path) -> Pair:
    """Its issuer has the name of the trusted CA, and another key."""
    return Authority(tmp_path / "forged", "trusted").client("admin")


@pytest.fixture(params=[ssl.TLSVersion.TLSv1_2, ssl.TLSVersion.TLSv1_3], ids=lambda v: v.name)
def version(request: pytest.FixtureRequest) -> ssl.TLSVersion:
    return ssl.TLSVersion(request.param)


def handshake(
    trusted: Authority,
    client_pair: Pair | None,
    version: ssl.TLSVersion,
    connection_class: type[ssl.SSLObject] = VerifiedConnection,
) -> ssl.SSLObject:
    """The server's end, after it has received a request."""
    pair = trusted.server("server")
    serving = server_context(
        ServingPair.read(pair.cert, pair.key), Authorities(trusted.pem.encode()).der
    )
    serving.sslobject_class = connection_class
    asking = ssl.create_default_context(cadata=trusted.pem)
    asking.verify_flags &= ~ssl.VERIFY_X509_STRICT
    asking.maximum_version = version
    if client_pair is not None:
        asking.load_cert_chain(client_pair.cert, client_pair.key)
    up, down = ssl.MemoryBIO(), ssl.MemoryBIO()
    client = asking.wrap_bio(down, up, server_hostname="127.0.0.1")
    server = serving.wrap_bio(up, down, server_side=True)
    for end in (client, server) * 3:
        with suppress(ssl.SSLWantReadError):
            end.do_handshake()
    client.write(b"request")
    assert server.read() == b"request"
    return server


def test_a_trusted_certificate_is_not_refused_and_neither_is_none(trusted, version) -> None:
    assert not is_refused(handshake(trusted, trusted.client("alice"), version))
    assert not is_refused(handshake(trusted, None, version))


def test_a_forged_certificate_is_refused_and_the_handshake_completes(
    trusted, forged, version
) -> None:
    assert is_refused(handshake(trusted, forged, version))


def test_each_reason_is_logged_once(trusted, forged, version, monkeypatch, caplog) -> None:
    monkeypatch.setattr(VerifiedConnection, "logged_at", {})

    for _ in range(3):
        handshake(trusted, forged, version)

    assert caplog.messages == ["a client's certificate was refused: certificate signature failure"]


def test_the_handshake_fails_on_a_connection_that_cannot_note_the_refusal(
    trusted, forged, version
) -> None:
    with pytest.raises(ssl.SSLCertVerificationError):
        handshake(trusted, forged, version, ssl.SSLObject)


def test_the_handshake_fails_if_openssl_hides_its_functions(
    trusted, forged, version, monkeypatch, caplog
) -> None:
    monkeypatch.setattr(verify_callback, "_openssl", lambda: None)
    monkeypatch.setattr(VerifiedConnection, "logged_at", {})

    with pytest.raises(ssl.SSLCertVerificationError):
        handshake(trusted, forged, version)

    assert "a client's certificate was refused" in caplog.text
    assert not is_refused(handshake(trusted, trusted.client("alice"), version))
