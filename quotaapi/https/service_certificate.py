"""Issues and checks the serving certificates that `quotaapi register` and the meter store in Secrets.

Each certificate has its own CA, whose key is discarded after signing. The CA can never sign another
certificate. So when kube-apiserver gets this CA as its caBundle, it trusts only this one certificate.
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
from quotaapi.https.pki import LeafTemplate, is_issued_by, issue_authority, issue_leaf, needs_renewal, subject

_COMMON_NAME_LENGTH = 64
"""The maximum length of a common name in RFC 5280. Truncating is safe, because clients only check the
alternative names.
"""


@dataclass(frozen=True, slots=True)
class ServiceCertificate:
    """A serving certificate with its private key and CA bundle. All three are in PEM format.

    kube-apiserver uses the bundle to verify the certificate.
    """

    cert: bytes = b""
    key: bytes = b""
    ca_bundle: bytes = b""


def issue_service_certificate(names: Sequence[str], now: datetime) -> ServiceCertificate:
    """Issues a certificate for the given DNS names or IP addresses. The first one becomes the common name."""
    # The CA expires with the certificate, so that the caBundle does not grow forever.
    authority = issue_authority(now, pki.LEAF.lifetime)
    alternative_names = tuple(map(_alternative_name, names))
    template = LeafTemplate(
        subject(names[0][:_COMMON_NAME_LENGTH]), (ExtendedKeyUsageOID.SERVER_AUTH,), alternative_names
    )
    leaf = issue_leaf(authority, now, template)
    return ServiceCertificate(leaf.cert_pem, leaf.key_pem, authority.cert_pem)


def is_usable(certificate: ServiceCertificate, names: Sequence[str], now: datetime) -> bool:
    """Returns whether an existing certificate can still be used.

    It must match its key, be signed by a CA in its bundle, be valid for all of `names`, and not be due for
    renewal.
    """
    try:
        leaf = x509.load_pem_x509_certificate(certificate.cert)
        key = serialization.load_pem_private_key(certificate.key, None)
        authorities = x509.load_pem_x509_certificates(certificate.ca_bundle)
        found = leaf.extensions.get_extension_for_class(x509.SubjectAlternativeName).value
    except ValueError, TypeError, UnsupportedAlgorithm, x509.ExtensionNotFound:
        return False
    return (
        key.public_key() == leaf.public_key()
        and not needs_renewal(leaf, now)
        and set(map(_alternative_name, names)) <= set(found)
        and any(is_issued_by(leaf, authority) for authority in authorities)
    )


def names_of(certificate: ServiceCertificate) -> Sequence[str]:
    """Returns the DNS names and IP addresses in a certificate.

    The result is empty if the certificate can't be parsed.
    """
    try:
        leaf = x509.load_pem_x509_certificate(certificate.cert)
        found = leaf.extensions.get_extension_for_class(x509.SubjectAlternativeName).value
    except ValueError, x509.ExtensionNotFound:
        return ()
    return [str(name.value) for name in found if isinstance(name, x509.DNSName | x509.IPAddress)]


def is_issued_here(certificate: ServiceCertificate) -> bool:
    """Returns whether `issue_service_certificate` created the certificate.

    The result is False for a certificate from an operator or another program.
    """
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
