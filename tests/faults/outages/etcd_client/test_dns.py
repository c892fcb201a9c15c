"""The client while DNS fails, is silent, or changes its answer. Only the system's lookup is replaced."""

import socket
import threading
from collections.abc import AsyncIterator, Iterator
from functools import partialmethod

import aiohttp
import pytest

from apis.meta.connections import ConnectionPool
from apis.meta.resolver import LastKnownResolver
from apis.meta.storage.transaction import Unavailable
from storage.etcd import wire
from storage.etcd.client import Client
from tests.helpers.etcd.process import EtcdProcess
from tests.helpers.waiting import until

pytestmark = pytest.mark.integration

NAME = "etcd.invalid"
READ = wire.encode(wire.range_request(b"x"))


class Dns:
    """Gives `answer`, an address or an error number, as soon as `responds` is set."""

    def __init__(self) -> None:
        self.answer: str | int = "127.0.0.1"
        self.lookups = 0
        self.responds = threading.Event()
        self.responds.set()

    def getaddrinfo(self, host: str, port: int, *_options: object) -> list[object]:
        if host != NAME:
            return [(socket.AF_INET, socket.SOCK_STREAM, 0, "", (host, port))]
        self.lookups += 1
        self.responds.wait()
        if isinstance(self.answer, int):
            raise socket.gaierror(self.answer, "no address")
        return [(socket.AF_INET, socket.SOCK_STREAM, 0, "", (self.answer, port))]


@pytest.fixture
def dns(monkeypatch: pytest.MonkeyPatch) -> Iterator[Dns]:
    dns = Dns()
    monkeypatch.setattr(socket, "getaddrinfo", dns.getaddrinfo)
    yield dns
    dns.responds.set()


@pytest.fixture
async def client(etcd_process: EtcdProcess, monkeypatch: pytest.MonkeyPatch) -> AsyncIterator[Client]:
    """Resolves the name for every request, which otherwise takes an idle time of 15 seconds."""
    forgetful = partialmethod(aiohttp.TCPConnector.__init__, force_close=True, use_dns_cache=False)
    monkeypatch.setattr(aiohttp.TCPConnector, "__init__", forgetful)
    client = Client([f"{NAME}:{etcd_process.port}"], connect_seconds=60, timeout_seconds=60)
    yield client
    await client.close()


async def test_requests_are_answered_while_dns_fails_or_is_silent(dns: Dns, client: Client) -> None:
    await client.call("/kv/range", READ)

    dns.answer = socket.EAI_AGAIN
    await client.call("/kv/range", READ)
    dns.responds.clear()
    await client.call("/kv/range", READ)
    await client.call("/kv/range", READ)

    assert dns.lookups == 3, "a lookup that hangs is not started again"


async def test_a_name_that_no_longer_exists_is_forgotten(dns: Dns, client: Client) -> None:
    await client.call("/kv/range", READ)

    for dns.answer in (socket.EAI_NONAME, socket.EAI_AGAIN):
        with pytest.raises(Unavailable, match="no address"):
            await client.call("/kv/range", READ)


async def test_a_dns_that_is_always_slow_still_updates_the_address(dns: Dns) -> None:
    resolver = LastKnownResolver()

    async def address() -> str:
        return (await resolver.resolve(NAME))[0]["host"]

    await address()
    dns.answer = "127.0.0.2"
    dns.responds.clear()
    assert await address() == "127.0.0.1"
    await until(lambda: dns.lookups == 2)
    dns.responds.set()
    dns.responds.clear()

    assert await address() == "127.0.0.2"
    await resolver.close()


async def test_a_spare_member_is_resolved_even_if_its_first_lookup_fails(dns, etcd_process, monkeypatch) -> None:
    monkeypatch.setattr("apis.meta.resolver.REFRESH_SECONDS", 0.01)
    dns.answer = socket.EAI_AGAIN
    spare = f"http://{NAME}:{etcd_process.port}"
    client = Client([etcd_process.endpoint, spare], connect_seconds=20, timeout_seconds=20)
    await until(lambda: dns.lookups > 1)
    dns.answer = "127.0.0.1"
    failed = dns.lookups
    await until(lambda: dns.lookups > failed + 1)

    dns.responds.clear()

    assert "version" in await client.call_member(spare, "/maintenance/status")
    await client.close()


async def test_the_pool_for_the_hub_and_for_webhooks_connects_while_dns_is_silent(dns, etcd_process) -> None:
    pool = ConnectionPool(force_close=True, use_dns_cache=False)
    async with aiohttp.ClientSession(connector=pool, timeout=aiohttp.ClientTimeout(20)) as session:
        for _ in range(2):
            async with session.get(f"http://{NAME}:{etcd_process.port}/version") as response:
                assert response.status == 200
            dns.responds.clear()


async def test_a_malformed_name_is_an_ordinary_error() -> None:
    with pytest.raises(socket.gaierror):
        await LastKnownResolver().resolve("a..b")
