"""Certificates, keys and CAs that are reloaded when their files change.

The files are polled rather than watched. Kubernetes updates a mounted volume by swapping symbolic links, and
a watch on the file would miss that.
"""

import asyncio
import logging
import ssl
from collections.abc import Callable, Mapping, Sequence
from datetime import datetime
from pathlib import Path
from typing import Final

from quotaapi.apiserver.certificates.authorities import Authorities, first_expiry
from quotaapi.apiserver.options.config import Config
from quotaapi.https.serving_context import ServingContext, server_context
from storage.etcd.client import tls_context

_log = logging.getLogger(__name__)

RELOAD_SECONDS: Final = 5.0

Contents = Mapping[Path, bytes]


class FileReloader:
    """Passes the contents of some files to a `load` callback, and does so again when the files change.

    The constructor makes the first call, and `reload` checks for changes. `load` should raise OSError if it
    can't use the files. The constructor propagates that error, but `reload` only logs it, as kube-apiserver
    does. This way, a partially written file can't lock anyone out.
    """

    def __init__(self, name: str, paths: Sequence[Path], load: Callable[[Contents], None]) -> None:
        self._name = name
        self._paths = paths
        self._load = load
        self._failure = ""
        self._contents = self._read()
        load(self._contents)

    def reload(self) -> bool:
        """Loads the files again if they have changed, and returns whether it did."""
        try:
            contents = self._read()
            if contents == self._contents and not self._failure:
                return False
            self._load(contents)
        except OSError as error:
            if str(error) != self._failure:
                _log.warning("still using the previous %s: %s", self._name, error)
            self._failure = str(error)
            return False
        self._contents = contents
        self._failure = ""
        _log.info("the %s was reloaded", self._name)
        return True

    def _read(self) -> Contents:
        return {path: path.read_bytes() for path in self._paths}


async def keep_reloading(reload: Callable[[], object]) -> None:
    """Calls `reload` every few seconds, until cancelled."""
    while True:
        await asyncio.sleep(RELOAD_SECONDS)
        reload()


class DynamicServingCertificate(ServingContext):
    """The listener's TLS settings, which are reloaded when the certificate or key file changes."""

    def __init__(self, cert: Path, key: Path, client_cas: bytes = b"") -> None:
        """Loads the certificate and key. Raises OSError if the files can't be used."""
        self._cert = cert
        self._key = key
        self._client_cas = client_cas
        self.reload = FileReloader("serving certificate", (cert, key), self._load).reload
        super().__init__(self.current)

    def trust(self, client_cas: bytes) -> None:
        """Sets the CAs that the TLS handshake trusts for client certificates.

        `client_cas` is in DER format. Raises OSError if it is invalid.
        """
        try:
            self.current = server_context(self._cert, self._key, client_cas)
        except OSError:
            # We can't build a new context while the certificate or key is unusable, and Python can't remove a
            # CA from an existing one. Until the next reload, clients of a removed CA pass the handshake, but
            # `PeerVerifier` rejects them.
            if client_cas:
                self.current.load_verify_locations(cadata=client_cas)
        self._client_cas = client_cas

    def _load(self, contents: Contents) -> None:
        self.current = server_context(self._cert, self._key, self._client_cas)
        self.expires = first_expiry(contents[self._cert])


class DynamicClientCA:
    """The client CAs from several files, which are reloaded when the files change.

    If a file becomes invalid, its previous contents stay in effect, and the other files aren't affected.
    """

    def __init__(self, paths: Sequence[Path]) -> None:
        """Loads the CA files. Raises OSError if any of them is invalid."""
        self._bundles: dict[Path, bytes] = {}
        self._files = [FileReloader("client CA bundle", [path], self._load) for path in paths]

    @property
    def current(self) -> Authorities:
        return Authorities(b"\n".join(self._bundles.values()))

    def reload(self) -> bool:
        """Reloads any files that have changed, and returns whether `current` may have changed as a result."""
        reloaded = [file.reload() for file in self._files]
        return any(reloaded)

    @property
    def expires(self) -> datetime | None:
        """The earliest expiry time of any of the CAs, or None if there are no CAs."""
        return first_expiry(b"\n".join(self._bundles.values()))

    def _load(self, contents: Contents) -> None:
        ((path, pem),) = contents.items()
        try:
            bundle = Authorities(pem)
        except ValueError as error:
            raise OSError(f"{path}: {error}") from error
        if not bundle.der:
            raise OSError(f"{path} contains no certificate")
        self._bundles[path] = pem


class DynamicEtcdCertificate:
    """The TLS settings for connections to etcd, which are reloaded when their files change.

    A reload adds CAs to the existing TLS context, and never removes any. So a CA that is removed from the
    file stays trusted until the server restarts.
    """

    def __init__(self, config: Config) -> None:
        """Loads the files. Raises OSError if any of them can't be used."""
        self._ca = config.etcd_cafile
        self._cert = config.etcd_certfile
        self._key = config.etcd_keyfile
        self.context = self._new_context()
        paths = [path for path in (self._ca, self._cert, self._key) if path]
        self.reload = FileReloader("client certificate for etcd", paths, self._load).reload

    def _new_context(self) -> ssl.SSLContext:
        ca, cert, key = (str(path or "") for path in (self._ca, self._cert, self._key))
        return tls_context(ca_file=ca, cert_file=cert, key_file=key)

    def _load(self, contents: Contents) -> None:
        self._new_context()  # Try it first: a failure would leave the real context keyless.
        if self._cert:
            self.context.load_cert_chain(self._cert, self._key)
        if self._ca:
            self.context.load_verify_locations(self._ca)
        self.expires = first_expiry(contents[self._cert]) if self._cert else None
        self.ca_expires = first_expiry(contents[self._ca]) if self._ca else None
