"""Client certificates are accepted if Go's verifier, and so kube-apiserver, accepts them."""

from collections.abc import Sequence
from contextlib import nullcontext
from datetime import UTC, datetime, timedelta
from pathlib import Path

import pytest

from quotaapi.apiserver.certificates.authorities import Authorities, ServerCertificate, UntrustedCertificate
from tests.helpers.network.openssl import openssl, sign_as_version_1

AUTHORITY = "basicConstraints=critical,CA:TRUE"
P_256 = ("ec", "-pkeyopt", "ec_paramgen_curve:P-256")


class Pki:
    """Creates certificates with openssl. A certificate without extensions is of version 1."""

    def __init__(self, directory: Path) -> None:
        self._directory = directory

    def issue(
        self,
        name: str,
        issuer: str = "",
        extensions: Sequence[str] = (),
        digest: str = "sha256",
        key: Sequence[str] = P_256,
    ) -> str:
        """Creates a certificate and returns its name. Without an issuer, the certificate is self-signed."""
        request = self._directory / f"{name}.csr"
        certificate = self._directory / f"{name}.crt"
        self._run(
            "req", "-new", "-newkey", *key, "-nodes", "-keyout", f"{name}.key", "-out", request, "-subj", f"/CN={name}"
        )
        arguments = ["-days", "2", f"-{digest}"]
        if issuer:
            arguments += ["-CA", f"{issuer}.crt", "-CAkey", f"{issuer}.key"]
        else:
            arguments += ["-key", f"{name}.key"]
        if extensions:
            (self._directory / f"{name}.ext").write_text("\n".join(extensions))
            arguments += ["-extfile", f"{name}.ext"]
            self._run("x509", "-req", "-in", request, "-out", certificate, *arguments)
        else:
            sign_as_version_1(request, certificate, *arguments)
        return name

    def pem(self, name: str) -> bytes:
        return (self._directory / f"{name}.crt").read_bytes()

    def verify(self, root: str, *chain: str, now: datetime) -> datetime:
        ders = [ServerCertificate.all_of(self.pem(name))[0].der for name in chain]
        return Authorities(self.pem(root)).verify(ders, now)

    def _run(self, *arguments: str | Path) -> None:
        openssl(*arguments, directory=self._directory)


@pytest.fixture
def pki(tmp_path: Path) -> Pki:
    made = Pki(tmp_path)
    made.issue("root", extensions=[AUTHORITY])
    return made


@pytest.fixture
def now() -> datetime:
    return datetime.now(UTC) + timedelta(minutes=1)


@pytest.mark.parametrize(
    "extensions", [[], ["subjectKeyIdentifier=hash"], ["extendedKeyUsage=clientAuth"], ["keyUsage=digitalSignature"]]
)
def test_certificates_of_versions_1_and_3_are_accepted(pki: Pki, now: datetime, extensions) -> None:
    pki.issue("user", "root", extensions)

    assert now < pki.verify("root", "user", now=now) < now + timedelta(days=3)


def test_version_1_is_accepted_below_an_intermediate_ca(pki: Pki, now: datetime) -> None:
    pki.issue("between", "root", [AUTHORITY])
    pki.issue("user", "between")

    assert pki.verify("root", "user", "between", now=now) > now


@pytest.mark.parametrize("extensions", [[], ["extendedKeyUsage=clientAuth"]])
def test_a_trusted_authority_may_be_of_version_1(pki: Pki, now: datetime, extensions) -> None:
    pki.issue("old-root")
    pki.issue("user", "old-root", extensions)

    assert pki.verify("old-root", "user", now=now) > now


@pytest.mark.parametrize("days", [-1, 3])
def test_version_1_is_rejected_outside_its_validity(pki: Pki, now: datetime, days: int) -> None:
    pki.issue("user", "root")

    with pytest.raises(UntrustedCertificate):
        pki.verify("root", "user", now=now + timedelta(days=days))


def test_version_1_is_rejected_if_only_the_name_of_its_issuer_matches(pki: Pki, now: datetime, tmp_path: Path) -> None:
    (tmp_path / "strange").mkdir()
    stranger = Pki(tmp_path / "strange")
    stranger.issue("root", extensions=[AUTHORITY])
    stranger.issue("user", "root")
    der = ServerCertificate.all_of(stranger.pem("user"))[0].der

    with pytest.raises(UntrustedCertificate):
        Authorities(pki.pem("root")).verify([der], now)


@pytest.mark.parametrize(
    "extensions",
    [
        [],
        ["basicConstraints=CA:FALSE"],
        ["subjectKeyIdentifier=hash"],
        [AUTHORITY, "keyUsage=digitalSignature"],
        [AUTHORITY, "extendedKeyUsage=serverAuth"],
        [AUTHORITY, "nameConstraints=permitted;DNS:example.org"],
        [AUTHORITY, "1.2.3.4=critical,DER:0500"],
    ],
)
def test_version_1_is_rejected_below_a_certificate_that_may_not_sign_clients(
    pki: Pki, now: datetime, extensions
) -> None:
    pki.issue("between", "root", extensions)
    pki.issue("user", "between")

    with pytest.raises(UntrustedCertificate):
        pki.verify("root", "user", "between", now=now)


def test_a_path_length_limits_chains_with_version_1(pki: Pki, now: datetime) -> None:
    pki.issue("short", extensions=["basicConstraints=critical,CA:TRUE,pathlen:0"])
    pki.issue("direct", "short")
    pki.issue("between", "short", [AUTHORITY])
    pki.issue("user", "between")

    assert pki.verify("short", "direct", now=now) > now
    with pytest.raises(UntrustedCertificate):
        pki.verify("short", "user", "between", now=now)


def test_a_client_certificate_of_version_1_cannot_sign_others(pki: Pki, now: datetime) -> None:
    pki.issue("user", "root")
    pki.issue("forged", "user")

    with pytest.raises(UntrustedCertificate):
        pki.verify("root", "forged", "user", now=now)


def test_a_signature_over_sha_1_is_rejected(pki: Pki, now: datetime) -> None:
    pki.issue("user", "root", digest="sha1")

    with pytest.raises(UntrustedCertificate):
        pki.verify("root", "user", now=now)


@pytest.mark.parametrize("extensions", [["extendedKeyUsage=serverAuth"], ["1.2.3.4=critical,DER:0500"]])
def test_below_a_ca_of_version_1_only_client_certificates_are_accepted(pki: Pki, now: datetime, extensions) -> None:
    pki.issue("old-root")
    pki.issue("user", "old-root", extensions)

    with pytest.raises(UntrustedCertificate):
        pki.verify("old-root", "user", now=now)


@pytest.mark.parametrize("purpose", ["clientAuth", "serverAuth"])
def test_an_authority_may_have_an_ed25519_key(pki: Pki, now: datetime, purpose: str) -> None:
    pki.issue("between", "root", [AUTHORITY], key=["ed25519"])
    pki.issue("leaf", "between", [f"extendedKeyUsage={purpose}"])
    chain = [ServerCertificate.all_of(pki.pem(name))[0].der for name in ("leaf", "between")]
    root = Authorities(pki.pem("root"))

    assert root.vouch_for_server(chain, now) == (purpose == "serverAuth")
    with nullcontext() if purpose == "clientAuth" else pytest.raises(UntrustedCertificate):
        root.verify(chain, now)


@pytest.mark.parametrize("version", [1, 7])
def test_a_chain_with_an_unknown_version_is_untrusted(pki: Pki, now: datetime, version) -> None:
    pki.issue("user", "root", ["extendedKeyUsage=clientAuth"])
    leaf = ServerCertificate.all_of(pki.pem("user"))[0].der
    odd = leaf.replace(b"\xa0\x03\x02\x01\x02", b"\xa0\x03\x02\x01%c" % version, 1)

    with pytest.raises(UntrustedCertificate):
        Authorities(pki.pem("root")).verify([leaf, odd], now)


@pytest.mark.parametrize("limited", ["top", "between", "user"])
def test_each_certificate_of_a_chain_must_allow_the_purpose(pki: Pki, now, limited: str) -> None:
    for name, issuer in (("top", ""), ("between", "top"), ("user", "between")):
        purpose = "serverAuth" if name == limited else "clientAuth"
        pki.issue(name, issuer, [f"extendedKeyUsage={purpose}", *[AUTHORITY] * (name != "user")])

    with pytest.raises(UntrustedCertificate, match="key usages"):
        pki.verify("top", "user", "between", now=now)


def test_an_issuer_must_be_allowed_to_sign_certificates(pki: Pki, now: datetime) -> None:
    pki.issue("between", "root", [AUTHORITY, "keyUsage=digitalSignature"])
    pki.issue("user", "between", ["extendedKeyUsage=clientAuth"])

    with pytest.raises(UntrustedCertificate, match="key usages"):
        pki.verify("root", "user", "between", now=now)


@pytest.mark.parametrize("features", ["3000", "3003020163"], ids=["none", "unknown"])
def test_a_malformed_extension_matters_only_in_the_chain(pki: Pki, now, features: str) -> None:
    pki.issue("odd", "root", [AUTHORITY, f"tlsfeature=DER:{features}"])
    pki.issue("user", "root")
    pki.issue("stranger", "odd")

    assert pki.verify("root", "user", "odd", now=now) > now
    with pytest.raises(UntrustedCertificate):
        pki.verify("root", "stranger", "odd", now=now)
