"""Issues a certificate that works for both the client and the server in mutual TLS.

When the certificate's CA is renewed, the CA keeps its name and key. So the old and the new CA can verify each
other's certificates.
"""

from collections.abc import Mapping, Sequence
from datetime import datetime

from cryptography import x509
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.serialization import load_pem_private_key
from cryptography.x509.oid import ExtendedKeyUsageOID

from quotaapi.https import pki
from quotaapi.https.service_certificate import ServiceCertificate, is_usable


def current_or_new_files(found: Mapping[str, bytes], names: Sequence[str], now: datetime) -> dict[str, bytes]:
    """Returns the files for mutual TLS, creating or renewing them as needed.

    The files are `ca.crt`, `ca.key`, `tls.crt` and `tls.key`.

    The result maps file names to PEM contents. `names` are the DNS names for which the certificate must be
    valid. `found` contains any existing files, which are reused if they are usable and not about to expire.
    Raises KeyError, TypeError or ValueError if files exist but their CA is unusable.
    """
    authority = _authority(found) if found else pki.issue_authority(now)
    if pki.needs_renewal(authority.cert, now):
        authority = pki.renew_authority(authority, now)
    files = {**found, "ca.crt": authority.cert_pem, "ca.key": authority.key_pem}
    cert = found.get("tls.crt", b"")
    key = found.get("tls.key", b"")
    if is_usable(ServiceCertificate(cert, key, authority.cert_pem), names, now):
        return files
    usages = (ExtendedKeyUsageOID.SERVER_AUTH, ExtendedKeyUsageOID.CLIENT_AUTH)
    template = pki.LeafTemplate(pki.subject("quotaapi"), usages, tuple(map(x509.DNSName, names)))
    leaf = pki.issue_leaf(authority, now, template)
    return {**files, "tls.crt": leaf.cert_pem, "tls.key": leaf.key_pem}


def _authority(files: Mapping[str, bytes]) -> pki.KeyPair:
    key = load_pem_private_key(files["ca.key"], None)
    if not isinstance(key, ec.EllipticCurvePrivateKey):
        raise TypeError("ca.key is not an ECDSA key")
    return pki.KeyPair(x509.load_pem_x509_certificate(files["ca.crt"]), key)
