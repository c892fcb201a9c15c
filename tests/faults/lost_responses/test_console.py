"""What the plugin and the web UI say about an API request whose response was lost."""

import asyncio
import time
from collections.abc import AsyncIterator

import pytest
from aiohttp import test_utils, web

from apis.meta.encoding import codec
from quotaapi.cli.kubectl_quota import main
from quotaapi.console.client.calls import WriteUnconfirmed, call, path_of
from quotaapi.console.web.rendering import render
from quotaapi.console.web.visit import Screen, Visit
from quotaapi.console.web.visitors import Visitor
from quotaapi.kube.api_client import KubeClient
from quotaapi.kube.errors import KubeError
from tests.helpers.fakes.clock import time_out

PATH = path_of("quotarequests", "dev", "more")
CHECK = "kubectl get quotarequests.garden.sapcloud.io more -n dev"


class ScriptedApi:
    """`script`: for each request "hang", "close", or a status code and a message."""

    def __init__(self) -> None:
        self.script: list[str] = []
        self.server = test_utils.RawTestServer(self._handle)

    async def _handle(self, request: web.BaseRequest) -> web.Response:
        await request.read()
        if request.method == "GET" and request.path.endswith(("/cloudprofiles", "quotas")):
            return web.json_response({"metadata": {"resourceVersion": "1"}, "items": []})
        if request.path.endswith("/usagereports"):
            return web.json_response({}, status=403)
        is_preliminary = "selfsubject" in request.path or request.path.endswith("/v1beta1")
        step = "200" if is_preliminary else self.script.pop(0)
        if step == "close" and request.transport:
            request.transport.close()
        if step in ("hang", "close"):
            await asyncio.Event().wait()
        return web.json_response({"message": step[4:]}, status=int(step[:3]))


@pytest.fixture
async def api(tmp_path) -> AsyncIterator[ScriptedApi]:
    api = ScriptedApi()
    async with api.server as server:
        config = {
            "current-context": "a",
            "contexts": [{"name": "a", "context": {"cluster": "a"}}],
            "clusters": [{"name": "a", "cluster": {"server": f"http://127.0.0.1:{server.port}"}}],
        }
        (tmp_path / "config").write_bytes(codec.encode(config))
        yield api


@pytest.fixture
async def client(api, tmp_path) -> AsyncIterator[KubeClient]:
    client = await KubeClient.connect(tmp_path / "config", time.monotonic)
    api.script = ["200"]
    await client.request("GET", PATH)  # aiohttp may repeat requests on a used connection
    yield client
    await client.close()


async def may_be_stored(client, method, path=PATH, **options) -> bool:
    """Makes a call that must fail, and returns whether its outcome is unknown."""
    with pytest.raises(KubeError) as raised:
        await call(client, method, path, **options)
    return isinstance(raised.value, WriteUnconfirmed)


@pytest.mark.parametrize(
    ("method", "script"),
    [
        ("POST", "504"),
        ("PUT", "502"),
        ("PATCH", "503 error trying to reach service: EOF"),
        ("DELETE", "close,close"),
        ("POST", "close,409"),
        ("PUT", "close,409"),
        ("PATCH", "close,429"),
        ("DELETE", "close,429"),
    ],
)
async def test_a_write_without_its_response_may_be_stored(api, client, method, script) -> None:
    api.script = script.split(",")
    assert await may_be_stored(client, method)


async def test_a_write_that_times_out_may_be_stored(api, client) -> None:
    api.script = ["hang"]
    assert await time_out(may_be_stored(client, "PUT", timeout_seconds=600), 601, once=lambda: not api.script)


async def test_a_second_attempt_may_succeed(api, client) -> None:
    api.script = ["close", "200"]
    assert (await call(client, "PUT", PATH)).status == 200


@pytest.mark.parametrize("status", ["409", "429", "503", "507"])
async def test_a_refused_write_is_not_stored(api, client, status) -> None:
    api.script = [status]
    assert not await may_be_stored(client, "PUT")


async def test_a_write_without_a_connection_is_not_stored(api, tmp_path) -> None:
    await api.server.close()
    client = await KubeClient.connect(tmp_path / "config", time.monotonic)
    assert not await may_be_stored(client, "PUT")
    await client.close()


async def test_reads_reviews_and_dry_runs_store_nothing(api, client) -> None:
    api.script = ["504"] * 3
    assert not await may_be_stored(client, "GET")
    assert not await may_be_stored(client, "POST", path_of("quotareviews", "dev"))
    assert not await may_be_stored(client, "PATCH", query={"dryRun": "All"})


async def test_the_plugin_says_how_to_check(api, tmp_path, capsys) -> None:
    api.script = ["200", "504"]  # The plugin reads the request before it denies it.
    arguments = ["deny", "more", "-n", "dev", f"--kubeconfig={tmp_path}/config"]
    assert await asyncio.to_thread(main, arguments) == 1
    assert CHECK in capsys.readouterr().err


async def test_the_web_ui_says_so_even_if_the_next_read_fails(api, client) -> None:
    async def view(visit: Visit) -> Screen:
        with visit.attempt():
            await visit.call("PUT", PATH)
        return Screen("request", request=await visit.call("GET", PATH))

    api.script = ["504", "503"]
    visit = Visit(test_utils.make_mocked_request("POST", "/"), Visitor(client))
    page = await render(view, visit, live=False)
    assert visit.status == 504
    assert CHECK in page
