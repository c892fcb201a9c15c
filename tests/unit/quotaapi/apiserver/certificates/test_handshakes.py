"""Handshakes with client certificates that OpenSSL accepts or refuses."""

import ssl
from datetime import UTC, datetime
from pathlib import Path
from unittest.mock import Mock

import pytest
from aiohttp.test_utils import make_mocked_request

from quotaapi.apiserver.auth.interface import PeerIdentity
from quotaapi.apiserver.auth.peer_certificates import PeerVerifier
from quotaapi.apiserver.certificates.authorities import Authorities
from quotaapi.apiserver.certificates.dynamic_certificates import DynamicServingCertificate
from tests.helpers.network.handshake import connect
from tests.helpers.network.pki import Authority, Pair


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


def contexts(
    trusted: Authority, client_pair: Pair | None, version: ssl.TLSVersion
) -> tuple[ssl.SSLContext, ssl.SSLContext]:
    """The client's and the server's."""
    pair = trusted.server("server")
    serving = DynamicServingCertificate(pair.cert, pair.key, Authorities(trusted.pem.encode()).der)
    asking = ssl.create_default_context(cadata=trusted.pem)
    asking.verify_flags &= ~ssl.VERIFY_X509_STRICT
    asking.maximum_version = version
    if client_pair is not None:
        asking.load_cert_chain(client_pair.cert, client_pair.key)
    return asking, serving.context


def handshake(trusted: Authority, pair: Pair | None, version: ssl.TLSVersion) -> ssl.SSLObject:
    return connect(*contexts(trusted, pair, version))[1]


def test_a_trusted_certificate_passes_and_so_does_none(trusted, version) -> None:
    assert handshake(trusted, trusted.client("alice"), version).getpeercert()
    assert handshake(trusted, None, version).getpeercert() is None


def test_a_forged_certificate_ends_the_handshake(trusted, forged, version) -> None:
    with pytest.raises(ssl.SSLCertVerificationError):
        handshake(trusted, forged, version)


def identify(peers: PeerVerifier, connection: ssl.SSLObject) -> PeerIdentity:
    request = make_mocked_request("GET", "/", transport=Mock(get_extra_info=lambda _: connection))
    return peers.of_request(request)


def test_a_removed_ca_identifies_nobody_even_if_tls_accepts_it_or_a_session_is_resumed(trusted, version) -> None:
    asking, serving = contexts(trusted, trusted.client("alice"), version)
    peers = PeerVerifier(lambda: datetime.now(UTC))
    peers.trust(client=Authorities(trusted.pem.encode()), proxy=Authorities())
    client, first = connect(asking, serving)
    assert identify(peers, first).client == ("alice", ())

    peers.trust(client=Authorities(), proxy=Authorities())

    for connection in (first, connect(asking, serving, client.session)[1]):
        assert identify(peers, connection) == PeerIdentity(untrusted=True)
