"""The commands reach the server that kubectl reaches, as the same user, or say in one line why not."""

import asyncio
import errno
import os
import ssl
import subprocess
import sys
from base64 import b64encode
from collections.abc import AsyncIterator, Callable
from contextlib import suppress
from dataclasses import dataclass, field
from pathlib import Path

import pytest
from aiohttp import test_utils, web

from apis.meta.encoding import codec
from apis.meta.values import Object
from quotaapi.cli import kubectl_quota
from quotaapi.cli.register import command as register
from tests.helpers.facts import mentions
from tests.helpers.network.pki import Authority
from tests.helpers.ui.installation import fetch, running_ui

NAME = "kube.invalid"
PLUGIN = f"""#!{sys.executable}
import json, os, sys
info = json.loads(os.environ["KUBERNETES_EXEC_INFO"])
name = info["spec"]["cluster"]["tls-server-name"]
status = {{"token": "-".join([sys.argv[1], os.environ["WORD"], name])}}
if sys.argv[1] == "certificate":
    status = {{"clientCertificateData": open(sys.argv[2]).read(), "clientKeyData": open(sys.argv[3]).read()}}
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
    """A server behind an optional proxy. It records who calls, and refuses everything."""

    folder: Path
    authority: Authority
    port: int = 0
    proxy: str = ""
    callers: list[list[str]] = field(default_factory=list)
    tunnels: int = 0

    async def handle(self, request: web.BaseRequest) -> web.Response:
        headers = [(name.lower(), value) for name, value in request.headers.items()]
        caller = [f"{n}: {v}" for n, v in headers if n.startswith(("impersonate", "authorization"))]
        if certificate := request.get_extra_info("peercert"):
            caller.append(f"certificate: {certificate['subject'][-1][0][1]}")
        self.callers.append(sorted(caller))
        return web.json_response({"message": "recorded"}, status=403)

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


@pytest.fixture
async def api(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> AsyncIterator[Recorder]:
    for name in ("HTTPS_PROXY", "https_proxy", "NO_PROXY", "no_proxy"):
        monkeypatch.delenv(name, raising=False)
    (tmp_path / "token").write_text("of-the-file\n")
    (tmp_path / "plugin").write_text(PLUGIN)
    (tmp_path / "plugin").chmod(0o700)
    api = Recorder(tmp_path, Authority(tmp_path, "ca"))
    pair = api.authority.server("server", [NAME])
    tls = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH, cafile=api.authority.path)
    tls.load_cert_chain(pair.cert, pair.key)
    tls.verify_mode = ssl.CERT_OPTIONAL
    server = test_utils.RawTestServer(api.handle)
    await server.start_server(ssl=tls)
    proxy = await asyncio.start_server(api.tunnel, "127.0.0.1", 0)
    api.port = server.port or 0
    api.proxy = f"http://user:secret@127.0.0.1:{proxy.sockets[0].getsockname()[1]}"
    yield api
    proxy.close()
    await server.close()


def kubectl(arguments: list[str]) -> None:
    command = ["kubectl", *arguments, "get", "--raw", "/"]
    subprocess.run(command, capture_output=True, timeout=60, check=False)


def web_ui(arguments: list[str]) -> None:
    with running_ui(*arguments) as address:
        fetch("GET", address.partition("?")[0], cookies=fetch("GET", address).cookies)


def registration(arguments: list[str]) -> int:
    return register.run("register", arguments)


async def caller(api: Recorder, run: Callable[[list[str]], object], *arguments: str) -> list[str]:
    api.callers.clear()
    await asyncio.to_thread(run, list(arguments))
    return api.callers[-1]


AS_NOBODY = {"token": "t", "as": "nobody", "as-uid": "7", "as-groups": ["x", "y"]}


@pytest.mark.usefixtures("kubectl_minor")
@pytest.mark.parametrize(
    ("user", "flags", "expected"),
    [
        (AS_NOBODY | {"as-user-extra": {"a.io/b": ["1", "2"]}}, "", "impersonate-user: nobody"),
        (AS_NOBODY, "--as eve --as-group p --as-group q --as-uid 8", "impersonate-group: q"),
        ({"tokenFile": "token"}, "", "authorization: Bearer of-the-file"),
        ({"token": "t", "tokenFile": "token"}, "", "authorization: Bearer of-the-file"),
        ({"token": "t"}, "--context b", "authorization: Bearer of-b"),
        ({"token": "t"}, "--user b --insecure-skip-tls-verify=true", "authorization: Bearer of-b"),
        (exec_user("arg"), "", f"authorization: Bearer arg-word-{NAME}"),
        (exec_user("arg"), "--token given", "authorization: Bearer given"),
    ],
)
async def test_the_plugin_is_the_user_that_kubectl_is(api, user, flags, expected) -> None:
    arguments = (api.kubeconfig(user), *flags.split())

    found = await caller(api, kubectl_quota.main, *arguments, "requests")

    assert expected in found
    assert found == await caller(api, kubectl, *arguments)


async def test_a_certificate_may_come_from_flags_or_from_an_exec_plugin(api) -> None:
    pair = api.authority.client("carol")
    flags = (f"--client-certificate={pair.cert}", f"--client-key={pair.key}")
    user = exec_user("certificate", str(pair.cert), str(pair.key))

    assert await caller(api, kubectl_quota.main, api.kubeconfig({}), *flags) == ["certificate: carol"]
    assert await caller(api, kubectl_quota.main, api.kubeconfig(user)) == ["certificate: carol"]


async def test_flags_suffice_without_a_kubeconfig_and_may_surround_the_command(api, monkeypatch) -> None:
    monkeypatch.setenv("KUBECONFIG", str(api.folder / "none"))
    flags = (
        f"-s https://127.0.0.1:{api.port} --certificate-authority {api.authority.path} --as-group x "
        f"requests --tls-server-name {NAME} --as eve --as-group y"
    )

    found = await caller(api, kubectl_quota.main, *flags.split())

    assert found == ["impersonate-group: x", "impersonate-group: y", "impersonate-user: eve"]


@pytest.mark.parametrize("run", [kubectl_quota.main, registration, web_ui])
async def test_every_command_impersonates_and_uses_the_proxy(api, monkeypatch, run) -> None:
    monkeypatch.setenv("HTTPS_PROXY", api.proxy)
    config = api.kubeconfig({"tokenFile": "token", "as": "nobody"}, {"server": f"https://{NAME}"})

    assert await caller(api, run, config, "--as-group", "x") == [
        "authorization: Bearer of-the-file",
        "impersonate-group: x",
        "impersonate-user: nobody",
    ]


async def test_over_plain_http_as_to_kubectl_proxy_no_token_is_sent(api) -> None:
    async with test_utils.RawTestServer(api.handle) as plain:
        flags = ("--kubeconfig=/dev/null", f"--server=http://127.0.0.1:{plain.port}", "--token=t")

        assert await caller(api, kubectl_quota.main, *flags) == []


async def test_the_proxy_of_the_kubeconfig_is_used(api) -> None:
    await caller(api, kubectl_quota.main, api.kubeconfig({}, {"proxy-url": api.proxy}))

    assert api.tunnels == 1


async def test_the_password_of_a_proxy_that_refuses_is_not_printed(api, capsys) -> None:
    config = api.kubeconfig({}, {"proxy-url": api.proxy.replace("secret", "wrong")})

    assert await asyncio.to_thread(kubectl_quota.main, [config]) == 1
    [line] = capsys.readouterr().err.splitlines()
    assert mentions(line, f"https://127.0.0.1:{api.port}", "proxy", "407 Who")
    assert "wrong" not in line


@pytest.mark.parametrize("run", [kubectl_quota.main, registration])
@pytest.mark.parametrize("password", ["hunter2", "hunter2@hunter2", "hunter2 hunter2"])
async def test_the_password_of_a_proxy_that_does_not_speak_http_is_not_printed(api, capsys, run, password) -> None:
    async def quote_request(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        request = await reader.readuntil(b"\r\n\r\n")
        writer.write(b"bad request: " + request.replace(b"\r\n", b" ") + b"\r\n\r\n")
        writer.close()

    async with await asyncio.start_server(quote_request, "127.0.0.1", 0) as proxy:
        address = f"127.0.0.1:{proxy.sockets[0].getsockname()[1]}"
        config = api.kubeconfig({}, {"proxy-url": f"http://user:{password}@{address}"})

        assert await asyncio.to_thread(run, [config]) == 1

    [line] = capsys.readouterr().err.splitlines()
    assert address in line
    assert "hunter2" not in line
    assert b64encode(f"user:{password}".encode()).decode() not in line


@pytest.mark.parametrize(
    "proxy",
    [
        "user:a hunter2/b@127.0.0.1:1",
        "user:a@hunter2/b@127.0.0.1:1",
        "user:12#hunter2@127.0.0.1:1",
        "user:hunter2\N{FULLWIDTH SOLIDUS}@127.0.0.1:1",
        "127.0.0.1:1:user:hunter2",
    ],
)
async def test_the_password_in_an_invalid_proxy_url_is_not_printed(api, capsys, proxy) -> None:
    config = api.kubeconfig({}, {"proxy-url": f"http://{proxy}"})

    assert await asyncio.to_thread(registration, [config]) == 1

    [line] = capsys.readouterr().err.splitlines()
    assert mentions(line, "proxy-url", "percent-encode")
    assert "hunter2" not in line


@pytest.mark.parametrize("run", [kubectl_quota.main, registration])
@pytest.mark.parametrize(
    ("user", "flags", "facts"),
    [
        (exec_user(command="false"), "", ["plugin false", "code 1"]),
        (exec_user(command="true"), "", ["plugin true", "ExecCredential"]),
        (exec_user(command="./missing"), "", ["exec plugin", os.strerror(errno.ENOENT)]),
        ({"tokenFile": "missing"}, "", [f"missing: {os.strerror(errno.ENOENT)}"]),
        ({"token": "two\nlines"}, "", ["token", "line break"]),
        ({"auth-provider": {"name": "azure"}}, "", ["auth-provider", "azure"]),
        ({}, "--as-group x", ["groups", "--as"]),
        ({"as": "two\nlines"}, "", ["impersonate", "line break"]),
        ({}, "--user c", ['user "c"']),
        ({}, "--cluster c", ['cluster "c"']),
        ({}, "--server host:443", ["host:443", "https://"]),
        ({}, "--cache-dir x", ["--cache-dir", "cached"]),
    ],
)
async def test_what_cannot_be_done_is_said_in_one_line(api, capsys, run, user, flags, facts) -> None:
    def exit_code() -> object:
        try:
            return run([api.kubeconfig(user), *flags.split()])
        except SystemExit as stopped:
            return stopped.code

    assert await asyncio.to_thread(exit_code) in (1, 2)
    (line,) = capsys.readouterr().err.splitlines()
    assert all(fact in line for fact in facts), line
    assert api.callers == []
