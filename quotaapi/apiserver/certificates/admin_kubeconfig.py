"""Writes the administrator's kubeconfig for a stand-alone server.

The certificates are embedded in the file, so that it can be copied elsewhere.
"""

from base64 import b64decode, b64encode
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path

from apis.meta.encoding import codec
from apis.meta.files import exists
from apis.meta.unstructured import dict_at, list_at, text_at
from apis.meta.values import Object
from quotaapi.apiserver.certificates.authorities import ServerCertificate
from quotaapi.apiserver.certificates.data_dir import CertificateFiles, is_own_certificate, users_in, write_private
from quotaapi.apiserver.options.config import Config
from quotaapi.https.pki import only_certificates

_NAME = "quotaapi"
_LOOPBACK = {"0.0.0.0": "127.0.0.1", "::": "127.0.0.1"}  # noqa: S104 -- nothing is bound here
_EXCLUDED_BY_DATA = ("certificate-authority", "insecure-skip-tls-verify", "client-certificate", "client-key")
"""The settings that kubectl refuses next to embedded certificates."""


@dataclass(frozen=True, slots=True)
class AdminAccess:
    """The URL and credential files that the administrator uses to connect to the server."""

    url: str
    ca: Path
    cert: Path
    key: Path
    kubeconfig: Path

    @classmethod
    def of(cls, config: Config, port: int) -> AdminAccess:
        directory = config.data_dir.resolve()
        files = CertificateFiles.of(directory)
        return cls(
            url=server_url(config, port),
            # We don't know which CA signed --tls-cert-file, so clients trust the certificate itself.
            ca=(config.tls_cert_file or files.ca_cert).resolve(),
            cert=files.admin_cert,
            key=files.admin_key,
            kubeconfig=directory / "admin.kubeconfig",
        )

    def check_kubeconfig(self) -> None:
        """Raises FileExistsError if `write_kubeconfig` would overwrite someone else's file or credentials."""
        if exists(self.kubeconfig) and not _has_only_own_users(self.kubeconfig):
            raise FileExistsError(
                f"refusing to overwrite {self.kubeconfig.name} in {self.kubeconfig.parent}, because it has "
                "contents that quotaapi didn't create. Move it elsewhere, or use another --data-dir"
            )

    def write_kubeconfig(self) -> None:
        """Creates the kubeconfig, or updates its address and credentials and keeps the rest. Raises OSError."""
        self.check_kubeconfig()
        trusted = only_certificates(self.ca.read_bytes())
        cluster = {"server": self.url, "certificate-authority-data": b64encode(trusted).decode()}
        user = {"client-certificate-data": _inline(self.cert), "client-key-data": _inline(self.key)}
        stored = codec.decode_yaml(self.kubeconfig.read_bytes()).value if exists(self.kubeconfig) else {}
        wanted = {
            "apiVersion": "v1",
            "kind": "Config",
            **stored,
            "clusters": _with_entry(list_at(stored, "clusters"), _NAME, "cluster", cluster),
            "users": _with_entry(list_at(stored, "users"), "admin", "user", user),
        }
        if not list_at(stored, "contexts"):
            wanted["contexts"] = [{"name": _NAME, "context": {"cluster": _NAME, "user": "admin"}}]
            wanted["current-context"] = _NAME
        if wanted != stored:
            write_private(self.kubeconfig, codec.encode_yaml(wanted))


def _with_entry(entries: Sequence[Object], name: str, field: str, values: Object) -> list[Object]:
    """Returns a kubeconfig's clusters or users with `values` set in the named entry, which is added if necessary."""

    def updated(entry: Object) -> Object:
        kept = {key: value for key, value in dict_at(entry, field).items() if key not in _EXCLUDED_BY_DATA}
        return entry | {field: kept | values}

    if not any(text_at(entry, "name") == name for entry in entries):
        entries = [*entries, {"name": name}]
    return [updated(entry) if text_at(entry, "name") == name else entry for entry in entries]


def server_url(config: Config, port: int) -> str:
    """Returns the server's URL. The host in the URL is a name or address from the server's certificate."""
    address = _LOOPBACK.get(config.bind_address, config.bind_address)
    host = _certified_host(config.tls_cert_file, address) if config.tls_cert_file else address
    return f"https://{f'[{host}]' if ':' in host else host}:{port}"


def _certified_host(certificate: Path, address: str) -> str:
    """Returns `address` if the certificate is valid for it, and otherwise one of the certificate's names."""
    try:
        names = ServerCertificate.all_of(certificate.read_bytes())[0].names
    except OSError, ValueError, IndexError:
        return address
    hosts = [name for name in names if not name.startswith("*")]
    preferred = [host for host in (address, "localhost") if host in hosts]
    return (*preferred, *hosts, address)[0]


def _has_only_own_users(kubeconfig: Path) -> bool:
    certificates = [text_at(user, "user", "client-certificate-data") for user in users_in(kubeconfig)]
    try:
        return bool(certificates) and all(is_own_certificate(b64decode(encoded)) for encoded in certificates)
    except ValueError:
        return False


def _inline(path: Path) -> str:
    return b64encode(path.read_bytes()).decode()
