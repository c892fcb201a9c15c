"""An API server that records who calls it, for comparing our commands with kubectl."""

import asyncio
import ssl
import subprocess
import sys
from collections import Counter
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager, suppress
from dataclasses import dataclass, field
from pathlib import Path

from aiohttp import test_utils, web

from apis.meta.encoding import codec
from apis.meta.values import Object
from tests.helpers.network.pki import Authority, Pair

NAME = "kube.invalid"
PLUGIN = f"""#!{sys.executable}
import json, os, sys
info = json.loads(os.environ["KUBERNETES_EXEC_INFO"])
name = info["spec"]["cluster"]["tls-server-name"]
status = {{"token": "-".join([sys.argv[1], os.environ["WORD"], name])}}
if sys.argv[1] == "certificate":
    status = {{"clientCertificateData": open(sys.argv[2]).read(), "clientKeyData": open(sys.argv[3]).read()}}
    status["expirationTimestamp"] = "2020-01-01T00:00:00Z"
print(json.dumps(info | {{"status": status}}))
"""


def exec_user(*args: str, command: str = "./plugin") -> Object:
    plugin = {
        "apiVersion": "client.authentication.k8s.io/v1",
        "command": command,
        "args": list(args),
        "env": [{"name": "WORD", "value": "word"}],
        "interactiveMode": "Never",
        "provideClusterInfo": True,
    }
    return {"exec": plugin}


@dataclass
class Recorder:
    """A server behind an optional proxy. It records who calls, and refuses everything.

    The first requests for each path get the status codes and headers in `script` instead.
    """

    folder: Path
    authority: Authority
    port: int = 0
    proxy: str = ""
    callers: list[list[str]] = field(default_factory=list)
    tunnels: int = 0
    script: list[tuple[int, dict[str, str]]] = field(default_factory=list)
    asked: Counter[str] = field(default_factory=Counter)

    async def handle(self, request: web.BaseRequest) -> web.Response:
        if request.path == "/version":  # Some distributions of kubectl ask for this first.
            return web.Response(status=404)
        headers = [(name.lower(), value) for name, value in request.headers.items()]
        caller = [f"{n}: {v}" for n, v in headers if n.startswith(("impersonate", "authorization"))]
        if certificate := request.get_extra_info("peercert"):
            caller.append(f"certificate: {certificate['subject'][-1][0][1]}")
        self.callers.append(sorted(caller))
        earlier = self.asked[request.path_qs]
        self.asked[request.path_qs] += 1
        status, sent = self.script[earlier] if earlier < len(self.script) else (403, {})
        return web.json_response({"message": "recorded"}, status=status, headers=sent)

    @asynccontextmanager
    async def serving(self, pair: Pair) -> AsyncIterator[int]:
        """Listens with a certificate, and yields the port."""
        tls = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH, cafile=self.authority.path)
        tls.load_cert_chain(pair.cert, pair.key)
        tls.verify_mode = ssl.CERT_OPTIONAL
        server = test_utils.RawTestServer(self.handle)
        await server.start_server(ssl=tls)
        try:
            yield server.port or 0
        finally:
            await server.close()

    async def tunnel(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        if b"dXNlcjpzZWNyZXQ=" not in await reader.readuntil(b"\r\n\r\n"):  # user:secret
            writer.write(b"HTTP/1.1 407 Who\r\nContent-Length: 0\r\n\r\n")
            writer.close()
            return
        self.tunnels += 1
        answers, onward = await asyncio.open_connection("127.0.0.1", self.port)
        writer.write(b"HTTP/1.1 200 OK\r\n\r\n")
        await asyncio.gather(copy(reader, onward), copy(answers, writer))

    def kubeconfig(self, user: Object, cluster: Object | None = None) -> str:
        """Writes a kubeconfig with relative paths, and returns the flag that names it."""
        usual = {
            "server": f"https://127.0.0.1:{self.port}",
            "tls-server-name": NAME,
            "certificate-authority": str(self.authority.path.relative_to(self.folder)),
        }
        config = {
            "current-context": "a",
            "contexts": [{"name": name, "context": {"cluster": "a", "user": name}} for name in ("a", "b")],
            "clusters": [{"name": "a", "cluster": usual | (cluster or {})}],
            "users": [{"name": "a", "user": user}, {"name": "b", "user": {"token": "of-b"}}],
        }
        (self.folder / "config").write_bytes(codec.encode(config))
        return f"--kubeconfig={self.folder}/config"


async def copy(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    with suppress(ConnectionError):
        while data := await reader.read(65536):
            writer.write(data)
    writer.close()


@asynccontextmanager
async def recording(folder: Path) -> AsyncIterator[Recorder]:
    """Runs a Recorder and its proxy. `folder` gets the token file `token`, and the exec plugin `plugin`."""
    (folder / "token").write_text("of-the-file\n")
    (folder / "plugin").write_text(PLUGIN)
    (folder / "plugin").chmod(0o700)
    api = Recorder(folder, Authority(folder, "ca"))
    async with api.serving(api.authority.server("server", [NAME])) as api.port:
        proxy = await asyncio.start_server(api.tunnel, "127.0.0.1", 0)
        api.proxy = f"http://user:secret@127.0.0.1:{proxy.sockets[0].getsockname()[1]}"
        yield api
        proxy.close()


def kubectl(arguments: list[str]) -> None:
    command = ["kubectl", *arguments, "get", "--raw", "/"]
    subprocess.run(command, capture_output=True, timeout=60, check=False)


async def caller(api: Recorder, run: Callable[[list[str]], object], *arguments: str) -> list[str]:
    api.callers.clear()
    api.asked.clear()
    await asyncio.to_thread(run, list(arguments))
    return api.callers[-1]
