"""Certificate authorities of a cluster, created for one test run."""

import hashlib
import ipaddress
from collections.abc import Sequence
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from pathlib import Path

from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.x509.oid import ExtendedKeyUsageOID, NameOID

from tests.helpers.network.openssl import openssl, sign_as_version_1

SERVICE_NAMES = ("localhost", "quotaapi.quotaapi.svc")
_SIGNS_CERTIFICATES = x509.KeyUsage(
    digital_signature=True,
    key_cert_sign=True,
    crl_sign=False,
    content_commitment=False,
    key_encipherment=False,
    data_encipherment=False,
    key_agreement=False,
    encipher_only=False,
    decipher_only=False,
)


@dataclass(frozen=True, slots=True)
class Pair:
    """The paths of a certificate and its key."""

    cert: Path
    key: Path


class Authority:
    """Issues certificates like those of a cluster. Client certificates have no subject alternative names."""

    def __init__(
        self,
        directory: Path,
        name: str,
        *,
        strict: bool = True,
        identifiers: bool = True,
        parent: Authority | None = None,
        valid: timedelta = timedelta(days=1),
    ) -> None:
        """Creates a CA. Unless it is `strict`, Go accepts it, but Python 3.13's default context does not.

        Without `identifiers`, neither the CA nor its client certificates have key identifiers.
        With a `parent`, it is an intermediate CA.
        """
        directory.mkdir(parents=True, exist_ok=True)
        self._directory = directory
        self._name = name
        self._identifiers = identifiers
        self._key = ec.generate_private_key(ec.SECP256R1())
        subject = _subject(name, ())
        issuer = parent._cert.subject if parent else subject
        builder = _builder(subject, issuer, self._key.public_key(), valid, identifiers=identifiers).add_extension(
            x509.BasicConstraints(ca=True, path_length=None), critical=True
        )
        if strict:
            builder = builder.add_extension(_SIGNS_CERTIFICATES, critical=True)
        self._cert: x509.Certificate = builder.sign((parent or self)._key, hashes.SHA256())
        self.path = directory / f"{name}.crt"
        self.path.write_bytes(self._cert.public_bytes(serialization.Encoding.PEM))

    @property
    def pem(self) -> str:
        return self.path.read_text()

    def zero_serial_number(self) -> None:
        """Gives the CA the serial number 0, as in older clusters. The package cryptography cannot create one."""
        signer = self._directory / "signer.key"
        signer.write_bytes(_pem(self._key))
        self.path.write_text(openssl("x509", "-in", self.path, "-signkey", signer, "-set_serial", "0"))

    def client(
        self,
        common: str,
        *groups: str,
        below: bool = False,
        valid: timedelta = timedelta(days=1),
        purpose: x509.ObjectIdentifier = ExtendedKeyUsageOID.CLIENT_AUTH,
    ) -> Pair:
        """`below`: issue it by an intermediate CA, whose certificate is included."""
        key = ec.generate_private_key(ec.SECP256R1())
        issuer = self._cert.subject
        signer = self._key
        chain = b""
        if below:
            signer = ec.generate_private_key(ec.SECP256R1())
            issuer = _subject(f"below {self._name}", ())
            between = (
                _builder(issuer, self._cert.subject, signer.public_key())
                .add_extension(x509.BasicConstraints(ca=True, path_length=0), critical=True)
                .sign(self._key, hashes.SHA256())
            )
            chain = between.public_bytes(serialization.Encoding.PEM)
        cert = (
            _builder(_subject(common, groups), issuer, key.public_key(), valid, identifiers=self._identifiers)
            .add_extension(x509.ExtendedKeyUsage([purpose]), critical=False)
            .sign(signer, hashes.SHA256())
        )
        return self._write(f"{self._name}-{common}{'-below' if below else ''}", cert, key, chain)

    def plain_client(self, common: str) -> Pair:
        """A certificate of X.509 version 1, without extensions. The package cryptography cannot create one."""
        pair = Pair(self._directory / f"{common}-v1.crt", self._directory / f"{common}-v1.key")
        signer = self._directory / "signer.key"
        request = self._directory / "request.csr"
        signer.write_bytes(_pem(self._key))
        openssl("req", "-new", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes",
                "-keyout", pair.key, "-out", request, "-subj", f"/CN={common}")  # fmt: skip
        issuer = ("-CA", self.path, "-CAkey", signer)
        sign_as_version_1(request, pair.cert, *issuer, "-days", "1", "-set_serial", "7")
        return pair

    def server(self, file_name: str, dns_names: Sequence[str] = SERVICE_NAMES) -> Pair:
        key = ec.generate_private_key(ec.SECP256R1())
        names: list[x509.GeneralName] = [x509.DNSName(name) for name in dns_names]
        names.append(x509.IPAddress(ipaddress.ip_address("127.0.0.1")))
        cert = (
            _builder(_subject("server", ()), self._cert.subject, key.public_key())
            .add_extension(x509.SubjectAlternativeName(names), critical=False)
            .sign(self._key, hashes.SHA256())
        )
        return self._write(file_name, cert, key)

    def server_without_names(self, common: str) -> Pair:
        """A certificate that only has its host as the common name, which Go ignores."""
        return self.client(common, purpose=ExtendedKeyUsageOID.SERVER_AUTH)

    def _write(self, name: str, cert: x509.Certificate, key: ec.EllipticCurvePrivateKey, chain: bytes = b"") -> Pair:
        pair = Pair(self._directory / f"{name}.crt", self._directory / f"{name}.key")
        pair.cert.write_bytes(cert.public_bytes(serialization.Encoding.PEM) + chain)
        pair.key.write_bytes(_pem(key))
        return pair


def _pem(key: ec.EllipticCurvePrivateKey) -> bytes:
    return key.private_bytes(
        serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8, serialization.NoEncryption()
    )


def _subject(common: str, organizations: tuple[str, ...]) -> x509.Name:
    attributes = [x509.NameAttribute(NameOID.ORGANIZATION_NAME, name) for name in organizations]
    return x509.Name([*attributes, x509.NameAttribute(NameOID.COMMON_NAME, common)])


def _builder(
    subject: x509.Name,
    issuer: x509.Name,
    key: ec.EllipticCurvePublicKey,
    valid: timedelta = timedelta(days=1),
    *,
    identifiers: bool = True,
) -> x509.CertificateBuilder:
    now = datetime.now(UTC)
    builder = (
        x509.CertificateBuilder()
        .subject_name(subject)
        .issuer_name(issuer)
        .public_key(key)
        .serial_number(x509.random_serial_number())
        .not_valid_before(now - timedelta(minutes=5))
        .not_valid_after(now + valid)
    )
    if identifiers:
        builder = builder.add_extension(x509.SubjectKeyIdentifier(_identifier(subject)), critical=False)
        builder = builder.add_extension(x509.AuthorityKeyIdentifier(_identifier(issuer), None, None), critical=False)
    return builder


def _identifier(name: x509.Name) -> bytes:
    """Returns a key identifier that depends only on the name, so that a forger's CA has it too."""
    return hashlib.sha256(name.public_bytes()).digest()[:20]
