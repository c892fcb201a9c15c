"""The command line of `quotaapi ui`. Exit codes: 0 stopped by a signal; 1 cannot start; 2 wrong usage."""

import argparse
import asyncio
import signal
import socket
import sys
import time
from collections.abc import AsyncIterator, Sequence
from contextlib import AsyncExitStack, asynccontextmanager
from functools import partial
from ipaddress import ip_address, ip_network
from pathlib import Path
from typing import Final, cast
from urllib.parse import urlsplit

from aiohttp import web

from quotaapi.cli.connection_flags import add_connection_flags, kubeconfig_of, overrides_of
from quotaapi.cli.parser import CommandParser, address, unreadable_files
from quotaapi.console.page.application import application
from quotaapi.console.page.sign_in import MAX_TOKEN_LENGTH, TokenLogin
from quotaapi.console.page.visitors import LocalLogin, Login, ProxyLogin
from quotaapi.console.page.watched_reads import MAX_READS, WatchedReads
from quotaapi.https.connection import ServerConnection, mark_authenticated
from quotaapi.https.unauthenticated import UnauthenticatedConnections
from quotaapi.kube.api_client import KubeClient
from quotaapi.kube.client_config import CONNECTIONS
from quotaapi.kube.kube_api import ClusterAccessError
from quotaapi.kube.kubeconfig import Overrides

_SHARED_FLAGS: Final = ("server", "certificate-authority")
"""The flags of kubectl that apply to a page for several people."""


def run(arguments: Sequence[str]) -> int:
    options = _parse(arguments)
    family = socket.AF_INET6 if ":" in options.listen[0] else socket.AF_INET
    try:
        with socket.create_server(options.listen, family=family) as listener:
            asyncio.run(_serve(options, listener))
    except (ClusterAccessError, OSError) as error:
        print(f"quotaapi ui: {error}", file=sys.stderr)
        return 1
    return 0


async def _serve(options: argparse.Namespace, listener: socket.socket) -> None:
    stop = asyncio.Event()
    for signum in (signal.SIGINT, signal.SIGTERM):
        asyncio.get_running_loop().add_signal_handler(signum, stop.set)
    login = await _login(options, *listener.getsockname()[:2])
    async with serving_page(login, listener):
        print(f"quotaapi ui shows {login.client.server}. Open\n  {login.address}", flush=True)
        await stop.wait()


@asynccontextmanager
async def serving_page(
    login: Login, listener: socket.socket, *, notice: str = ""
) -> AsyncIterator[None]:
    """Serves the page during the block, and then closes the login's client. `notice` is shown above every view."""
    # Each watch occupies a connection, and a kubeconfig's client has only so many.
    capacity = CONNECTIONS * 4 // 5 if isinstance(login, LocalLogin) else MAX_READS
    async with AsyncExitStack() as stack:
        stack.push_async_callback(login.client.close)
        reads = WatchedReads(await stack.enter_async_context(asyncio.TaskGroup()), capacity)
        stack.callback(reads.close)
        app = application(login, reads, notice)
        app.on_response_prepare.append(_mark_if_authenticated)
        runner = web.AppRunner(app, handler_cancellation=True, shutdown_timeout=1)
        await runner.setup()
        stack.push_async_callback(runner.cleanup)
        loop = asyncio.get_running_loop()
        connection = partial(
            ServerConnection,
            cast("web.Server", runner.server),
            UnauthenticatedConnections(),
            loop=loop,
            access_log=None,  # It would contain the token.
            # A token, and a proxy's or the domain's other cookies.
            max_field_size=2 * MAX_TOKEN_LENGTH,
            auto_decompress=False,
        )
        stack.callback((await loop.create_server(connection, sock=listener)).close)
        yield


async def _mark_if_authenticated(request: web.Request, response: web.StreamResponse) -> None:
    """Exempts a connection from the limit for strangers once it gets a page that needs a valid token."""
    if (response.status, response.content_type) == (
        200,
        "text/html",
    ) and request.path != "/sign-in":
        mark_authenticated(request)


async def _login(options: argparse.Namespace, host: str, port: int) -> Login:
    overrides = overrides_of(options)
    if options.origin:
        server, ca_file = (overrides.cluster[name] for name in _SHARED_FLAGS)
        client = KubeClient.anonymous(server, Path(ca_file), time.monotonic)
        if options.trusted_proxy:
            return ProxyLogin(client, options.origin, options.trusted_proxy)
        return TokenLogin(client, options.origin)
    client = await KubeClient.connect(kubeconfig_of(options), time.monotonic, overrides=overrides)
    origin = f"http://{f'[{host}]' if ':' in host else host}:{port}"
    return LocalLogin(client, origin, client.namespace)


def _parse(arguments: Sequence[str]) -> argparse.Namespace:
    parser = _parser()
    options = parser.parse_args(arguments)
    overrides = overrides_of(options)
    server, ca_file = (overrides.cluster.get(name, "") for name in _SHARED_FLAGS)
    only_these = Overrides(cluster=dict(zip(_SHARED_FLAGS, (server, ca_file), strict=True)))
    if not (options.trusted_proxy or options.origin):
        if not ip_address(options.listen[0]).is_loopback:
            parser.error("--listen must be a loopback address, unless --origin is given")
    elif not (options.origin and server and ca_file):
        parser.error("--origin, --server and --certificate-authority go together")
    elif not (options.trusted_proxy or _is_secure(options.origin)):
        parser.error(
            "--origin must begin with https://, or be localhost, because it receives tokens"
        )
    elif "kubeconfig" in options or overrides != only_these:
        parser.error(
            "with --origin, the page uses each person's token and no kubeconfig: of kubectl's flags, "
            "only --server and --certificate-authority apply"
        )
    elif not server.startswith("https://"):
        parser.error("--server must begin with https://, because it receives tokens")
    elif faults := unreadable_files([("--certificate-authority", Path(ca_file))]):
        parser.error(faults[0])
    return options


def _parser() -> CommandParser:
    parser = CommandParser("quotaapi ui", description="A web page for sponsors and members.")
    parser.add_argument(
        "--listen",
        type=address,
        default="127.0.0.1:0",
        metavar="IP:PORT",
        help="default: a free port of 127.0.0.1",
    )
    add_connection_flags(parser)
    add = parser.add_argument_group(
        "for several people, who each sign in with a token",
        "also needs --server and --certificate-authority",
    ).add_argument
    add("--origin", type=_origin, metavar="URL", help="the address that people open")
    add(
        "--trusted-proxy",
        type=ip_network,
        action="append",
        metavar="CIDR",
        help="addresses of a proxy that signs people in instead, and sends their tokens",
    )
    return parser


def _is_secure(origin: str) -> bool:
    """Returns whether browsers send cookies with the attribute Secure to an origin."""
    url = urlsplit(origin)
    return url.scheme == "https" or url.hostname in ("localhost", "127.0.0.1", "::1")


def _origin(text: str) -> str:
    """Normalizes an origin to the form that browsers send."""
    url = urlsplit(text.lower())
    default_port = {"http": ":80", "https": ":443"}.get(url.scheme)
    if not default_port or not url.netloc or url.path.strip("/"):
        raise argparse.ArgumentTypeError(f"{text!r} is not like https://quota.example.com")
    return f"{url.scheme}://{url.netloc.removesuffix(default_port)}"
