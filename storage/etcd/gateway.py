"""Connects the etcd3-py library to an endpoint, which is a URL, `host:port`, or a socket (`unix:///path`).

Only the library's low-level `call_rpc` is used, with messages built by `wire`. Its higher-level methods
validate and convert every field, which takes several times as long as the request itself.
"""

import os
import shutil
import ssl
import tempfile
from pathlib import Path
from typing import Final
from urllib.parse import urlsplit

import aiohttp
from etcd3 import AioClient

from apis.meta.connections import ConnectionPool

UNIX: Final = "unix://"
_CONNECTIONS: Final = 64
_MAX_PATH_BYTES: Final = 103
"""The maximum length of a socket path on macOS. Linux allows 107 bytes."""


class SocketPath:
    """Provides a path to a Unix socket that is short enough to connect to.

    The path is valid until `close` is called.

    If the socket's own path is too long, a symbolic link in a private temporary directory is used instead.
    """

    def __init__(self, socket: Path) -> None:
        """Creates the link if it is needed. Raises OSError if it cannot be created."""
        self.path = str(socket)
        self._temporary = ""
        if len(os.fsencode(socket)) > _MAX_PATH_BYTES:
            self._temporary = tempfile.mkdtemp(prefix="quotaapi-")
            self.path = f"{self._temporary}/etcd"
            os.symlink(socket.absolute(), self.path)

    def close(self) -> None:
        if self._temporary:
            shutil.rmtree(self._temporary, ignore_errors=True)


class Gateway(AioClient):  # type: ignore[misc]  # etcd3-py is untyped
    """An etcd3-py client for one URL, which uses an HTTP session that the caller owns.

    The library's constructor is deliberately not called, because it fetches etcd's version with a blocking
    request, fails if etcd is down, and accepts a CA only together with a client certificate. This class sets
    just the attributes that `call_rpc` needs.
    """

    def __init__(self, url: str, session: aiohttp.ClientSession) -> None:
        parts = urlsplit(url)
        host = parts.hostname or "127.0.0.1"
        self.protocol = parts.scheme
        self.host = f"[{host}]" if ":" in host else host
        self.port = parts.port or 2379
        self.api_prefix = "/v3"  # since etcd 3.4
        self.session = session
        self.timeout = None
        self.token = None
        self.headers: dict[str, str] = {}
        self.user_agent = "quotaapi"


def new_connector(socket_path: str, tls: ssl.SSLContext | None) -> aiohttp.BaseConnector:
    if socket_path:
        return aiohttp.UnixConnector(socket_path, limit=_CONNECTIONS)
    return ConnectionPool(ssl=tls if tls is not None else True, limit=_CONNECTIONS)


def normal_url(url: str, has_tls: bool) -> str:
    """Turns an etcd endpoint into a full URL. Like etcdctl, it accepts `host:port` and trailing slashes."""
    if url.startswith(UNIX):
        return "http://localhost"  # only for the Host header
    if "://" not in url:
        url = f"{'https' if has_tls else 'http'}://{url}"
    return url.rstrip("/")
