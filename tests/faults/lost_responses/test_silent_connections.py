"""Clients and the server behind a proxy that keeps old connections open but silent, while new ones work."""

import asyncio
import time
from collections.abc import AsyncIterator
from contextlib import aclosing, nullcontext
from unittest.mock import Mock

import pytest

from apis.meta import connections
from apis.meta.storage.transaction import Unavailable
from quotaapi.kube import api_client, informer
from quotaapi.kube.api_client import KubeClient
from quotaapi.kube.errors import KubeUnavailable
from quotaapi.kube.informer import RestoreSafeInformer
from storage.etcd import snapshot, wire
from storage.etcd.client import Client
from storage.versioner import revision_of
from tests.helpers.background import run_during_test
from tests.helpers.clients.api import Api
from tests.helpers.clients.cleanup import empty
from tests.helpers.etcd.inspection import current_revision
from tests.helpers.network.fault_proxy import FaultProxy, fault_proxy
from tests.helpers.network.silence import proxied
from tests.helpers.objects.builders import a_profile
from tests.helpers.server.process import GROUP_PATH, ServerProcess
from tests.helpers.waiting import until

pytestmark = pytest.mark.integration

PROFILES = f"{GROUP_PATH}/cloudprofiles"
IDLE = 5


@pytest.fixture
async def api(api: Api) -> Api:
    await empty(api)
    return api


@pytest.fixture
async def link(server: ServerProcess) -> AsyncIterator[tuple[FaultProxy, KubeClient]]:
    """A proxy, and a client that has several idle connections through it."""
    async with proxied(server.data_dir / "admin.kubeconfig") as (proxy, config):
        client = await KubeClient.connect(config, time.monotonic)
        await asyncio.gather(*(client.request("GET", PROFILES) for _ in range(IDLE)))
        assert proxy.connections == IDLE
        yield proxy, client
        await client.close()


async def test_only_the_first_request_times_out(link) -> None:
    proxy, client = link
    proxy.silence()

    with pytest.raises(KubeUnavailable):
        await client.request("GET", PROFILES, timeout_seconds=0.1)

    assert (await client.request("GET", PROFILES)).status == 200


async def test_the_deadline_of_a_caller_counts_as_a_timeout(link) -> None:
    proxy, client = link
    proxy.silence()

    with pytest.raises(TimeoutError):
        await asyncio.wait_for(client.request("GET", PROFILES), 2 * connections.GIVEN_UP_SECONDS)

    assert (await client.request("GET", PROFILES)).status == 200


async def test_a_watch_that_does_not_start_is_abandoned_long_before_its_end(link, monkeypatch) -> None:
    monkeypatch.setattr(api_client, "WATCH_GRACE_SECONDS", 0.1)
    proxy, client = link
    proxy.silence()

    with pytest.raises(KubeUnavailable):
        await anext(client.watch(PROFILES, query={}, seconds=3600))

    assert (await client.request("GET", PROFILES)).status == 200


async def test_a_timeout_does_not_end_a_watch(link, api: Api) -> None:
    proxy, client = link
    await api.have(a_profile(name="first"))
    async with aclosing(client.watch(PROFILES, query={}, seconds=60)) as events:
        await anext(events)
        proxy.stall()
        with pytest.raises(KubeUnavailable):
            await client.request("GET", PROFILES, timeout_seconds=0.1)
        proxy.flow()

        await api.have(a_profile(name="second"))

        assert (await anext(events))["object"]["metadata"]["name"] == "second"


@pytest.mark.slow
async def test_a_quiet_watch_does_not_list_again_after_a_compaction(link, api: Api, etcd_url, monkeypatch) -> None:
    monkeypatch.setattr(informer, "WATCH_SECONDS", 2)
    spy = Mock(wraps=link[1])
    listed = Mock()
    quiet = RestoreSafeInformer(spy, PROFILES, bool, listed=listed, selector="metadata.name=awaited")
    run_during_test(quiet.run())
    await quiet.synced.wait()

    await api.have(a_profile(name="first"), a_profile(name="second"))
    compacted = current_revision(etcd_url)
    etcd = Client([etcd_url])
    await etcd.call("/kv/compaction", wire.encode({"revision": str(compacted)}))
    await etcd.close()
    watches = spy.watch.call_count
    await until(lambda: spy.watch.call_count >= watches + 2)

    # Thanks to bookmarks, it could also resume on a replica that has only just started.
    assert revision_of(int(spy.watch.call_args.kwargs["query"]["resourceVersion"])) >= compacted
    await api.have(a_profile(name="awaited"))
    await until(lambda: quiet.values)
    assert listed.call_count == 1


async def test_only_the_first_request_to_etcd_times_out(module_etcd) -> None:
    async with fault_proxy(module_etcd.port) as proxy:
        client = Client([proxy.endpoint])
        try:
            await asyncio.gather(*(client.read("/maintenance/status", b"{}") for _ in range(IDLE)))
            proxy.silence()

            with pytest.raises(Unavailable):
                await client.read("/maintenance/status", b"{}", timeout_seconds=0.1)

            assert await client.read("/maintenance/status", b"{}")
        finally:
            await client.close()


async def test_a_backup_gives_up_on_a_silent_stream(tmp_path, monkeypatch) -> None:
    monkeypatch.setattr(snapshot, "SILENCE_SECONDS", 0.1)
    silent = Mock(next=asyncio.Event().wait)

    with pytest.raises(snapshot.SnapshotError):
        await snapshot.save(Mock(stream=lambda *_: nullcontext(silent)), tmp_path / "backup.db")

    assert not list(tmp_path.iterdir())


@pytest.mark.slow
async def test_a_server_follows_etcd_again(module_etcd, api: Api, tmp_path) -> None:
    async with fault_proxy(module_etcd.port) as proxy:
        replica = ServerProcess(tmp_path / "data", etcd_servers=proxy.endpoint)
        await asyncio.to_thread(replica.start)
        try:
            async with replica.client() as session:

                async def is_cached() -> bool:
                    answer = await Api(session).request("GET", "cloudprofiles?resourceVersion=0")
                    return bool(answer.body.get("items"))

                proxy.silence()
                await api.have(a_profile(name="first"))

                await until(is_cached)
                assert (await Api(session).create(a_profile(name="second"))).status == 201
        finally:
            await asyncio.to_thread(replica.stop)
