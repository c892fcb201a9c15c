"""The commands reach the server that kubectl reaches, as the same user, or say in one line why not."""

import asyncio
import errno
import os
from base64 import b64encode

import pytest
from aiohttp import test_utils

from quotaapi.cli import kubectl_quota
from quotaapi.cli.register import command as register
from tests.helpers.facts import mentions
from tests.helpers.fakes.recorder import NAME, caller, exec_user, kubectl
from tests.helpers.ui.installation import fetch, running_ui


def web_ui(arguments: list[str]) -> None:
    with running_ui(*arguments) as address:
        fetch("GET", address.partition("?")[0], cookies=fetch("GET", address).cookies)


def registration(arguments: list[str]) -> int:
    return register.run("register", arguments)


AS_NOBODY = {"token": "t", "as": "nobody", "as-uid": "7", "as-groups": ["x", "y"]}


@pytest.mark.usefixtures("kubectl_minor")
@pytest.mark.parametrize(
    ("user", "flags", "expected"),
    [
        (AS_NOBODY | {"as-user-extra": {"a.io/b": ["1", "2"]}}, "", "impersonate-user: nobody"),
        (AS_NOBODY, "--as eve --as-group p --as-group q --as-uid 8", "impersonate-group: q"),
        ({"tokenFile": "token"}, "", "authorization: Bearer of-the-file"),
        ({"token": "t", "tokenFile": "token"}, "", "authorization: Bearer of-the-file"),
        ({"username": "u", "password": "p"}, "", "authorization: Basic dTpw"),
        ({"token": "t"}, "--context b", "authorization: Bearer of-b"),
        ({"token": "t"}, "--user b --insecure-skip-tls-verify=true", "authorization: Bearer of-b"),
        (exec_user("arg"), "", f"authorization: Bearer arg-word-{NAME}"),
        *(
            ({"exec": exec_user("arg")["exec"] | {"env": [empty]}}, "", f"authorization: Bearer arg--{NAME}")
            for empty in ({"name": "WORD"}, {"name": "WORD", "value": None})
        ),
        (exec_user("arg"), "--token given", "authorization: Bearer given"),
    ],
)
async def test_the_plugin_is_the_user_that_kubectl_is(recorder, user, flags, expected) -> None:
    arguments = (recorder.kubeconfig(user), *flags.split())

    found = await caller(recorder, kubectl_quota.main, *arguments, "requests")

    assert expected in found
    assert found == await caller(recorder, kubectl, *arguments)


async def test_a_certificate_may_come_from_flags_or_from_an_exec_plugin(recorder) -> None:
    pair = recorder.authority.client("carol")
    flags = (f"--client-certificate={pair.cert}", f"--client-key={pair.key}")
    user = exec_user("certificate", str(pair.cert), str(pair.key))

    assert await caller(recorder, kubectl_quota.main, recorder.kubeconfig({}), *flags) == ["certificate: carol"]
    assert await caller(recorder, kubectl_quota.main, recorder.kubeconfig(user)) == ["certificate: carol"]


async def test_flags_suffice_without_a_kubeconfig_and_may_surround_the_command(recorder, monkeypatch) -> None:
    monkeypatch.setenv("KUBECONFIG", str(recorder.folder / "none"))
    flags = (
        f"-s https://127.0.0.1:{recorder.port} --certificate-authority {recorder.authority.path} --as-group x "
        f"requests --tls-server-name {NAME} --as eve --as-group y"
    )

    found = await caller(recorder, kubectl_quota.main, *flags.split())

    assert found == ["impersonate-group: x", "impersonate-group: y", "impersonate-user: eve"]


@pytest.mark.parametrize("run", [kubectl_quota.main, registration, web_ui])
async def test_every_command_impersonates_and_uses_the_proxy(recorder, monkeypatch, run) -> None:
    monkeypatch.setenv("HTTPS_PROXY", recorder.proxy)
    config = recorder.kubeconfig({"tokenFile": "token", "as": "nobody"}, {"server": f"https://{NAME}"})

    assert await caller(recorder, run, config, "--as-group", "x") == [
        "authorization: Bearer of-the-file",
        "impersonate-group: x",
        "impersonate-user: nobody",
    ]


async def test_over_plain_http_as_to_kubectl_proxy_no_token_is_sent(recorder) -> None:
    async with test_utils.RawTestServer(recorder.handle) as plain:
        flags = ("--kubeconfig=/dev/null", f"--server=http://127.0.0.1:{plain.port}", "--token=t")

        assert await caller(recorder, kubectl_quota.main, *flags) == []


async def test_the_proxy_of_the_kubeconfig_is_used(recorder) -> None:
    await caller(recorder, kubectl_quota.main, recorder.kubeconfig({}, {"proxy-url": recorder.proxy}))

    assert recorder.tunnels == 1


async def test_the_password_of_a_proxy_that_refuses_is_not_printed(recorder, capsys) -> None:
    config = recorder.kubeconfig({}, {"proxy-url": recorder.proxy.replace("secret", "wrong")})

    assert await asyncio.to_thread(kubectl_quota.main, [config]) == 1
    [line] = capsys.readouterr().err.splitlines()
    assert mentions(line, f"https://127.0.0.1:{recorder.port}", "proxy", "407 Who")
    assert "wrong" not in line


@pytest.mark.parametrize("run", [kubectl_quota.main, registration])
@pytest.mark.parametrize("password", ["hunter2", "hunter2@hunter2", "hunter2 hunter2"])
async def test_the_password_of_a_proxy_that_does_not_speak_http_is_not_printed(recorder, capsys, run, password) -> None:
    async def quote_request(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        request = await reader.readuntil(b"\r\n\r\n")
        writer.write(b"bad request: " + request.replace(b"\r\n", b" ") + b"\r\n\r\n")
        writer.close()

    async with await asyncio.start_server(quote_request, "127.0.0.1", 0) as proxy:
        address = f"127.0.0.1:{proxy.sockets[0].getsockname()[1]}"
        config = recorder.kubeconfig({}, {"proxy-url": f"http://user:{password}@{address}"})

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
async def test_the_password_in_an_invalid_proxy_url_is_not_printed(recorder, capsys, proxy) -> None:
    config = recorder.kubeconfig({}, {"proxy-url": f"http://{proxy}"})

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
        ({"auth-provider": {"name": "gcp", "config": {"access-token": "t"}}}, "", ["auth-provider", "gcp"]),
        ({"client-certificate": "missing", "client-key": "missing"}, "", ["missing"]),
        ({}, "--certificate-authority missing", ["missing"]),
        ({}, "--as-group x", ["groups", "--as"]),
        ({"as": "two\nlines"}, "", ["impersonate", "line break"]),
        ({}, "--user c", ['user "c"']),
        ({}, "--cluster c", ['cluster "c"']),
        ({}, "--server host:443", ["host:443", "https://"]),
        ({}, "--cache-dir x", ["--cache-dir", "cached"]),
    ],
)
async def test_what_cannot_be_done_is_said_in_one_line(recorder, capsys, run, user, flags, facts) -> None:
    def exit_code() -> object:
        try:
            return run([recorder.kubeconfig(user), *flags.split()])
        except SystemExit as stopped:
            return stopped.code

    assert await asyncio.to_thread(exit_code) in (1, 2)
    (line,) = capsys.readouterr().err.splitlines()
    assert all(fact in line for fact in facts), line
    assert recorder.callers == []
