"""Certificates of the stand-alone server."""

import ssl
import stat
from base64 import b64decode
from datetime import UTC, datetime, timedelta
from pathlib import Path

import pytest
from cryptography import x509

from apis.meta.encoding import codec
from quotaapi.apiserver.certificates import data_dir
from quotaapi.apiserver.certificates.admin_kubeconfig import AdminAccess
from quotaapi.apiserver.certificates.authorities import Authorities, ServerCertificate
from quotaapi.apiserver.certificates.data_dir import CertificateFiles, ensure_certificates
from quotaapi.apiserver.certificates.dynamic_certificates import DynamicClientCA, DynamicServingCertificate
from quotaapi.apiserver.options.config import Config
from quotaapi.https.serving_context import server_context
from tests.helpers.network.pki import Authority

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


@pytest.mark.parametrize("stem", ["ca", "server", "admin"])
@pytest.mark.parametrize("suffixes", [("crt", "key"), ("crt",), ("key",)], ids="+".join)
@pytest.mark.parametrize("has_started", [False, True], ids=["fresh", "used"])
def test_someone_elses_files_are_not_overwritten(tmp_path, stem, suffixes, has_started) -> None:
    data = tmp_path / "data"
    data.mkdir()
    if has_started:
        ensure(data)
    own = Authority(tmp_path / "own", "own-ca").server("own")
    for suffix in suffixes:
        (data / f"{stem}.{suffix}").write_bytes({"crt": own.cert, "key": own.key}[suffix].read_bytes())
    before = contents(data)

    with pytest.raises(FileExistsError, match=f"{stem}.{suffixes[0]}"):
        ensure(data)

    assert contents(data) == before


@pytest.mark.parametrize("name", ["server.crt", "server.key"])
def test_a_link_to_a_missing_file_is_not_replaced(tmp_path, name) -> None:
    (tmp_path / name).symlink_to("unmounted/file")

    with pytest.raises(FileExistsError, match=name):
        ensure(tmp_path)


@pytest.mark.parametrize("writes", range(6))
@pytest.mark.parametrize("is_renewal", [False, True], ids=["first start", "renewal"])
def test_a_start_after_a_crash_completes_the_files(tmp_path, monkeypatch, writes, is_renewal) -> None:
    if is_renewal:
        ensure(tmp_path, at=NOW - timedelta(days=4000))
    authority = contents(tmp_path).get("ca.key")
    remaining = iter([data_dir.write_private] * writes)
    with monkeypatch.context() as patch:
        patch.setattr(data_dir, "write_private", lambda path, content: next(remaining)(path, content))
        with pytest.raises(StopIteration):
            ensure(tmp_path)

    made = ensure(tmp_path)

    DynamicServingCertificate(made.server_cert, made.server_key)
    DynamicServingCertificate(made.admin_cert, made.admin_key)
    assert authority in (None, contents(tmp_path)["ca.key"])


@pytest.mark.parametrize("name", ["ca.key", "server.key", "admin.key"])
def test_a_corrupt_key_is_replaced_together_with_those_that_depend_on_it(tmp_path, name) -> None:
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


def test_the_kubeconfig_does_not_get_the_private_key_of_the_server(tmp_path) -> None:
    made = ensure(tmp_path)
    combined = tmp_path / "combined.pem"
    combined.write_bytes(made.server_key.read_bytes() + made.server_cert.read_bytes() + made.ca_cert.read_bytes())
    access = AdminAccess.of(Config(data_dir=tmp_path, tls_cert_file=combined, tls_private_key_file=combined), 1)

    access.write_kubeconfig()

    cluster = codec.decode_yaml(access.kubeconfig.read_bytes()).value["clusters"][0]["cluster"]
    assert b64decode(cluster["certificate-authority-data"]) == made.server_cert.read_bytes() + made.ca_cert.read_bytes()


def test_the_kubeconfig_is_only_replaced_while_all_its_credentials_are_ours(tmp_path) -> None:
    made = ensure(tmp_path)
    path = tmp_path / "admin.kubeconfig"
    access = AdminAccess("https://127.0.0.1:1", made.ca_cert, made.admin_cert, made.admin_key, path)
    access.write_kubeconfig()
    ours = path.read_bytes()
    edited = codec.decode_yaml(ours).value

    edited["contexts"][0]["context"]["namespace"] = "shop"
    path.write_bytes(codec.encode_yaml(edited))
    access.write_kubeconfig()
    assert path.read_bytes() == ours

    edited["users"].append({"name": "production", "user": {"token": "irreplaceable"}})
    for content in (codec.encode_yaml(edited), b"notes", b"{"):
        path.write_bytes(content)
        with pytest.raises(FileExistsError, match=path.name):
            access.write_kubeconfig()
        assert path.read_bytes() == content
