"""The serving certificates that `quotaapi register` and the meter issue and keep in Secrets.

Each one has a CA of its own, whose key is discarded: kube-apiserver's caBundle then vouches for this
one certificate and nothing else.
"""

from collections.abc import Sequence
from dataclasses import dataclass
from datetime import datetime
from ipaddress import ip_address

from cryptography import x509
from cryptography.exceptions import UnsupportedAlgorithm
from cryptography.hazmat.primitives import serialization
from cryptography.x509.oid import ExtendedKeyUsageOID

from quotaapi.https import pki
from quotaapi.https.pki import (
    LeafTemplate,
    is_issued_by,
    issue_authority,
    issue_leaf,
    needs_renewal,
    subject,
)

_COMMON_NAME_LENGTH = 64
"""The limit of RFC 5280. Clients check only the alternative names."""


@dataclass(frozen=True, slots=True)
class ServiceCertificate:
    """A certificate, its key, and the CAs that kube-apiserver has to trust for it, all in PEM."""

    cert: bytes = b""
    key: bytes = b""
    ca_bundle: bytes = b""


def issue_service_certificate(names: Sequence[str], now: datetime) -> ServiceCertificate:
    """Issues a certificate for these DNS names or IP addresses; the first is its common name."""
    # The CA expires with the certificate, so that the caBundle does not grow forever.
    authority = issue_authority(now, pki.LEAF.lifetime)
    alternative_names = tuple(map(_alternative_name, names))
    template = LeafTemplate(
        subject(names[0][:_COMMON_NAME_LENGTH]),
        (ExtendedKeyUsageOID.SERVER_AUTH,),
        alternative_names,
    )
    leaf = issue_leaf(authority, now, template)
    return ServiceCertificate(leaf.cert_pem, leaf.key_pem, authority.cert_pem)


def is_usable(certificate: ServiceCertificate, names: Sequence[str], now: datetime) -> bool:
    """Returns whether key, certificate and CA match, all names are covered, and renewal is not due."""
    try:
        leaf = x509.load_pem_x509_certificate(certificate.cert)
        key = serialization.load_pem_private_key(certificate.key, None)
        authorities = x509.load_pem_x509_certificates(certificate.ca_bundle)
        found = leaf.extensions.get_extension_for_class(x509.SubjectAlternativeName).value
    except (ValueError, TypeError, UnsupportedAlgorithm, x509.ExtensionNotFound):
        return False
    return (
        key.public_key() == leaf.public_key()
        and not needs_renewal(leaf, now)
        and set(map(_alternative_name, names)) <= set(found)
        and any(is_issued_by(leaf, authority) for authority in authorities)
    )


def names_of(certificate: ServiceCertificate) -> Sequence[str]:
    """Returns the DNS names and IP addresses of a certificate, or none if it cannot be read."""
    try:
        leaf = x509.load_pem_x509_certificate(certificate.cert)
        found = leaf.extensions.get_extension_for_class(x509.SubjectAlternativeName).value
    except (ValueError, x509.ExtensionNotFound):
        return ()
    return [str(each.value) for each in found if isinstance(each, x509.DNSName | x509.IPAddress)]


def is_issued_here(certificate: ServiceCertificate) -> bool:
    """Returns whether `issue_service_certificate` has made it, and not the operator or another program."""
    try:
        return pki.is_issued_here(x509.load_pem_x509_certificate(certificate.cert))
    except ValueError:
        return False


def unexpired_authorities(ca_bundle: bytes, now: datetime) -> bytes:
    """Returns the certificates of a PEM bundle that have not expired."""
    try:
        found = x509.load_pem_x509_certificates(ca_bundle)
    except ValueError:
        return b""
    valid = [authority for authority in found if now < authority.not_valid_after_utc]
    return b"".join(authority.public_bytes(serialization.Encoding.PEM) for authority in valid)


def _alternative_name(name: str) -> x509.GeneralName:
    try:
        return x509.IPAddress(ip_address(name))
    except ValueError:
        return x509.DNSName(name)
