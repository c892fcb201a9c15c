"""Issues certificate authorities and the certificates that they sign. Keys are ECDSA P-256."""

import re
from dataclasses import dataclass
from datetime import datetime, timedelta

from cryptography import x509
from cryptography.exceptions import InvalidSignature
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.x509.oid import NameOID

_BACKDATE = timedelta(minutes=5)
"""Certificates are backdated by this much, so that a client with a slightly slow clock accepts a new one."""


_AUTHORITY_NAME = "quotaapi-ca"

_CERTIFICATE_BLOCK = re.compile(rb"-----BEGIN (?:X509 |TRUSTED )?CERTIFICATE-----[^-]*-----END [A-Z0-9 ]+-----")


@dataclass(frozen=True, slots=True)
class Validity:
    """The lifetime of a certificate, and how long before its expiry it is renewed."""

    lifetime: timedelta
    renew_before: timedelta


LEAF = Validity(timedelta(days=365), timedelta(days=30))
AUTHORITY = Validity(timedelta(days=3650), LEAF.lifetime + LEAF.renew_before)
"""The validity of a CA. It is renewed early enough to outlive every certificate that it signs."""


@dataclass(frozen=True, slots=True)
class KeyPair:
    """A certificate and its private key."""

    cert: x509.Certificate
    key: ec.EllipticCurvePrivateKey

    @property
    def cert_pem(self) -> bytes:
        return self.cert.public_bytes(serialization.Encoding.PEM)

    @property
    def key_pem(self) -> bytes:
        return self.key.private_bytes(
            serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8, serialization.NoEncryption()
        )


@dataclass(frozen=True, slots=True)
class LeafTemplate:
    """The subject, the extended key usages and the alternative names of a leaf certificate."""

    subject: x509.Name
    usages: tuple[x509.ObjectIdentifier, ...]
    names: tuple[x509.GeneralName, ...] = ()


def subject(common_name: str, organization: str = "") -> x509.Name:
    attributes = [x509.NameAttribute(NameOID.COMMON_NAME, common_name)]
    if organization:
        attributes.insert(0, x509.NameAttribute(NameOID.ORGANIZATION_NAME, organization))
    return x509.Name(attributes)


def issue_authority(now: datetime, lifetime: timedelta | None = None) -> KeyPair:
    """Creates a self-signed CA, by default with the lifetime of `AUTHORITY`."""
    # The timestamp distinguishes this CA from the previous one while clients trust both.
    name = subject(f"{_AUTHORITY_NAME}@{int(now.timestamp())}")
    return _self_signed(name, ec.generate_private_key(ec.SECP256R1()), now, lifetime)


def renew_authority(authority: KeyPair, now: datetime) -> KeyPair:
    """Returns a renewed CA with the same name and key.

    The old CA can verify certificates that the new CA signs, and vice versa. So clients can keep using the
    old CA until it expires.
    """
    return _self_signed(authority.cert.subject, authority.key, now)


def _self_signed(
    name: x509.Name, key: ec.EllipticCurvePrivateKey, now: datetime, lifetime: timedelta | None = None
) -> KeyPair:
    cert = (
        _builder(name, name, now)
        .public_key(key.public_key())
        .not_valid_after(now + (lifetime or AUTHORITY.lifetime))
        .add_extension(x509.BasicConstraints(ca=True, path_length=0), critical=True)
        .add_extension(_key_usage(signs=True), critical=True)
        .add_extension(x509.SubjectKeyIdentifier.from_public_key(key.public_key()), critical=False)
        .sign(key, hashes.SHA256())
    )
    return KeyPair(cert, key)


def issue_leaf(authority: KeyPair, now: datetime, template: LeafTemplate) -> KeyPair:
    key = ec.generate_private_key(ec.SECP256R1())
    identifier = x509.SubjectKeyIdentifier.from_public_key(authority.key.public_key())
    builder = (
        _builder(template.subject, authority.cert.subject, now)
        .public_key(key.public_key())
        .not_valid_after(min(now + LEAF.lifetime, authority.cert.not_valid_after_utc))
        .add_extension(x509.BasicConstraints(ca=False, path_length=None), critical=True)
        .add_extension(_key_usage(signs=False), critical=True)
        .add_extension(x509.ExtendedKeyUsage(template.usages), critical=False)
        .add_extension(x509.AuthorityKeyIdentifier.from_issuer_subject_key_identifier(identifier), critical=False)
    )
    if template.names:
        builder = builder.add_extension(x509.SubjectAlternativeName(template.names), critical=False)
    return KeyPair(builder.sign(authority.key, hashes.SHA256()), key)


def needs_renewal(cert: x509.Certificate, now: datetime) -> bool:
    """Returns whether the certificate isn't valid yet, has expired, or is about to expire."""
    validity = AUTHORITY if cert.issuer == cert.subject else LEAF
    return not cert.not_valid_before_utc <= now < cert.not_valid_after_utc - validity.renew_before


def is_issued_by(cert: x509.Certificate, authority: x509.Certificate) -> bool:
    try:
        cert.verify_directly_issued_by(authority)
    except InvalidSignature, ValueError, TypeError:
        return False
    return True


def is_issued_here(cert: x509.Certificate) -> bool:
    """Returns whether the certificate was issued by a CA that `issue_authority` created."""
    names = cert.issuer.get_attributes_for_oid(NameOID.COMMON_NAME)
    return any(str(name.value).startswith(f"{_AUTHORITY_NAME}@") for name in names)


def only_certificates(pem: bytes) -> bytes:
    """Returns the certificates in a PEM file, without any private key that is stored with them.

    It doesn't parse them, because OpenSSL and Go accept some certificates that the package cryptography rejects.
    """
    return b"".join(block + b"\n" for block in _CERTIFICATE_BLOCK.findall(pem))


def _builder(name: x509.Name, issuer: x509.Name, now: datetime) -> x509.CertificateBuilder:
    return (
        x509.CertificateBuilder()
        .subject_name(name)
        .issuer_name(issuer)
        .serial_number(x509.random_serial_number())
        .not_valid_before(now - _BACKDATE)
    )


def _key_usage(*, signs: bool) -> x509.KeyUsage:
    return x509.KeyUsage(
        digital_signature=True,
        key_cert_sign=signs,
        crl_sign=signs,
        content_commitment=False,
        key_encipherment=False,
        data_encipherment=False,
        key_agreement=False,
        encipher_only=False,
        decipher_only=False,
    )
