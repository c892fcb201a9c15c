"""The client: endpoints, failures, etcd's errors, TLS."""

import asyncio
import socket
import warnings
from pathlib import Path

import pytest

from apis.meta.storage.transaction import TooLarge, Unavailable
from storage.etcd import wire
from storage.etcd.client import Client, tls_context
from storage.etcd.errors import Unanswered
from storage.interface import Expired
from tests.helpers.etcd.certificates import TlsEtcd, make_certificates
from tests.helpers.etcd.process import EtcdProcess
from tests.helpers.etcd.stacks import etcd_stack
from tests.helpers.etcd.transactions import create
from tests.helpers.network.fault_proxy import fault_proxy
from tests.helpers.network.pki import Authority
from tests.helpers.network.ports import reserved_port
from tests.helpers.objects.builders import a_profile
from tests.helpers.server.process import ServerProcess

pytestmark = pytest.mark.integration

READ = wire.encode(wire.range_request(b"x"))
RANGE = "/kv/range"


async def test_construction_sends_no_request(monkeypatch: pytest.MonkeyPatch) -> None:
    with monkeypatch.context() as patched:
        patched.setattr(socket.socket, "connect", None)
        client = Client([f"http://127.0.0.1:{reserved_port()}"])
    with pytest.raises(Unavailable):
        await client.read(RANGE, READ)
    await client.close()


async def test_a_client_created_before_etcd_works_once_etcd_is_up(etcd_process: EtcdProcess) -> None:
    async with fault_proxy(etcd_process.port) as proxy:
        await proxy.refuse()
        client = Client([proxy.endpoint])
        with pytest.raises(Unavailable):
            await client.read(RANGE, READ)
        await proxy.listen()
        assert wire.revision_of(await client.read(RANGE, READ)) > 0
        await client.close()


async def test_reads_and_writes_go_to_the_next_endpoint_when_one_refuses(
    etcd_process: EtcdProcess, prefix: str
) -> None:
    gone = f"http://127.0.0.1:{reserved_port()}"
    async with etcd_stack(gone, etcd_process.endpoint, prefix=prefix) as stack:
        committed = await stack.commits.commit(create("a"))
        assert (await stack.store.read(["a"]))[0] == committed.revision
        statistics = stack.client.statistics()
        assert (statistics.failures, statistics.endpoints_aside) == (1, 1)


async def test_a_failed_endpoint_is_used_again_after_a_while(etcd_process: EtcdProcess) -> None:
    now = [0.0]
    async with fault_proxy(etcd_process.port) as one, fault_proxy(etcd_process.port) as two:
        client = Client([one.endpoint, two.endpoint], avoid_seconds=5, monotonic=lambda: now[0])
        await one.refuse()
        await client.read(RANGE, READ)
        await one.listen()
        await client.read(RANGE, READ)
        assert one.connections == 0
        now[0] = 6.0
        await client.read(RANGE, READ)
        assert one.connections == 1
        await client.close()


async def test_if_all_endpoints_have_failed_they_are_tried_anyway(etcd_process: EtcdProcess) -> None:
    async with fault_proxy(etcd_process.port) as one, fault_proxy(etcd_process.port) as two:
        client = Client([one.endpoint, two.endpoint])
        await one.refuse()
        await two.refuse()
        with pytest.raises(Unavailable):
            await client.read(RANGE, READ)
        await two.listen()
        await client.read(RANGE, READ)
        await client.close()


async def test_an_unanswered_read_is_repeated_elsewhere_but_not_a_write(etcd_process: EtcdProcess, prefix: str) -> None:
    put = b'{"key":"%b","value":""}' % wire.b64(prefix.encode())
    async with fault_proxy(etcd_process.port) as one:
        client = Client([one.endpoint, etcd_process.endpoint])
        one.lose_answer_to(b"/kv/range")
        await client.read(RANGE, READ)
        await client.close()
        client = Client([one.endpoint, etcd_process.endpoint])
        one.lose_answer_to(b"/kv/put")
        with pytest.raises(Unanswered):
            await client.call("/kv/put", put)
        await client.close()


async def test_a_call_that_takes_too_long_is_unanswered(etcd_process: EtcdProcess) -> None:
    async with fault_proxy(etcd_process.port) as proxy:
        client = Client([proxy.endpoint])
        await client.read(RANGE, READ)
        proxy.stall()
        with pytest.raises(Unanswered):
            await client.call(RANGE, READ, timeout_seconds=0.1)
        await client.close()


async def test_etcds_errors_are_translated(etcd_process: EtcdProcess) -> None:
    client = Client([etcd_process.endpoint])
    many = [{"request_range": wire.range_request(b"%d" % n)} for n in range(129)]
    with pytest.raises(TooLarge):
        await client.call("/kv/txn", wire.encode({"success": many}))
    with pytest.raises(Unavailable, match="Not Found"):
        await client.call("/no/such/method", b"{}")
    revision = wire.revision_of(await client.read(RANGE, READ))
    put = wire.encode({"key": wire.b64(b"x").decode()})
    await client.call("/kv/put", put)
    compaction = wire.encode({"revision": str(revision + 1)})
    await client.call("/kv/compaction", compaction)
    with pytest.raises(Expired):
        await client.call("/kv/compaction", compaction)
    await client.close()


async def test_a_server_that_is_not_etcd_is_unavailable_and_the_error_says_so() -> None:
    async def answer(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        await reader.readuntil(b"\r\n\r\n")
        writer.write(b"HTTP/1.1 503 Nope\r\nContent-Length: 5\r\nConnection: close\r\n\r\nsorry")
        await writer.drain()
        writer.close()

    server = await asyncio.start_server(answer, "127.0.0.1", 0)
    client = Client([f"http://127.0.0.1:{server.sockets[0].getsockname()[1]}"])
    with pytest.raises(Unavailable, match="503: sorry"):
        await client.read(RANGE, READ)
    await client.close()
    server.close()


async def test_concurrent_reads_of_the_revision_share_requests(etcd_process: EtcdProcess, prefix: str) -> None:
    async with etcd_stack(etcd_process.endpoint, prefix=prefix) as stack:
        before = stack.client.statistics().calls
        revisions = await asyncio.gather(*[stack.store.current_revision() for _ in range(100)])
        assert stack.client.statistics().calls - before == 2
        assert min(revisions) > 0


async def first_response(client: Client) -> object:
    """Waits for an etcd that is starting."""
    async with asyncio.timeout(20):
        while True:
            try:
                return await client.read(RANGE, READ)
            except Unavailable:
                await asyncio.sleep(0.05)


async def test_an_intermediate_ca_is_trusted_without_its_issuer(tmp_path: Path) -> None:
    intermediate = Authority(tmp_path, "intermediate", parent=Authority(tmp_path, "root"))
    intermediate.server("server")
    etcd = TlsEtcd(tmp_path / "etcd", tmp_path, ask_clients=False)
    client = Client([etcd.url], tls=tls_context(ca_file=str(intermediate.path)))
    try:
        await asyncio.to_thread(etcd.launch)

        assert await first_response(client)
    finally:
        await client.close()
        etcd.stop()


@pytest.mark.parametrize("with_client_certificate", [False, True])
async def test_tls_by_ca_alone_and_with_a_client_certificate(tmp_path: Path, with_client_certificate: bool) -> None:
    certificates = tmp_path / "certificates"
    make_certificates(certificates)
    etcd = TlsEtcd(tmp_path / "etcd", certificates, with_client_certificate)
    ca = str(certificates / "ca.crt")
    pair = {"cert_file": str(certificates / "client.crt"), "key_file": str(certificates / "client.key")}
    with warnings.catch_warnings():
        warnings.simplefilter("error")
        tls = tls_context(ca_file=ca, **(pair if with_client_certificate else {}))
    client = Client([etcd.url], tls=tls)
    without_ca = Client([etcd.url])
    try:
        await asyncio.to_thread(etcd.launch)
        await first_response(client)
        with pytest.raises(Unavailable, match="certificate verify failed"):
            await without_ca.read(RANGE, READ)
    finally:
        await client.close()
        await without_ca.close()
        etcd.stop()


def test_a_server_verifies_etcd_by_the_systems_cas(tmp_path: Path) -> None:
    certificates = tmp_path / "certificates"
    make_certificates(certificates)
    etcd = TlsEtcd(tmp_path / "etcd", certificates, ask_clients=False)
    system = {"SSL_CERT_FILE": str(certificates / "ca.crt")}
    try:
        etcd.launch()
        with ServerProcess(tmp_path / "data", etcd_servers=etcd.url, environment=system) as server:
            assert server.request("POST", "cloudprofiles", a_profile()).status_code == 201
            # The list waits for the watch of etcd, which has its own connection.
            assert len(server.request("GET", "cloudprofiles").json()["items"]) == 1
    finally:
        etcd.stop()
