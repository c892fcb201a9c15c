"""Certificates of the stand-alone server."""

import ssl
import stat
from base64 import b64decode, b64encode
from datetime import UTC, datetime, timedelta
from pathlib import Path

import pytest
from cryptography import x509

from apis.meta.encoding import codec
from apis.meta.values import Object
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


@pytest.mark.parametrize("name", ["server.key", "admin.key"])
def test_a_corrupt_key_is_replaced_together_with_its_certificate(tmp_path, name) -> None:
    ensure(tmp_path)
    (tmp_path / name).write_bytes(b"garbage")

    material = ensure(tmp_path)

    context = server_context(material.server_cert, material.server_key, Authorities(material.ca_cert.read_bytes()).der)
    client = ssl.create_default_context(cafile=str(material.ca_cert))
    client.load_cert_chain(material.admin_cert, material.admin_key)
    assert context.verify_mode is ssl.CERT_OPTIONAL


@pytest.mark.parametrize("is_corrupt", [False, True], ids=["moved away", "corrupt"])
def test_a_ca_without_its_key_is_only_replaced_on_request(tmp_path, is_corrupt) -> None:
    ensure(tmp_path)
    key = tmp_path / "ca.key"
    key.unlink()
    if is_corrupt:
        key.write_bytes(b"garbage")
    before = contents(tmp_path)

    with pytest.raises(OSError, match=r"ca\.key"):
        ensure(tmp_path)

    assert contents(tmp_path) == before
    key.unlink(missing_ok=True)
    (tmp_path / "ca.crt").unlink()
    ensure(tmp_path)
    assert all(contents(tmp_path)[name] != content for name, content in before.items())


@pytest.mark.parametrize(
    ("mode", "other_file", "expected"),
    [(0o755, "", 0o700), (0o777, "", 0o700), (0o777, "lost+found", 0o700), (0o755, "notes", 0o755)],
)
def test_a_directory_only_becomes_private_if_nobody_else_uses_it(tmp_path, mode, other_file, expected) -> None:
    (tmp_path / other_file).touch()
    tmp_path.chmod(mode)

    for _ in range(2):
        ensure(tmp_path)

        assert stat.S_IMODE(tmp_path.stat().st_mode) == expected


@pytest.mark.parametrize(("mode", "other_file"), [(0o1777, ""), (0o1777, "notes"), (0o777, "notes")])
def test_a_shared_directory_in_which_anyone_could_plant_a_ca_is_refused(tmp_path, mode, other_file) -> None:
    (tmp_path / other_file).touch()
    tmp_path.chmod(mode)
    before = contents(tmp_path)

    with pytest.raises(OSError, match="--data-dir"):
        ensure(tmp_path)

    assert (stat.S_IMODE(tmp_path.stat().st_mode), contents(tmp_path)) == (mode, before)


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
    edited = codec.decode_yaml(path.read_bytes()).value

    edited["users"].append({"name": "production", "user": {"token": "irreplaceable"}})
    for content in (codec.encode_yaml(edited), b"notes", b"{"):
        path.write_bytes(content)
        with pytest.raises(FileExistsError, match=path.name):
            access.write_kubeconfig()
        assert path.read_bytes() == content


def test_only_the_address_and_the_credentials_in_the_kubeconfig_are_rewritten(tmp_path) -> None:
    def start(port: int, days: int) -> Object:
        ensure(tmp_path, at=NOW + timedelta(days=days))
        AdminAccess.of(Config(data_dir=tmp_path), port).write_kubeconfig()
        written: Object = codec.decode_yaml(path.read_bytes()).value
        return written

    path = tmp_path / "admin.kubeconfig"
    edited = start(port=1, days=0)
    edited["contexts"][0]["context"]["namespace"] = "team"
    edited["contexts"].append({"name": "other", "context": {"cluster": "tunnel", "user": "admin"}})
    edited["current-context"] = "other"
    edited["clusters"][0]["cluster"]["disable-compression"] = True
    edited["clusters"].insert(0, {"name": "tunnel", "cluster": {"server": "https://localhost:9"}})
    edited["users"][0]["user"]["as"] = "ada"
    commented = b"# Mine.\n" + codec.encode_yaml(edited)
    path.write_bytes(commented)

    start(port=1, days=0)
    assert path.read_bytes() == commented

    renewed = start(port=2, days=340)
    edited["clusters"][1]["cluster"]["server"] = "https://127.0.0.1:2"
    for field, name in (("client-certificate-data", "admin.crt"), ("client-key-data", "admin.key")):
        edited["users"][0]["user"][field] = b64encode((tmp_path / name).read_bytes()).decode()
    assert renewed == edited


@pytest.mark.parametrize("trust", [{"insecure-skip-tls-verify": True}, {"certificate-authority": "ca.crt"}, None])
def test_the_kubeconfig_gets_its_ca_back_without_a_setting_that_excludes_it(tmp_path, trust) -> None:
    ensure(tmp_path)
    access = AdminAccess.of(Config(data_dir=tmp_path), 1)
    access.write_kubeconfig()
    ours = codec.decode_yaml(access.kubeconfig.read_bytes()).value
    clusters = trust and [{"name": "quotaapi", "cluster": {"server": access.url, **trust}}]
    access.kubeconfig.write_bytes(codec.encode_yaml(ours | {"clusters": clusters}))

    access.write_kubeconfig()

    assert codec.decode_yaml(access.kubeconfig.read_bytes()).value == ours


@pytest.mark.parametrize("contexts", [None, []])
def test_a_kubeconfig_without_any_context_gets_its_context_back(tmp_path, contexts) -> None:
    ensure(tmp_path)
    access = AdminAccess.of(Config(data_dir=tmp_path), 1)
    access.write_kubeconfig()
    ours = codec.decode_yaml(access.kubeconfig.read_bytes()).value
    access.kubeconfig.write_bytes(codec.encode_yaml(ours | {"contexts": contexts, "current-context": "deleted"}))

    access.write_kubeconfig()

    assert codec.decode_yaml(access.kubeconfig.read_bytes()).value == ours
