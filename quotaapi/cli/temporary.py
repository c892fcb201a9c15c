"""Helpers for `quotaapi demo` and `quotaapi observe`, which both run a throwaway stand-alone server and the web UI."""

import argparse
import asyncio
import shlex
import signal
import socket
import sys
import time
from collections.abc import AsyncIterator, Coroutine, Iterable, Iterator
from contextlib import asynccontextmanager, contextmanager
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Final

import uvloop

from apis.meta.encoding import codec
from apis.meta.values import Object
from quotaapi.apiserver.certificates.admin_kubeconfig import AdminAccess
from quotaapi.cli.log_format import set_up_logging
from quotaapi.cli.parser import CommandParser, non_negative
from quotaapi.cli.serve.command import flatten, stop_signals
from quotaapi.cli.serve.flags import parse
from quotaapi.cli.ui_server import serving_ui
from quotaapi.console.web.visitors import LocalLogin
from quotaapi.kube.api_client import KubeClient
from quotaapi.kube.errors import KubeError
from quotaapi.kube.kube_api import ClusterAccessError
from quotaapi.quotaserver.config import QuotaConfig
from storage.etcd.releases import EmbeddedEtcdError

HOST: Final = "127.0.0.1"
CURRENCY: Final = "EUR"

_MAX_PORT: Final = 65535


def add_port_flags(parser: CommandParser) -> None:
    for flag, what in (("--port", "the web UI"), ("--secure-port", "the API")):
        text = f"the port of {what} (default: a free one)"
        parser.add_argument(flag, type=_port, default=0, metavar="PORT", help=text)


def _port(text: str) -> int:
    if (port := non_negative(text)) > _MAX_PORT:
        raise argparse.ArgumentTypeError(f"must be at most {_MAX_PORT}")
    return port


def run_command(name: str, main: Coroutine[object, object, None]) -> int:
    """Runs `main`, and returns the exit code: 0 if it finishes normally, or 1 after printing why it failed."""
    # Hide the server's warnings. They are about keeping data safe, and this data is thrown away.
    set_up_logging("text", "ERROR")
    code = 0
    try:
        uvloop.run(main)
    except* (OSError, ClusterAccessError, EmbeddedEtcdError, KubeError) as errors:
        reason = str(next(flatten(errors))) or "the server did not become ready in time"
        print(f"{name}: {reason}", file=sys.stderr)
        code = 1
    # The event loop's signal handlers are gone now. Ignore any further signal, so that it can't change the
    # exit code.
    for signum in stop_signals():
        signal.signal(signum, signal.SIG_IGN)
    return code


@contextmanager
def workspace(port: int) -> Iterator[tuple[Path, asyncio.Event, socket.socket]]:
    """Yields a temporary directory, a stop event, and the web UI's socket.

    The event is set when a stop signal arrives.
    """
    stop = asyncio.Event()
    for signum in stop_signals():
        asyncio.get_running_loop().add_signal_handler(signum, stop.set)
    with socket.create_server((HOST, port)) as listener, TemporaryDirectory(prefix="quotaapi-") as directory:
        yield Path(directory), stop, listener


def configure(directory: Path, port: int, namespaces: Iterable[Object], *flags: str) -> QuotaConfig:
    """Returns the configuration for a temporary server.

    The server keeps its files in `directory`, and starts with the given Namespaces.
    """
    (directory / "namespaces").mkdir()
    write_namespaces(directory, namespaces)
    return parse(
        [
            "--stand-alone",
            f"--currency={CURRENCY}",
            f"--secure-port={port}",
            f"--data-dir={directory}",
            f"--admission-manifests-dir={directory / 'namespaces'}",
            *flags,
        ]
    )


def write_namespaces(directory: Path, namespaces: Iterable[Object]) -> None:
    """Replaces the list of Namespaces of the temporary server in `directory`."""
    new = directory / "namespaces.json"
    new.write_bytes(codec.encode({"apiVersion": "v1", "kind": "NamespaceList", "items": list(namespaces)}))
    new.replace(directory / "namespaces" / new.name)


@asynccontextmanager
async def showing_ui(listener: socket.socket, admin: AdminAccess, banner: str, example: str) -> AsyncIterator[str]:
    """Serves the web UI for the duration of the `with` block.

    Yields instructions for the user, which end with the `example` command.
    """
    client = await KubeClient.connect(admin.kubeconfig, time.monotonic)
    login = LocalLogin(client, listener.getsockname()[1], client.namespace)
    async with serving_ui(login, listener, banner=banner):
        yield (
            f"Open the web UI:\n  {login.address}\n\nOr use kubectl in another shell:\n  export "
            f"KUBECONFIG={shlex.quote(str(admin.kubeconfig))}\n  export "
            f'PATH="$PATH":{shlex.quote(str(Path(sys.executable).parent))}\n  {example}'
        )
