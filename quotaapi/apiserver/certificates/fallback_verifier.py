"""A second certificate verifier, for chains that kube-apiserver accepts but the `cryptography` library rejects.

There are two such cases: a CA with an Ed25519 key, and X.509 version 1 certificates. `openssl x509 -req`
issues version 1 certificates when it is given no extensions.

This module mostly follows the rules of Go's verifier, which kube-apiserver uses. However, it rejects any
certificate that has name constraints or unknown critical extensions. The other differences are
listed in docs/decisions.md, "Client certificates".
"""

from collections.abc import Sequence
from datetime import datetime
from typing import Final

from cryptography import x509
from cryptography.exceptions import InvalidSignature, UnsupportedAlgorithm
from cryptography.hazmat.primitives import hashes
from cryptography.x509.oid import ExtendedKeyUsageOID

MAX_SENT: Final = 8
"""The maximum number of intermediate certificates in a chain. This limits how many signatures a client can
make us verify.
"""

MALFORMED: Final = (
    KeyError,
    TypeError,
    ValueError,
    x509.DuplicateExtension,
    x509.InvalidVersion,
    x509.UnsupportedGeneralNameType,
)
"""The exceptions that `cryptography` raises for a malformed name or extension in a certificate.

It parses these fields lazily, so the exceptions can occur whenever one is read.
"""


_HASHES: Final = (hashes.SHA256, hashes.SHA384, hashes.SHA512)
_CHECKED: Final = (x509.BasicConstraints, x509.KeyUsage, x509.ExtendedKeyUsage)


def valid_until(
    leaf: x509.Certificate,
    sent: Sequence[x509.Certificate],
    roots: Sequence[x509.Certificate],
    now: datetime,
    purpose: x509.ObjectIdentifier,
) -> datetime | None:
    """Verifies the certificate chain from `leaf` to one of `roots`, and returns its earliest expiry time.

    `sent` contains the intermediate certificates, and `purpose` is the required extended key usage. Returns
    None if no valid chain is found.
    """
    if len(sent) > MAX_SENT or not _is_valid(leaf, now) or not _allows(leaf, purpose):
        return None
    roots = [root for root in roots if _allows(root, purpose)]
    left = [certificate for certificate in sent if _allows(certificate, purpose)]
    reached = [(leaf, leaf.not_valid_after_utc)]
    for below in range(MAX_SENT + 1):  # The number of certificates between leaf and issuer.
        for certificate, ends in reached:
            for root in roots:
                if _may_issue(root, below, now, trusted=True) and _issued(root, certificate):
                    return min(ends, root.not_valid_after_utc)
        further = []
        for issuer in list(left):
            if not _may_issue(issuer, below, now, trusted=False):
                continue
            signed = next((end for cert, end in reached if _issued(issuer, cert)), None)
            if signed is not None:
                left.remove(issuer)
                further.append((issuer, min(signed, issuer.not_valid_after_utc)))
        reached = further
    return None


def _is_valid(certificate: x509.Certificate, now: datetime) -> bool:
    return certificate.not_valid_before_utc <= now <= certificate.not_valid_after_utc


def _may_issue(issuer: x509.Certificate, below: int, now: datetime, *, trusted: bool) -> bool:
    """Returns whether `issuer` may act as a CA at this position in a chain.

    `below` is the number of certificates between the issuer and the leaf. A version 1 certificate has no
    basic constraints to mark it as a CA, so it is accepted only if it is a `trusted` root.
    """
    if not _is_valid(issuer, now):
        return False
    if issuer.version is x509.Version.v1:
        return trusted
    try:
        basic = issuer.extensions.get_extension_for_class(x509.BasicConstraints).value
    except ValueError, x509.ExtensionNotFound:
        return False
    short_enough = basic.path_length is None or below <= basic.path_length
    return basic.ca and short_enough and may_sign(issuer)


def _allows(certificate: x509.Certificate, purpose: x509.ObjectIdentifier) -> bool:
    try:
        extensions = certificate.extensions
    except MALFORMED:
        return False
    for extension in extensions:
        if isinstance(extension.value, x509.NameConstraints):
            return False
        if extension.critical and not isinstance(extension.value, _CHECKED):
            return False
    return is_for(certificate, purpose)


def is_for(certificate: x509.Certificate, purpose: x509.ObjectIdentifier) -> bool:
    """Returns whether the certificate may be used for `purpose`, which is an extended key usage.

    A certificate that lists no extended key usages may be used for any purpose.
    """
    usage = _extension(certificate, x509.ExtendedKeyUsage)
    return usage is None or purpose in usage or ExtendedKeyUsageOID.ANY_EXTENDED_KEY_USAGE in usage


def may_sign(issuer: x509.Certificate) -> bool:
    """Returns whether the issuer may sign certificates. This is also true if it has no key usage extension."""
    usage = _extension(issuer, x509.KeyUsage)
    return usage is None or usage.key_cert_sign


def _extension[Extension: x509.ExtensionType](certificate: x509.Certificate, kind: type[Extension]) -> Extension | None:
    try:
        return certificate.extensions.get_extension_for_class(kind).value
    except x509.ExtensionNotFound:
        return None


def _issued(issuer: x509.Certificate, certificate: x509.Certificate) -> bool:
    """Returns whether `issuer` signed the certificate. Signatures that use SHA-1 or older hashes are rejected."""
    if certificate.issuer != issuer.subject:
        return False
    try:
        digest = certificate.signature_hash_algorithm  # None for Ed25519 and Ed448
        if digest is not None and not isinstance(digest, _HASHES):
            return False
        certificate.verify_directly_issued_by(issuer)
    except InvalidSignature, UnsupportedAlgorithm, ValueError, TypeError:
        return False
    return True
