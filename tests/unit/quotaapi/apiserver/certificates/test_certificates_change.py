"""Certificate files change: each is reloaded by itself, whatever happened to the others."""

import logging
import ssl
from pathlib import Path

import pytest

from quotaapi.apiserver.certificates.authorities import Authorities
from quotaapi.apiserver.certificates.dynamic_certificates import DynamicClientCA, DynamicServingCertificate
from quotaapi.apiserver.composition.secure_serving import SecureServing
from tests.helpers.network.handshake import connect
from tests.helpers.network.pki import Authority, Pair


class Files:
    """Two files of client CAs and a serving pair, reloaded by SecureServing."""

    def __init__(self, directory: Path) -> None:
        self.directory = directory
        self.first = Authority(directory, "first")
        self.second = Authority(directory, "second")
        self.serving: Pair = Authority(directory, "serving").server("server")
        self.trusted: list[Authorities] = []
        cas = DynamicClientCA([self.first.path, self.second.path])
        self.tls = DynamicServingCertificate(self.serving.cert, self.serving.key, cas.current.der)
        self.serving_setup = SecureServing(None, self.tls, cas, self.trust)  # type: ignore[arg-type]

    def trust(self, authorities: Authorities) -> None:
        self.tls.trust(authorities.der)
        self.trusted.append(authorities)

    def replace(self, authority: Authority) -> Authority:
        other = Authority(self.directory / "other", "other")
        authority.path.write_text(other.pem)
        return other

    def served(self) -> bytes:
        """Returns the certificate that a new client gets, as PEM."""
        asking = ssl.create_default_context()
        asking.check_hostname = False
        asking.verify_mode = ssl.CERT_NONE
        client, _ = connect(asking, self.tls.context)
        return ssl.DER_cert_to_PEM_cert(client.getpeercert(binary_form=True) or b"").encode()

    def ders(self) -> set[bytes]:
        """Of the authorities that TLS lets in now."""
        return set(self.tls.current.get_ca_certs(binary_form=True))


def der(*authorities: Authority) -> set[bytes]:
    return {Authorities(authority.pem.encode()).der for authority in authorities}


def corrupt(path: Path, content: str | None) -> None:
    if content is None:
        path.unlink()
    else:
        path.write_text(content)


@pytest.fixture
def files(tmp_path: Path) -> Files:
    return Files(tmp_path)


@pytest.mark.parametrize("corrupted", ["cert", "key"])
@pytest.mark.parametrize("how", ["absent", "garbage"])
def test_client_cas_are_reloaded_while_the_serving_certificate_cannot_be_read(
    files: Files, corrupted: str, how: str
) -> None:
    path: Path = getattr(files.serving, corrupted)
    content = path.read_bytes()
    corrupt(path, None if how == "absent" else "garbage")
    kept = der(files.second)
    other = files.replace(files.first)

    files.serving_setup.reload()

    assert files.ders() >= der(other) | kept
    assert files.trusted[-1].pem == f"{other.pem}\n{files.second.pem}".encode()

    path.write_bytes(content)
    files.serving_setup.reload()

    assert files.ders() == der(other) | kept


@pytest.mark.parametrize("content", [None, "", "garbage", "-----BEGIN CERTIFICATE-----\nA"])
def test_an_invalid_client_ca_file_keeps_its_earlier_content_and_does_not_affect_other_files(
    files: Files, content: str | None, caplog: pytest.LogCaptureFixture
) -> None:
    before = der(files.first)
    corrupt(files.first.path, content)
    other = files.replace(files.second)
    renewed = Authority(files.directory / "renewed", "serving").server("server")
    files.serving.cert.write_bytes(renewed.cert.read_bytes())
    files.serving.key.write_bytes(renewed.key.read_bytes())

    for _ in range(3):
        files.serving_setup.reload()

    assert files.ders() == before | der(other)
    assert files.served() == renewed.cert.read_bytes()
    warnings = [r for r in caplog.records if r.levelno == logging.WARNING]
    assert ["first.crt" in r.getMessage() for r in warnings] == [True]


def test_a_serving_certificate_that_does_not_match_its_key_is_logged_once_and_used_once_it_does(
    files: Files, caplog: pytest.LogCaptureFixture
) -> None:
    renewed = Authority(files.directory / "renewed", "serving").server("server")
    files.serving.cert.write_bytes(renewed.cert.read_bytes())
    for _ in range(3):
        files.serving_setup.reload()
    warnings = [r for r in caplog.records if r.levelno == logging.WARNING]
    held = files.served() != renewed.cert.read_bytes()

    files.serving.key.write_bytes(renewed.key.read_bytes())
    files.serving_setup.reload()

    assert (len(warnings), held) == (1, True)
    assert files.served() == renewed.cert.read_bytes()


def test_unchanged_files_are_left_alone(files: Files) -> None:
    before = files.tls.current

    files.serving_setup.reload()

    assert files.tls.current is before
    assert files.trusted == []
