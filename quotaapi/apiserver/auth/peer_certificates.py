"""Verifies the client certificates of connections, and determines which CA signed each one.

The TLS layer accepts certificates from all configured CAs. The signing CA determines what a certificate can
be used for: a client CA identifies users, and the requestheader CA identifies front proxies.

So the TLS check alone is not enough. After OpenSSL has verified a certificate during the handshake, this
module verifies it again. The second check uses the CAs that are currently trusted.
"""

import logging
import ssl
from collections.abc import Callable, Mapping
from datetime import UTC, datetime
from typing import Any, Final
from weakref import WeakKeyDictionary

from aiohttp import web
from cachetools import LRUCache

from apis.meta import metrics
from apis.meta.user import UserInfo
from apis.meta.values import valueclass
from quotaapi.apiserver.auth.interface import NO_CERTIFICATE, Credentials, PeerIdentity, Subject, authenticated
from quotaapi.apiserver.certificates.authorities import Authorities, UntrustedCertificate

_log = logging.getLogger(__name__)

_MAX_LOGGED: Final = 1000
"""How many untrusted certificates to remember, so that each one is logged only once."""

_NEVER = datetime.max.replace(tzinfo=UTC)

_CERTIFICATE_EXPIRATION = metrics.histogram(
    "apiserver_client_certificate_expiration_seconds",
    "Remaining lifetime of the client certificate of each request that has one.",
    buckets=[3600 * hours for hours in (0, 0.5, 1, 2, 6, 12, 24, 48, 96, 168, 720, 2160, 4320, 8640)],
)


@valueclass
class _Verified:
    """The cached result of verifying a connection's client certificate.

    It is valid until `expires`, or until the trusted CAs change. `generation` counts those changes.
    """

    peer: PeerIdentity
    generation: int
    expires: datetime


class PeerVerifier:
    """Verifies the client certificate of each connection, and caches the result.

    A certificate is verified again if the CAs have changed or the certificate has expired.
    """

    def __init__(self, clock: Callable[[], datetime]) -> None:
        self._clock = clock
        self._client = Authorities()
        self._proxy = Authorities()
        self._generation = 0
        self._logged: LRUCache[int, None] = LRUCache(_MAX_LOGGED)
        self._verified: WeakKeyDictionary[ssl.SSLObject, _Verified] = WeakKeyDictionary()

    def trust(self, *, client: Authorities, proxy: Authorities) -> None:
        """Replaces the trusted CAs. The change also applies to connections that are already open."""
        self._client = client
        self._proxy = proxy
        self._generation += 1

    def of_request(self, request: web.BaseRequest) -> PeerIdentity:
        """Returns the identity in the certificate that the client presented on this request's connection."""
        transport = request.transport
        connection = transport.get_extra_info("ssl_object") if transport is not None else None
        if connection is None:
            return NO_CERTIFICATE
        verified = self._verified.get(connection)
        if verified is not None and verified.peer is NO_CERTIFICATE:
            return NO_CERTIFICATE
        now = self._clock()
        if verified is None or verified.generation != self._generation or now >= verified.expires:
            verified = self._verify(connection, now)
            self._verified[connection] = verified
        if verified.peer.client is not None:
            _CERTIFICATE_EXPIRATION.observe((verified.expires - now).total_seconds())
        return verified.peer

    def _verify(self, connection: ssl.SSLObject, now: datetime) -> _Verified:
        certificate = connection.getpeercert()
        if not certificate:
            return _Verified(NO_CERTIFICATE, self._generation, _NEVER)
        subject = subject_of(certificate)
        chain = _sent_chain(connection)
        client, no_client = _expiry(self._client, chain, now)
        proxy, no_proxy = _expiry(self._proxy, chain, now)
        untrusted = client is None and proxy is None
        if untrusted:
            self._log_once(chain, subject, f"{no_client}; as a front proxy: {no_proxy}")
        peer = PeerIdentity(subject if client else None, subject if proxy else None, untrusted)
        return _Verified(peer, self._generation, min(client or _NEVER, proxy or _NEVER))

    def _log_once(self, chain: list[bytes], subject: Subject, cause: str) -> None:
        certificate = hash(tuple(chain[:1]))
        if certificate not in self._logged:
            self._logged[certificate] = None
            _log.warning("the client certificate of CN %r is not trusted: %s", subject[0], cause)


def subject_of(certificate: Mapping[str, Any]) -> Subject:
    """Returns the subject of a certificate that `ssl` has decoded.

    As in Go, the last CN is used if there are several.
    """
    name = ""
    groups = []
    for relative_name in certificate.get("subject", ()):
        for key, value in relative_name:
            if key == "commonName":
                name = value
            elif key == "organizationName":
                groups.append(value)
    return name, tuple(groups)


def _expiry(authorities: Authorities, chain: list[bytes], now: datetime) -> tuple[datetime | None, str]:
    """Verifies a chain. Returns (expiry time, "") if it is trusted, and (None, reason) if it isn't."""
    try:
        return authorities.verify(chain, now), ""
    except UntrustedCertificate as error:
        return None, str(error)


def _sent_chain(connection: ssl.SSLObject) -> list[bytes]:
    """Returns the certificates that the client sent, in DER format, starting with its own."""
    leaf = connection.getpeercert(binary_form=True)
    if leaf is None:
        return []
    sent = connection.get_unverified_chain()
    return [leaf, *(certificate for certificate in sent if certificate != leaf)]


class ClientCertificateAuthenticator:
    """Authenticates users by a certificate from a client CA. The CN is the username, and each O is a group."""

    async def authenticate(self, credentials: Credentials) -> UserInfo | None:
        subject = credentials.peer.client
        if subject is None:
            return None
        name, groups = subject
        return authenticated(name, groups) if name else None
