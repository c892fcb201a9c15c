"""Watches over a WebSocket on a stand-alone server, whose event loop and TLS differ from those of the tests."""

import asyncio
from contextlib import AsyncExitStack

import pytest
from aiohttp import WSMsgType

from apis.garden.v1beta1.register import API_GROUP
from tests.helpers.clients.websocket import closing, endless_message, frame, raw_websocket
from tests.helpers.objects.builders import a_profile
from tests.helpers.server.process import GROUP_PATH, ServerProcess
from tests.helpers.waiting import until

pytestmark = pytest.mark.integration

PROFILES = f"{GROUP_PATH}/cloudprofiles?watch=1"


async def test_every_kind_can_be_watched(api) -> None:
    query = "watch=1&sendInitialEvents=true&resourceVersionMatch=NotOlderThan&allowWatchBookmarks=true"
    for resource in API_GROUP.resources:
        if "watch" in resource.verbs:
            async with api.session.ws_connect(f"{GROUP_PATH}/{resource.plural}?{query}") as client:
                assert (await client.receive_json(timeout=60))["object"]["kind"] == resource.kind


def open_watches(server: ServerProcess) -> float:
    lines = server.request("GET", "/metrics").text.splitlines()
    return sum(float(line.split()[-1]) for line in lines if line.startswith("apiserver_longrunning_requests{"))


async def test_hostile_clients_lose_their_watches_and_do_not_delay_the_shutdown(tmp_path, own_etcd_url) -> None:
    hostile = [frame(*closing()), frame(WSMsgType.PING) * 1001, b"not a frame", endless_message()]
    with ServerProcess(tmp_path / "data", etcd_servers=own_etcd_url, arguments=["--shutdown-grace=1h"]) as server:
        for number in range(12):  # Together, they are more than the kernel buffers for a client.
            profile = a_profile(name=f"large-{number}")
            profile["spec"]["caBundle"] = "x" * 500_000
            server.request("POST", "cloudprofiles", profile).raise_for_status()
        async with AsyncExitStack() as stack:
            ordinary = await stack.enter_async_context(raw_websocket(server))
            for sent in [b"", *hostile]:
                unread = await stack.enter_async_context(raw_websocket(server, PROFILES))
                unread.writer.write(sent)
            await until(lambda: open_watches(server) == 2, seconds=30, in_thread=True)

            assert await asyncio.to_thread(server.stop) == 0
            assert await ordinary.receive() == closing()

    assert "Traceback" not in server.log()
