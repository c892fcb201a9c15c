"""Checks, before anything is changed, that kube-apiserver will accept the server's certificate.

kube-apiserver verifies the chain using only the APIService's caBundle. It expects the DNS name of the
Service, even if the Service points to an external host. As in Go, a certificate's common name is ignored.
"""

import asyncio
import ssl
from collections.abc import Sequence
from datetime import UTC, datetime
from typing import Final

from quotaapi.apiserver.certificates.authorities import Authorities, ServerCertificate
from quotaapi.https.pki import only_certificates

TIMEOUT_SECONDS: Final = 3.0


class RejectedCertificate(Exception):
    """Raised when kube-apiserver wouldn't accept the certificate. The message says why."""


def check_bundle(pem: bytes, name: str, source: str) -> None:
    """Checks that a PEM bundle can be used as the APIService's caBundle. Raises RejectedCertificate.

    The bundle normally contains CAs. But if every certificate in it has subject alternative names, the bundle
    is assumed to contain self-signed serving certificates. One of them must then be valid for the DNS name
    `name`.

    `source` is the file name to show in error messages.
    """
    try:
        found = ServerCertificate.all_of(pem)
    except ValueError as error:
        raise RejectedCertificate(f"{source} is not a PEM bundle of certificates: {error}") from error
    if not found:
        raise RejectedCertificate(f"{source} contains no certificate")
    if all(cert.names for cert in found) and not any(cert.is_valid_for(name) for cert in found):
        raise RejectedCertificate(_misnamed(f"the certificate in {source}", found[0].names, name))


def check_chain(chain: bytes, bundle: bytes, name: str, source: str, now: datetime) -> None:
    """Checks that a PEM serving certificate is valid for `name` and trusted by `bundle`.

    `chain` contains the certificate, followed by any intermediate CAs.

    Raises RejectedCertificate if the check fails.
    """
    try:
        found = ServerCertificate.all_of(chain)
    except ValueError:
        found = []
    if not found:
        raise RejectedCertificate(f"{source} contains no certificate")
    if not found[0].is_valid_for(name):
        raise RejectedCertificate(_misnamed(f"the certificate in {source}", found[0].names, name))
    ders = [cert.der for cert in found]
    itself = ders[0] in {cert.der for cert in ServerCertificate.all_of(bundle)}
    if not itself and not Authorities(bundle).vouch_for_server(ders, now):
        raise RejectedCertificate(f"the certificate in {source} is not signed by one of the given CAs")


async def check_server(host: str, port: int, bundle: bytes, name: str) -> bool:
    """Checks a running server's certificate.

    Returns False if the server does not respond. Raises RejectedCertificate.
    """
    where = f"{host}:{port}"
    try:
        await _handshake(host, port, _context(bundle), name)
    except ssl.SSLCertVerificationError as error:
        # A second connection, which does not verify the name, shows whether only the name was wrong.
        names = await _names_at(host, port, bundle)
        if names is None:
            raise RejectedCertificate(
                f"the given CAs do not verify the certificate of {where}: {error.verify_message}"
            ) from error
        raise RejectedCertificate(_misnamed(f"the certificate of {where}", names, name)) from error
    except OSError, TimeoutError:
        return False
    return True


async def served_expiry(host: str, port: int, bundle: bytes, name: str) -> datetime | None:
    """Returns when a running server's certificate expires, or None if no server with a trusted one responds."""
    try:
        certificate = await _handshake(host, port, _context(bundle), name)
    except OSError, TimeoutError, ValueError:  # An empty or malformed bundle raises ValueError.
        return None
    return datetime.fromtimestamp(ssl.cert_time_to_seconds(str(certificate["notAfter"])), UTC)


async def _names_at(host: str, port: int, bundle: bytes) -> Sequence[str] | None:
    context = _context(bundle)
    context.check_hostname = False
    try:
        certificate = await _handshake(host, port, context, None)
    except OSError, TimeoutError:
        return None
    return [value for _, value in certificate.get("subjectAltName", ())]


async def _handshake(
    host: str, port: int, context: ssl.SSLContext, name: str | None
) -> dict[str, tuple[tuple[str, str], ...]]:
    async with asyncio.timeout(TIMEOUT_SECONDS):
        _, writer = await asyncio.open_connection(host, port, ssl=context, server_hostname=name or host)
    try:
        return dict(writer.get_extra_info("peercert"))
    finally:
        writer.transport.abort()


def _context(bundle: bytes) -> ssl.SSLContext:
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.load_verify_locations(cadata=only_certificates(bundle).decode())
    context.verify_flags |= ssl.VerifyFlags.VERIFY_X509_PARTIAL_CHAIN
    context.hostname_checks_common_name = False
    return context


def _misnamed(what: str, names: Sequence[str], name: str) -> str:
    valid = (
        f"valid for {', '.join(names)}"
        if names
        else "not valid for any name, since it has no subject alternative names"
    )
    return f"{what} is {valid}, but kube-apiserver expects {name}: issue one that includes this name"
