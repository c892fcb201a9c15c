"""Certificates of the stand-alone server."""

import ssl
import stat
from datetime import UTC, datetime, timedelta
from pathlib import Path

import pytest
from cryptography import x509

from apis.meta.encoding import codec
from quotaapi.apiserver.certificates.admin_kubeconfig import AdminAccess
from quotaapi.apiserver.certificates.authorities import Authorities, ServerCertificate
from quotaapi.apiserver.certificates.data_dir import CertificateFiles, ensure_certificates
from quotaapi.apiserver.certificates.dynamic_certificates import DynamicClientCA, DynamicServingCertificate
from quotaapi.https.serving_context import server_context

NOW = datetime(2030, 1, 1, tzinfo=UTC)


def contents(directory: Path) -> dict[str, bytes]:
    return {path.name: path.read_bytes() for path in directory.iterdir()}


def ensure(directory: Path, *, at: datetime = NOW, address: str = "127.0.0.1") -> CertificateFiles:
    return ensure_certificates(directory, address, lambda: at)


def test_the_first_start_creates_all_files_readable_only_by_the_owner(tmp_path) -> None:
    directory = tmp_path / "data"

    ensure(directory)

    assert sorted(contents(directory)) == ["admin.crt", "admin.key", "ca.crt", "ca.key", "server.crt", "server.key"]
    assert stat.S_IMODE(directory.stat().st_mode) == 0o700
    assert {stat.S_IMODE(path.stat().st_mode) for path in directory.iterdir()} == {0o600}


def test_the_next_start_reuses_the_files(tmp_path) -> None:
    ensure(tmp_path)
    before = contents(tmp_path)

    ensure(tmp_path, at=NOW + timedelta(days=300))

    assert contents(tmp_path) == before


def test_certificates_near_their_end_are_renewed_by_the_same_ca(tmp_path) -> None:
    ensure(tmp_path)
    before = contents(tmp_path)

    ensure(tmp_path, at=NOW + timedelta(days=340))

    after = contents(tmp_path)
    assert after["ca.crt"] == before["ca.crt"]
    assert after["server.crt"] != before["server.crt"]
    assert after["admin.crt"] != before["admin.crt"]


def test_a_renewed_ca_and_its_predecessor_vouch_for_each_others_certificates(tmp_path) -> None:
    def admin(days: int) -> tuple[Authorities, bytes, datetime]:
        """The CA, the administrator's certificate and the time after so many days."""
        now = NOW + timedelta(days=days)
        made = ensure(tmp_path, at=now)
        (certificate,) = ServerCertificate.all_of(made.admin_cert.read_bytes())
        return Authorities(made.ca_cert.read_bytes()), certificate.der, now

    ensure(tmp_path)
    old_ca, old_admin, _ = admin(3250)
    new_ca, same_admin, then = admin(3260)
    _, new_admin, later = admin(3600)

    assert new_ca.pem != old_ca.pem
    assert same_admin == old_admin != new_admin
    assert new_ca.verify([old_admin], then) > then
    assert old_ca.verify([new_admin], later) > later


def test_no_certificate_outlives_its_ca(tmp_path) -> None:
    for days in range(0, 8000, 100):
        now = NOW + timedelta(days=days)
        made = ensure(tmp_path, at=now)
        (ca,) = x509.load_pem_x509_certificates(made.ca_cert.read_bytes())
        (server,) = x509.load_pem_x509_certificates(made.server_cert.read_bytes())
        assert now < server.not_valid_after_utc < ca.not_valid_after_utc


def test_another_bind_address_needs_another_serving_certificate(tmp_path) -> None:
    ensure(tmp_path)
    before = contents(tmp_path)

    ensure(tmp_path, address="127.0.0.2")

    after = contents(tmp_path)
    assert after["server.crt"] != before["server.crt"]
    assert after["admin.crt"] == before["admin.crt"]


@pytest.mark.parametrize("name", ["ca.key", "server.crt", "admin.key"])
def test_a_corrupt_file_is_replaced_together_with_those_that_depend_on_it(tmp_path, name) -> None:
    ensure(tmp_path)
    (tmp_path / name).write_bytes(b"garbage")

    material = ensure(tmp_path)

    context = server_context(material.server_cert, material.server_key, Authorities(material.ca_cert.read_bytes()).der)
    client = ssl.create_default_context(cafile=str(material.ca_cert))
    client.load_cert_chain(material.admin_cert, material.admin_key)
    assert context.verify_mode is ssl.CERT_OPTIONAL


def test_a_file_that_cannot_be_used_is_named(tmp_path) -> None:
    made = ensure(tmp_path)
    corrupted = tmp_path / "corrupted.crt"
    corrupted.write_bytes(b"garbage")

    for cert in (tmp_path / "absent.crt", corrupted):
        with pytest.raises(OSError, match=cert.name):
            DynamicServingCertificate(cert, made.server_key)
    for authority in (tmp_path / "absent-ca.crt", corrupted):
        with pytest.raises(OSError, match=authority.name):
            DynamicClientCA([made.ca_cert, authority])


def test_the_kubeconfig_holds_all_that_kubectl_needs(tmp_path) -> None:
    path = tmp_path / "admin.kubeconfig"

    made = ensure(tmp_path / "data")
    AdminAccess("https://127.0.0.1:1", made.ca_cert, made.admin_cert, made.admin_key, path).write_kubeconfig()

    config = codec.decode_yaml(path.read_bytes()).value
    assert config["clusters"][0]["cluster"]["server"] == "https://127.0.0.1:1"
    assert set(config["users"][0]["user"]) == {"client-certificate-data", "client-key-data"}
    assert stat.S_IMODE(path.stat().st_mode) == 0o600
