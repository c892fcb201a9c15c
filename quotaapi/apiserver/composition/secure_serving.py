"""Sets up TLS, authentication and authorization, either for a stand-alone server or for one behind kube-apiserver."""

import asyncio
import logging
import time
from collections.abc import Callable, Coroutine
from contextlib import AsyncExitStack, suppress
from dataclasses import dataclass
from datetime import datetime
from pathlib import Path
from typing import TYPE_CHECKING, Any, Final

from apis.meta import errors
from quotaapi.apiserver.auth.interface import AccessControl
from quotaapi.apiserver.auth.peer_certificates import PeerVerifier
from quotaapi.apiserver.auth.stand_alone import stand_alone
from quotaapi.apiserver.certificates.admin_kubeconfig import AdminAccess
from quotaapi.apiserver.certificates.authorities import Authorities
from quotaapi.apiserver.certificates.data_dir import check_certificates, ensure_certificates
from quotaapi.apiserver.certificates.dynamic_certificates import DynamicClientCA, DynamicServingCertificate
from quotaapi.apiserver.options.config import Config

if TYPE_CHECKING:
    from quotaapi.apiserver.auth.delegated import DelegatedAuth

_log = logging.getLogger(__name__)

RENEWAL_CHECK_SECONDS: Final = 3600.0


@dataclass(frozen=True, slots=True)
class SecureServing:
    """The server's TLS certificates and access control.

    When the client CA files change, `trust` is called with the new CAs.
    """

    access: AccessControl
    certificate: DynamicServingCertificate
    client_cas: DynamicClientCA
    trust: Callable[[Authorities], None]
    delegated: DelegatedAuth | None = None

    def reload(self) -> None:
        """Reloads any certificate files that have changed. An invalid file doesn't affect the others."""
        self.certificate.reload()
        if self.client_cas.reload():
            try:
                self.trust(self.client_cas.current)
            except OSError as error:
                _log.warning("the new client CAs cannot be used for TLS: %s", error)


class ClusterTasks:
    """Owns the tasks that call kube-apiserver, such as access reviews and watches. `cancel` ends them at shutdown."""

    def __init__(self, tasks: asyncio.TaskGroup) -> None:
        self._tasks = tasks
        self._running: set[asyncio.Task[None]] = set()
        self._cancelled = False

    def spawn(self, work: Coroutine[Any, Any, None]) -> asyncio.Task[None]:
        """Starts a task. Raises a StatusError with code 503 if `cancel` has already been called."""
        if not self._cancelled:
            # The task group raises RuntimeError if one of the server's tasks has already failed.
            with suppress(RuntimeError):
                task = self._tasks.create_task(work, name="kube-apiserver")
                self._running.add(task)
                task.add_done_callback(self._running.discard)
                return task
        work.close()
        raise errors.service_unavailable("the server is shutting down")

    def cancel(self) -> None:
        self._cancelled = True
        for task in self._running:
            task.cancel()


def check_data_dir(config: Config) -> None:
    """Raises OSError if the data directory isn't safe, or the server would replace its CA or someone else's file."""
    if not config.delegated or _given_pair(config) is None:
        check_certificates(config.data_dir)
    if not config.delegated:
        AdminAccess.of(config, config.secure_port).check_kubeconfig()


async def build_secure_serving(
    config: Config, clock: Callable[[], datetime], cluster_tasks: ClusterTasks, at_exit: AsyncExitStack
) -> SecureServing:
    """Sets up TLS and access control for a stand-alone or delegated server, depending on `config`.

    The connections to kube-apiserver are closed by `at_exit`. Raises OSError, TokenFileError or
    ClusterAccessError if a file or the cluster credentials can't be used.
    """
    if config.delegated:
        return await _delegated(config, clock, cluster_tasks, at_exit)
    material = ensure_certificates(config.data_dir, config.bind_address, clock)
    cas = [material.ca_cert, *([config.client_ca_file] if config.client_ca_file else [])]
    pair = _given_pair(config) or (material.server_cert, material.server_key)
    client_cas = DynamicClientCA(cas)
    certificate = DynamicServingCertificate(*pair, client_cas.current.der)
    peers = PeerVerifier(clock)

    def trust(authorities: Authorities) -> None:
        peers.trust(client=authorities, proxy=Authorities())
        certificate.trust(authorities.der)

    trust(client_cas.current)
    access = stand_alone(config.token_auth_file, peers)
    return SecureServing(access, certificate, client_cas, trust)


async def _delegated(
    config: Config, clock: Callable[[], datetime], cluster_tasks: ClusterTasks, at_exit: AsyncExitStack
) -> SecureServing:
    # Imported here, because the kubernetes client uses 40 MB and takes longer to load than everything else
    # combined. A stand-alone server doesn't need it.
    from quotaapi.apiserver.auth.delegated import DelegatedAuth
    from quotaapi.kube.api_client import KubeClient

    client = await KubeClient.connect(config.kubeconfig, time.monotonic)
    at_exit.push_async_callback(client.close)
    client_cas = DynamicClientCA([config.client_ca_file] if config.client_ca_file else [])
    certificate = DynamicServingCertificate(*_cluster_pair(config, clock))
    delegated = DelegatedAuth(config, client, clock, cluster_tasks.spawn, certificate.trust)
    delegated.trust(client_cas.current)
    return SecureServing(delegated.access, certificate, client_cas, delegated.trust, delegated)


def _given_pair(config: Config) -> tuple[Path, Path] | None:
    if config.tls_cert_file is None or config.tls_private_key_file is None:
        return None
    return config.tls_cert_file, config.tls_private_key_file


def _cluster_pair(config: Config, clock: Callable[[], datetime]) -> tuple[Path, Path]:
    if (given := _given_pair(config)) is not None:
        return given
    _log.warning(
        "without --tls-cert-file, this server uses a self-generated certificate: each replica has "
        "a different one, and kube-apiserver trusts only the certificate created by `quotaapi "
        "register`"
    )
    material = ensure_certificates(config.data_dir, config.bind_address, clock)
    return material.server_cert, material.server_key


def write_admin_kubeconfig(config: Config, port: int) -> None:
    """Writes the administrator's kubeconfig if this is a stand-alone server. Raises OSError on failure."""
    if not config.delegated:
        AdminAccess.of(config, port).write_kubeconfig()


async def keep_renewing(config: Config, port: int, clock: Callable[[], datetime]) -> None:
    """Renews the certificates in the data directory before they expire, and updates the kubeconfig to match."""
    if config.delegated and config.tls_cert_file is not None:
        return
    while True:
        await asyncio.sleep(RENEWAL_CHECK_SECONDS)
        try:
            ensure_certificates(config.data_dir, config.bind_address, clock)
            write_admin_kubeconfig(config, port)
        except OSError as error:
            # Logging is enough, because there is still a month to fix the problem, and an alert covers it.
            _log.error("certificates cannot be renewed: %s", error)
