"""The options of a generic API server, and the rules for combining them."""

import ipaddress
from collections.abc import Sequence
from dataclasses import dataclass, fields
from pathlib import Path


class ConfigError(ValueError):
    """Raised when options contradict each other, or would expose the server to untrusted clients."""


@dataclass(frozen=True, slots=True)
class Config:
    """The server options that apply to any API group. `quotaapi serve --help` explains each one.

    * The server connects to a cluster if `kubeconfig` or `in_cluster` is set. If only `in_cluster` is set, it
      uses the pod's service account. If neither is set, it runs stand-alone.
    * `stand_alone` is true only if `--stand-alone` was given. A server can run stand-alone without that flag,
      but then it can only listen on loopback addresses.
    * If `etcd_servers` is empty, the server runs an embedded etcd.
    * `audit_log_maxsize` is in MiB, and `audit_log_maxage` is in days.
    """

    bind_address: str = "127.0.0.1"
    secure_port: int = 8443
    data_dir: Path = Path("quotaapi.data")
    tls_cert_file: Path | None = None
    tls_private_key_file: Path | None = None
    client_ca_file: Path | None = None
    token_auth_file: Path | None = None
    kubeconfig: Path | None = None
    stand_alone: bool = False
    in_cluster: bool = False
    etcd_servers: tuple[str, ...] = ()
    etcd_prefix: str = "/registry"
    etcd_cafile: Path | None = None
    etcd_certfile: Path | None = None
    etcd_keyfile: Path | None = None
    etcd_max_txn_ops: int = 128
    etcd_max_request_bytes: int = 1536 * 1024
    etcd_compaction_interval_seconds: float = 300.0
    etcd_maintenance: bool = False
    store_id_namespace: str = ""
    watch_cache_size: int = 10_000
    admission_timeout_seconds: float = 10.0
    request_timeout_seconds: float = 60.0
    min_request_timeout_seconds: float = 1800.0
    max_requests_inflight: int = 400
    max_mutating_requests_inflight: int = 200
    shutdown_grace_seconds: float = 10.0
    disable_admission_plugins: Sequence[str] = ()
    log_level: str = "INFO"
    logging_format: str = "text"
    log_requests: bool = False
    audit_policy_file: Path | None = None
    audit_log_path: str = ""
    audit_log_maxsize: int = 100
    audit_log_maxbackup: int = 100
    audit_log_maxage: int = 366
    audit_log_compress: bool = False
    tracing_config_file: Path | None = None
    admission_manifests_dir: Path | None = None

    def enables(self, admission_plugin: str) -> bool:
        return admission_plugin not in self.disable_admission_plugins

    @property
    def embedded_etcd(self) -> bool:
        return not self.etcd_servers

    @property
    def delegated(self) -> bool:
        """Whether kube-apiserver handles authentication and authorization. If not, the server runs stand-alone."""
        return self.kubeconfig is not None or self.in_cluster

    @property
    def files(self) -> Sequence[tuple[str, Path]]:
        """The files that the options refer to, as pairs of flag and path."""
        values = ((field.name, getattr(self, field.name)) for field in fields(self))
        return [
            (f"--{name.replace('_', '-')}", value)
            for name, value in values
            if isinstance(value, Path) and not name.endswith("_dir")
        ]


def validate(config: Config) -> None:
    """Raises ConfigError if options contradict each other, or would expose the server."""
    _validate_pairs(config)
    validate_etcd(
        config.etcd_prefix,
        is_external=not config.embedded_etcd,
        has_certificates=bool(config.etcd_cafile or config.etcd_certfile),
    )
    if not 0 <= config.secure_port <= 65535:
        raise ConfigError(f"--secure-port {config.secure_port} is not between 0 and 65535")
    if config.delegated and config.admission_manifests_dir is not None:
        raise ConfigError(
            "--admission-manifests-dir is for a stand-alone server: behind kube-apiserver, create the "
            "objects in the cluster"
        )
    if config.store_id_namespace and not config.delegated:
        raise ConfigError("--store-id-namespace needs a cluster: set --kubeconfig, or leave it out")
    _validate_address(config)


def validate_etcd(prefix: str, *, is_external: bool, has_certificates: bool) -> None:
    """Raises ConfigError if the etcd flags don't identify a store. All commands share these rules."""
    if not prefix.startswith("/") or prefix.strip("/") == "":
        raise ConfigError(f"--etcd-prefix {prefix!r} must be a slash followed by a name, such as /registry")
    if has_certificates and not is_external:
        raise ConfigError(
            "--etcd-cafile, --etcd-certfile and --etcd-keyfile are only for an external etcd: "
            "set --etcd-servers, or leave them out to use the embedded etcd"
        )


def _validate_pairs(config: Config) -> None:
    pairs = (
        ("tls-cert-file", "tls-private-key-file", config.tls_cert_file, config.tls_private_key_file),
        ("etcd-certfile", "etcd-keyfile", config.etcd_certfile, config.etcd_keyfile),
    )
    if (config.audit_policy_file is None) != (not config.audit_log_path):
        raise ConfigError(
            "--audit-policy-file and --audit-log-path must be set together: the policy defines "
            "which requests are recorded, and the path where they are written"
        )
    for flag, other, first, second in pairs:
        if (first is None) != (second is None):
            raise ConfigError(f"--{flag} and --{other} must be set together")


def _validate_address(config: Config) -> None:
    try:
        address = ipaddress.ip_address(config.bind_address)
    except ValueError:
        raise ConfigError(f"--bind-address {config.bind_address!r} is not an IP address") from None
    if not (address.is_loopback or config.delegated or _is_exposed_on_purpose(config)):
        raise ConfigError(
            f"--bind-address {address} is not allowed: without a kubeconfig, the server runs "
            "stand-alone and gives every authenticated user full access, so it listens only on "
            "loopback addresses. To run it behind a cluster, first run `quotaapi register` with this "
            "--data-dir. To expose a stand-alone server, set --stand-alone, --tls-cert-file, "
            "--tls-private-key-file, and either --token-auth-file or --client-ca-file"
        )


def _is_exposed_on_purpose(config: Config) -> bool:
    """Returns whether the operator has explicitly configured a stand-alone server for remote access.

    This requires `--stand-alone`, a serving certificate, and a token file or client CA. Without them, a
    stand-alone server listens only on loopback addresses. This is a precaution, because such a server doesn't
    check RBAC, namespaces or access to secrets.
    """
    users = config.token_auth_file or config.client_ca_file
    return config.stand_alone and config.tls_cert_file is not None and users is not None
