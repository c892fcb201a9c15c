"""The command line of `quotaapi demo`. Exit codes: 0 stopped by a signal; 1 cannot start; 2 wrong usage."""

import argparse
import asyncio
import shlex
import signal
import socket
import sys
import time
from collections.abc import Sequence
from functools import partial
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Final

import uvloop

from quotaapi.apiserver.certificates.admin_kubeconfig import AdminAccess
from quotaapi.cli.demo.server import serve_demo
from quotaapi.cli.log_format import set_up_logging
from quotaapi.cli.parser import CommandParser, non_negative
from quotaapi.cli.serve.command import flatten, stop_signals
from quotaapi.cli.ui import serving_page
from quotaapi.console.page.visitors import LocalLogin
from quotaapi.kube.api_client import KubeClient
from quotaapi.kube.errors import KubeError
from storage.etcd.releases import EmbeddedEtcdError

NOTICE: Final = "This is a demo. All data are made up, and are deleted when it stops."

_HOST: Final = "127.0.0.1"
_MAX_PORT: Final = 65535


def run(arguments: Sequence[str]) -> int:
    options = _parser().parse_args(arguments)
    # The server's warnings are about keeping data safe, and these data are thrown away.
    set_up_logging("text", "ERROR")
    code = 0
    try:
        with socket.create_server((_HOST, options.port)) as listener:
            uvloop.run(_serve(listener, options.secure_port))
    except* (OSError, EmbeddedEtcdError, KubeError) as errors:
        reason = str(next(flatten(errors))) or "the server did not get ready in time"
        print(f"quotaapi demo: {reason}", file=sys.stderr)
        code = 1
    # The event loop's signal handlers ended with it. A second signal must not change the exit code.
    for signum in stop_signals():
        signal.signal(signum, signal.SIG_IGN)
    return code


async def _serve(listener: socket.socket, secure_port: int) -> None:
    stop = asyncio.Event()
    for signum in stop_signals():
        asyncio.get_running_loop().add_signal_handler(signum, stop.set)
    print("Making up two months of history, which takes about ten seconds.", flush=True)
    with TemporaryDirectory(prefix="quotaapi-demo-") as directory:
        await serve_demo(Path(directory), stop, partial(_show_page, listener), port=secure_port)


async def _show_page(listener: socket.socket, admin: AdminAccess) -> None:
    """Serves the page until it is cancelled."""
    client = await KubeClient.connect(admin.kubeconfig, time.monotonic)
    login = LocalLogin(client, f"http://{_HOST}:{listener.getsockname()[1]}", client.namespace)
    async with serving_page(login, listener, notice=NOTICE):
        print(_directions(login.address, admin.kubeconfig), flush=True)
        await asyncio.Event().wait()


def _directions(address: str, kubeconfig: Path) -> str:
    return f"""
{NOTICE}

Open the page:
  {address}

Or use kubectl in another shell:
  export KUBECONFIG={shlex.quote(str(kubeconfig))}
  export PATH="$PATH":{shlex.quote(str(Path(sys.executable).parent))}
  kubectl quota -n shop-ci

Ctrl-C stops the demo."""


def _parser() -> CommandParser:
    parser = CommandParser(
        "quotaapi demo",
        description=f"Run a temporary server with made-up data, and its web page, on {_HOST}.",
    )
    for flag, what in (("--port", "the page"), ("--secure-port", "the API")):
        text = f"the port of {what} (default: a free one)"
        parser.add_argument(flag, type=_port, default=0, metavar="PORT", help=text)
    return parser


def _port(text: str) -> int:
    if (port := non_negative(text)) > _MAX_PORT:
        raise argparse.ArgumentTypeError(f"must be at most {_MAX_PORT}")
    return port
