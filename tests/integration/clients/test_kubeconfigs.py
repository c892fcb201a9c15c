"""Our commands read the kubeconfigs that kubectl reads, and only send credentials to the server that they are for."""

import asyncio
import re
import shlex
import subprocess
import tempfile
import time
from base64 import b64encode, urlsafe_b64encode
from collections.abc import AsyncIterator, Iterator
from contextlib import AsyncExitStack, contextmanager
from datetime import timedelta
from pathlib import Path

import pytest
from aiohttp import test_utils, web

from apis.meta.clock import utc_now
from apis.meta.encoding import codec
from apis.meta.values import Object
from quotaapi.__main__ import main
from quotaapi.cli import kubectl_quota
from quotaapi.kube.api_client import RELOAD_SECONDS, KubeClient
from quotaapi.kube.errors import Forbidden, KubeError, KubeUnavailable, TooManyRequests
from quotaapi.kube.kubeconfig import Overrides
from tests.helpers.facts import mentions
from tests.helpers.fakes.clock import Clock
from tests.helpers.fakes.recorder import NAME, Recorder, caller, exec_user, kubectl
from tests.helpers.network.pki import Authority, Pair
from tests.helpers.ui.installation import fetch

pytestmark = pytest.mark.usefixtures("kubectl_minor")


def plugin(arguments: list[str]) -> int:
    return kubectl_quota.main([*arguments, "requests"])


def embedded(path: Path) -> str:
    return b64encode(path.read_bytes()).decode()


async def assert_both_are(recorder: Recorder, expected: list[str], *arguments: str) -> None:
    assert await caller(recorder, kubectl, *arguments) == expected
    assert await caller(recorder, plugin, *arguments) == expected


async def assert_both_refuse(recorder: Recorder, *arguments: str) -> None:
    await asyncio.to_thread(kubectl, list(arguments))
    assert recorder.callers == []
    assert await asyncio.to_thread(plugin, list(arguments)) == 1
    assert recorder.callers == []


def id_token(seconds: int, subject: str = "alice") -> str:
    """Returns a token that expires in some seconds."""
    claims = codec.encode({"sub": subject, "exp": int(utc_now().timestamp()) + seconds})
    return f"e30.{urlsafe_b64encode(claims).decode().rstrip('=')}.c2ln"


class Provider:
    """An OIDC provider that records the paths of its requests."""

    def __init__(self, authority: Authority) -> None:
        self.authority = authority
        self.url = ""
        self.asked: list[str] = []
        self.renewed = id_token(3600, "???>>>~~~")  # This needs the characters that only base64url has.

    async def handle(self, request: web.BaseRequest) -> web.Response:
        self.asked.append(request.path)
        tokens = {"access_token": "a", "id_token": self.renewed, "refresh_token": "second"}
        return web.json_response(tokens if request.method == "POST" else {"token_endpoint": f"{self.url}/token"})

    def user(self, token: str, without: str = "") -> Object:
        config = {
            "client-id": "kubectl",
            "client-secret": "secret",
            "id-token": token,
            "refresh-token": "first",
            "idp-issuer-url": self.url,
            "idp-certificate-authority": str(self.authority.path),
        }
        return {"auth-provider": {"name": "oidc", "config": {key: config[key] for key in config.keys() - {without}}}}


@pytest.fixture
async def provider(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> AsyncIterator[Provider]:
    provider = Provider(Authority(tmp_path, "provider"))
    server = Recorder(tmp_path, provider.authority)
    monkeypatch.setattr(server, "handle", provider.handle)
    async with server.serving(provider.authority.server("login")) as port:
        provider.url = f"https://127.0.0.1:{port}"
        yield provider


@pytest.mark.parametrize("without", ["", "client-secret", "refresh-token", "idp-certificate-authority"])
async def test_an_oidc_token_is_used_until_it_expires(recorder, provider, without) -> None:
    token = id_token(280)
    flag = recorder.kubeconfig(provider.user(token, without))
    before = (recorder.folder / "config").read_bytes()

    await assert_both_are(recorder, [f"authorization: Bearer {token}"], flag)

    assert provider.asked == []
    assert (recorder.folder / "config").read_bytes() == before


@pytest.mark.parametrize("seconds", [3600, -60])
async def test_the_flag_token_replaces_an_oidc_token(recorder, provider, seconds) -> None:
    flag = recorder.kubeconfig(provider.user(id_token(seconds)))

    await assert_both_are(recorder, ["authorization: Bearer given"], flag, "--token=given")

    assert provider.asked == []


@pytest.mark.parametrize(
    ("without", "flags"), [("", "--context=a"), ("id-token", "--context=a"), ("", "--context=b --user=a")]
)
async def test_the_error_names_the_command_that_renews_an_oidc_token(
    recorder, provider, capsys, without, flags
) -> None:
    arguments = [recorder.kubeconfig(provider.user(id_token(-60), without)), *flags.split()]
    file = recorder.folder / "config"
    file.write_bytes(codec.encode(codec.decode_json(file.read_bytes()).value | {"current-context": "b"}))

    assert await asyncio.to_thread(plugin, arguments) == 1
    assert (provider.asked, recorder.callers) == ([], [])

    (command,) = re.findall("`(kubectl .*)`", capsys.readouterr().err)
    await asyncio.to_thread(subprocess.run, shlex.split(command), capture_output=True, timeout=60, check=False)

    await assert_both_are(recorder, [f"authorization: Bearer {provider.renewed}"], *arguments)
    assert provider.asked.count("/token") == 1


@pytest.mark.parametrize("token", ["opaque", "a.b.c", "e30.W10.c2ln"])
async def test_a_malformed_oidc_token_is_not_sent(recorder, provider, capsys, token) -> None:
    await assert_both_refuse(recorder, recorder.kubeconfig(provider.user(token)))

    assert mentions(capsys.readouterr().err, "OIDC", "kubectl")


@pytest.mark.parametrize("source", ["kubeconfig", "exec plugin"])
async def test_no_copy_of_a_key_outlives_the_loading(recorder, monkeypatch, source) -> None:
    temporary = recorder.folder / "tmp"
    temporary.mkdir()
    monkeypatch.setattr(tempfile, "tempdir", str(temporary))
    pair = recorder.authority.client("carol")
    user = {"client-certificate-data": embedded(pair.cert), "client-key-data": embedded(pair.key)}
    cluster = {"certificate-authority": "", "certificate-authority-data": embedded(recorder.authority.path)}
    flag = recorder.kubeconfig(user if source == "kubeconfig" else certificate_plugin(pair), cluster)

    client = await KubeClient.connect(recorder.folder / "config", time.monotonic)
    left = list(temporary.iterdir())
    await client.close()

    assert left == []
    await assert_both_are(recorder, ["certificate: carol"], flag)


async def test_an_intermediate_ca_is_trusted_without_its_issuer(recorder) -> None:
    intermediate = Authority(recorder.folder, "intermediate", parent=recorder.authority)
    async with recorder.serving(intermediate.server("below", [NAME])) as recorder.port:
        flag = recorder.kubeconfig({"token": "t"}, {"certificate-authority": str(intermediate.path)})
        await assert_both_are(recorder, ["authorization: Bearer t"], flag)

        shared = KubeClient.anonymous(f"https://127.0.0.1:{recorder.port}", intermediate.path, time.monotonic)
        with pytest.raises(Forbidden):
            await shared.request("GET", "/")
        await shared.close()


async def test_a_sibling_of_the_intermediate_ca_is_not_trusted(recorder) -> None:
    trusted, sibling = (Authority(recorder.folder, name, parent=recorder.authority) for name in ("ours", "theirs"))
    pair = sibling.server("below", [NAME])
    pair.cert.write_text(pair.cert.read_text() + sibling.pem + recorder.authority.pem)
    async with recorder.serving(pair) as recorder.port:
        flag = recorder.kubeconfig({"token": "t"}, {"certificate-authority": str(trusted.path)})

        await assert_both_refuse(recorder, flag)


async def test_a_common_name_does_not_identify_the_server(recorder) -> None:
    async with recorder.serving(recorder.authority.server_without_names(NAME)) as recorder.port:
        await assert_both_refuse(recorder, recorder.kubeconfig({"token": "t"}))


@pytest.mark.parametrize(
    "trust",
    [
        {"insecure-skip-tls-verify": "false"},
        {"certificate-authority-data": "!!!!"},
        {"certificate-authority-data": b64encode("é".encode()).decode()},
    ],
)
async def test_a_malformed_setting_does_not_widen_the_trust(recorder, monkeypatch, trust) -> None:
    monkeypatch.setenv("SSL_CERT_FILE", str(recorder.authority.path))

    await assert_both_refuse(recorder, recorder.kubeconfig({"token": "t"}, {"certificate-authority": "", **trust}))


async def test_a_name_that_occurs_twice_in_a_file_is_refused(recorder, capsys) -> None:
    flag = recorder.kubeconfig({"token": "t"})
    file = recorder.folder / "config"
    file.write_bytes(file.read_bytes().replace(b'{"name":"b","user"', b'{"name":"a","user"'))

    await assert_both_refuse(recorder, flag)

    assert mentions(capsys.readouterr().err, 'user "a"')


async def test_a_redirect_is_only_followed_within_the_server(recorder) -> None:
    pair = recorder.authority.client("carol")
    recorder.kubeconfig({"client-certificate": str(pair.cert), "client-key": str(pair.key)})
    client = await KubeClient.connect(recorder.folder / "config", time.monotonic)
    other = Recorder(recorder.folder, recorder.authority)

    async def redirected_to(location: str) -> KubeError:
        recorder.script = [(307, {"Location": location})]
        recorder.asked.clear()
        with pytest.raises(KubeError) as raised:
            await client.request("POST", "/tokenreviews", {"spec": {"token": "of-a-user"}})
        return raised.value

    async with (
        other.serving(recorder.authority.server("other", [NAME])) as port,
        test_utils.RawTestServer(other.handle) as plain,
    ):
        origins = (f"https://127.0.0.1:{port}", f"http://127.0.0.1:{plain.port}")
        errors = [await redirected_to(f"{origin}/sign-in?state=secret") for origin in origins]
        within = await redirected_to("/elsewhere")
        await client.close()

    assert other.callers == []
    for origin, error in zip(origins, errors, strict=True):
        assert mentions(str(error), "redirect", origin)
        assert "secret" not in str(error)
    assert isinstance(within, Forbidden)
    assert "/elsewhere" in recorder.asked


def as_yaml(config: Object) -> str:
    return codec.encode_yaml(config).decode()


def with_tabs(config: Object) -> str:
    return codec.encode_pretty(config).decode().replace("  ", "\t")


def with_unnamed_context(config: Object) -> Object:
    return config | {"contexts": [{"context": {"cluster": "a", "user": "b"}}, *config["contexts"]]}


FORMS = {
    "UTF-16 from PowerShell": lambda config: as_yaml(config).replace("\n", "\r\n").encode("utf-16"),
    "big-endian UTF-16": lambda config: f"\ufeff{as_yaml(config)}".encode("utf-16-be"),
    "UTF-8 with a BOM": lambda config: as_yaml(config).encode("utf-8-sig"),
    "JSON with tabs": lambda config: with_tabs(config).encode(),
    "JSON with tabs in UTF-16": lambda config: with_tabs(config).encode("utf-16"),
    "a context without a name": lambda config: codec.encode(with_unnamed_context(config)),
    "a second document": lambda config: f"{as_yaml(config)}---\ncurrent-context: b\n".encode(),
}


@pytest.mark.parametrize("form", FORMS)
async def test_a_kubeconfig_is_read_in_every_form_that_kubectl_reads(recorder, form) -> None:
    flag = recorder.kubeconfig({"token": "t"})
    file = recorder.folder / "config"
    file.write_bytes(FORMS[form](codec.decode_json(file.read_bytes()).value))

    await assert_both_are(recorder, ["authorization: Bearer t"], flag)


async def test_a_context_without_a_name_is_current_if_no_other_is(recorder) -> None:
    flag = recorder.kubeconfig({"token": "t"})
    file = recorder.folder / "config"
    config = with_unnamed_context(codec.decode_json(file.read_bytes()).value)
    file.write_bytes(codec.encode(config | {"current-context": ""}))

    await assert_both_are(recorder, ["authorization: Bearer of-b"], flag)


async def test_a_file_with_only_comments_is_skipped(recorder, monkeypatch) -> None:
    recorder.kubeconfig({"token": "t"})
    (recorder.folder / "comments").write_text("# Nothing yet\n")
    monkeypatch.setenv("KUBECONFIG", f"{recorder.folder}/comments:{recorder.folder}/config")

    await assert_both_are(recorder, ["authorization: Bearer t"])


def certificate_plugin(pair: Pair) -> Object:
    return exec_user("certificate", str(pair.cert), str(pair.key))


@contextmanager
def kubectl_proxy(flag: str) -> Iterator[str]:
    """Runs `kubectl proxy`, and yields its URL."""
    command = ["kubectl", flag, "proxy", "--port=0"]
    with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL, text=True) as proxy:
        try:
            assert proxy.stdout
            yield f"http://{proxy.stdout.readline().split()[-1]}"
        finally:
            proxy.kill()


async def test_an_expired_certificate_of_an_exec_plugin_is_replaced_as_by_kubectl_proxy(recorder) -> None:
    flag = recorder.kubeconfig(certificate_plugin(recorder.authority.client("carol", valid=timedelta(minutes=-1))))
    clock = Clock()
    async with AsyncExitStack() as stack:
        proxy = await asyncio.to_thread(stack.enter_context, kubectl_proxy(flag))
        client = await KubeClient.connect(recorder.folder / "config", clock)
        stack.push_async_callback(client.close)
        assert (await asyncio.to_thread(fetch, "GET", f"{proxy}/api")).status_code >= 500
        with pytest.raises(KubeUnavailable):
            await client.request("GET", "/api")

        recorder.authority.client("carol")  # The plugin reads this file.
        clock.now += RELOAD_SECONDS

        assert (await asyncio.to_thread(fetch, "GET", f"{proxy}/api")).status_code == 403
        with pytest.raises(Forbidden):
            await client.request("GET", "/api", timeout_seconds=60)

    assert recorder.callers == [["certificate: carol"]] * 2


def throttled(seconds: str | None) -> tuple[int, dict[str, str]]:
    return 429, {} if seconds is None else {"Retry-After": seconds}


@pytest.mark.parametrize(
    ("pauses", "requests"), [(["0", "1"], 3), (["0"] * 20, 11), ([None], 1), (["Fri, 31 Dec 1999 23:59:59 GMT"], 1)]
)
async def test_a_429_is_retried_as_by_kubectl(recorder, pauses, requests) -> None:
    flag = recorder.kubeconfig({"token": "t"})
    for run in (kubectl, plugin):
        recorder.script = [throttled(seconds) for seconds in pauses]
        began = time.monotonic()

        await caller(recorder, run, flag, "--request-timeout=60s")

        assert max(recorder.asked.values()) == requests, run
        assert time.monotonic() - began >= pauses.count("1")


@pytest.mark.parametrize(
    ("status", "headers", "requests"),
    [(503, {"Retry-After": "0"}, 3), (503, {}, 1), (504, {"Retry-After": "0"}, 1)],
    ids=["reloading", "down", "timeout"],
)
async def test_the_plugin_waits_for_a_server_that_reloads(recorder, status, headers, requests) -> None:
    recorder.script = [(status, headers)] * 2

    await asyncio.to_thread(plugin, [recorder.kubeconfig({})])

    assert max(recorder.asked.values()) == requests


async def test_the_doctor_reports_a_503_at_once(recorder) -> None:
    recorder.script = [(503, {"Retry-After": "0"})] * 20
    flag = recorder.kubeconfig({})

    assert await asyncio.to_thread(main, ["doctor", flag]) == 2
    assert set(recorder.asked.values()) == {1}


async def test_a_write_is_not_repeated_after_a_503(recorder) -> None:
    recorder.kubeconfig({})
    recorder.script = [(503, {"Retry-After": "0"})]
    overrides = Overrides(retries=10, waits_for_server=True)
    client = await KubeClient.connect(recorder.folder / "config", time.monotonic, overrides=overrides)

    with pytest.raises(KubeUnavailable):
        await client.request("POST", "/", {})
    await client.close()


async def test_a_pause_beyond_the_request_timeout_is_an_error(recorder) -> None:
    recorder.script = [throttled("3600")]

    assert await asyncio.to_thread(plugin, [recorder.kubeconfig({})]) == 1
    assert set(recorder.asked.values()) == {1}


async def test_a_server_or_a_meter_handles_a_429_itself(recorder) -> None:
    recorder.kubeconfig({})
    recorder.script = [throttled("0")]
    client = await KubeClient.connect(recorder.folder / "config", time.monotonic)

    with pytest.raises(TooManyRequests):
        await client.request("GET", "/")
    await client.close()
