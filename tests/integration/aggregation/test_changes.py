"""Certificates and CAs change while the server is running, without interrupting clients."""

import asyncio
import shutil
from collections.abc import Iterator
from pathlib import Path

import aiohttp
import pytest

from tests.helpers.fakes.host_cluster import Cluster
from tests.helpers.network.openssl import openssl
from tests.helpers.network.pki import Authority
from tests.helpers.server.aggregated import Authorities, BehindCluster, kubeconfig
from tests.helpers.waiting import until

pytestmark = pytest.mark.integration

PATH = "/apis/garden.sapcloud.io/v1beta1/quotas"


@pytest.fixture(scope="module")
def authorities(tmp_path_factory: pytest.TempPathFactory) -> Authorities:
    return Authorities(tmp_path_factory.mktemp("pki"))


@pytest.fixture
def cluster(authorities: Authorities) -> Iterator[Cluster]:
    with Cluster(authorities.kube) as cluster:
        cluster.set_config(**authorities.config())
        yield cluster


@pytest.fixture
def client_ca_file(tmp_path: Path, authorities: Authorities) -> Path:
    return Path(shutil.copy(authorities.strangers.path, tmp_path / "client-ca.crt"))


@pytest.fixture
def server(
    tmp_path: Path, cluster: Cluster, authorities: Authorities, etcd_url: str, client_ca_file: Path
) -> Iterator[BehindCluster]:
    with BehindCluster(
        tmp_path / "data",
        authorities=authorities,
        kubeconfig=kubeconfig(tmp_path, cluster, authorities.kube),
        etcd_servers=etcd_url,
        arguments=("--client-ca-file", str(client_ca_file)),
    ) as process:
        yield process


async def accepted(server: BehindCluster, pair, headers=()) -> bool:
    """Whether the server accepts the client certificate."""
    try:
        status, _ = await server.ask(PATH, pair=pair, headers=headers)
    except aiohttp.ClientConnectionError:  # the handshake has failed
        return False
    return status == 200


@pytest.mark.slow
async def test_a_new_serving_certificate_is_served_and_open_connections_stay(server, authorities) -> None:
    user = authorities.users.client("alice")
    connector = aiohttp.TCPConnector(ssl=server.tls(user), limit=1)
    async with aiohttp.ClientSession(server.url, connector=connector) as session:
        await session.get(PATH)
        before = len(connector._conns)
        renewed = authorities.serving.server("renewed")
        shutil.copy(renewed.key, server.pair.key)
        shutil.copy(renewed.cert, server.pair.cert)
        served = renewed.cert.read_text()
        await until(lambda: server.served_certificate() == served, in_thread=True)
        answer = await session.get(PATH)

    assert (answer.status, before) == (200, 1)
    assert server.logged("serving certificate", "reloaded")


@pytest.mark.slow
async def test_a_watch_outlives_a_new_serving_certificate(server, authorities) -> None:
    user = authorities.users.client("alice")
    connector = aiohttp.TCPConnector(ssl=server.tls(user))
    async with (
        aiohttp.ClientSession(server.url, connector=connector) as session,
        session.get(
            f"{PATH}?watch=true&allowWatchBookmarks=true&sendInitialEvents=true&resourceVersionMatch=NotOlderThan"
        ) as watch,
    ):
        await watch.content.readline()
        renewed = authorities.serving.server("renewed")
        shutil.copy(renewed.key, server.pair.key)
        shutil.copy(renewed.cert, server.pair.cert)
        served = renewed.cert.read_text()
        await until(lambda: server.served_certificate() == served, in_thread=True)

        assert not watch.content.at_eof()


@pytest.mark.slow
async def test_a_user_of_the_client_ca_file_is_known_until_the_file_changes(
    server, authorities, client_ca_file, tmp_path
) -> None:
    user = authorities.strangers.client("carol")
    first = await accepted(server, user)
    others = Authority(tmp_path, "others-ca")
    client_ca_file.write_text(others.pem)
    await until(lambda: accepted(server, others.client("dave")))

    assert (first, await accepted(server, user)) == (True, False)


@pytest.mark.slow
async def test_client_cas_change_while_the_serving_certificate_cannot_be_read(
    server, cluster, authorities, client_ca_file, tmp_path
) -> None:
    old = authorities.strangers.client("carol")
    connector = aiohttp.TCPConnector(ssl=server.tls(old), limit=1)
    async with aiohttp.ClientSession(server.url, connector=connector) as session:
        first = (await session.get(PATH)).status
        server.pair.key.unlink()
        of_file = Authority(tmp_path, "of-file")
        of_cluster = Authority(tmp_path, "of-cluster")
        client_ca_file.write_text(of_file.pem)
        cluster.set_config(requestheader_client_ca_file="no certificate")
        cluster.set_config(client_ca_file=of_cluster.pem)
        await until(lambda: accepted(server, of_file.client("dave")))
        await until(lambda: accepted(server, of_cluster.client("erin")))
        second = (await session.get(PATH)).status

    assert (first, second) == (200, 401)
    assert not await accepted(server, old)
    assert not await accepted(server, authorities.users.client("alice"))


async def test_a_new_requestheader_ca_counts_and_the_old_one_does_not(server, cluster, authorities, tmp_path) -> None:
    claim = {"X-Remote-User": "alice"}
    old = authorities.proxies.client("front-proxy-client")
    first = await accepted(server, old, claim)
    successor = Authority(tmp_path, "successor-ca")
    cluster.set_config(requestheader_client_ca_file=successor.pem)
    await until(lambda: accepted(server, successor.client("front-proxy-client"), headers=claim))

    assert (first, await accepted(server, old, claim)) == (True, False)


async def test_of_two_cas_with_the_same_name_only_the_front_proxys_works(server, cluster, tmp_path) -> None:
    users, proxies = (Authority(tmp_path / folder, "kubernetes", identifiers=False) for folder in ("users", "proxies"))
    claim = {"X-Remote-User": "alice"}

    cluster.set_config(client_ca_file=users.pem, requestheader_client_ca_file=proxies.pem)

    await until(lambda: accepted(server, proxies.client("front-proxy-client"), claim))
    assert not await accepted(server, users.client("front-proxy-client"), claim)


async def test_a_ca_may_have_the_serial_number_0(server, cluster, tmp_path) -> None:
    """cryptography warns that a later release will refuse such a certificate."""
    users, proxies = (Authority(tmp_path, name) for name in ("old-users-ca", "old-proxies-ca"))
    for authority in (users, proxies):
        authority.zero_serial_number()
        assert openssl("x509", "-in", authority.path, "-noout", "-serial") == "serial=00\n"

    cluster.set_config(client_ca_file=users.pem, requestheader_client_ca_file=proxies.pem)

    await until(lambda: accepted(server, proxies.client("front-proxy-client"), {"X-Remote-User": "alice"}))
    assert await accepted(server, users.client("bob"))


async def test_an_open_connection_loses_what_its_authority_loses(server, cluster, authorities, tmp_path) -> None:
    claim = {"X-Remote-User": "alice"}
    old = authorities.proxies.client("front-proxy-client")
    successor = Authority(tmp_path, "successor-ca")
    connector = aiohttp.TCPConnector(ssl=server.tls(old), limit=1)
    async with aiohttp.ClientSession(server.url, connector=connector) as session:
        first = (await session.get(PATH, headers=claim)).status
        cluster.set_config(requestheader_client_ca_file=successor.pem)
        await until(lambda: accepted(server, successor.client("front-proxy-client"), headers=claim))
        second = (await session.get(PATH, headers=claim)).status

    assert (first, second) == (200, 401)


async def test_a_client_that_came_before_its_authority_is_accepted_afterwards(server, cluster, tmp_path) -> None:
    claim = {"X-Remote-User": "alice"}
    successor = Authority(tmp_path, "successor-ca")
    proxy = successor.client("front-proxy-client")
    connector = aiohttp.TCPConnector(ssl=server.tls(proxy), limit=1)
    async with aiohttp.ClientSession(server.url, connector=connector) as session:
        with pytest.raises(aiohttp.ClientConnectionError):
            await session.get(PATH, headers=claim)
        cluster.set_config(requestheader_client_ca_file=successor.pem)
        await until(lambda: accepted(server, proxy, headers=claim))
        second = (await session.get(PATH, headers=claim)).status

    assert second == 200


async def test_another_allowed_name_counts_without_a_restart(server, cluster, authorities) -> None:
    proxy = authorities.proxies.client("aggregator")
    claim = {"X-Remote-User": "alice"}
    first = await accepted(server, proxy, claim)
    cluster.set_config(requestheader_allowed_names='["aggregator"]')

    await until(lambda: accepted(server, proxy, headers=claim))

    assert not first


async def test_the_front_proxy_gets_no_401_before_the_configuration_is_read(server, cluster, authorities) -> None:
    proxy = authorities.proxies.client("front-proxy-client")
    claim = {"X-Remote-User": "alice"}
    await asyncio.to_thread(server.stop)
    cluster.config.clear()
    server.launch()
    await server.wait_readiness(503)

    with pytest.raises(aiohttp.ClientConnectionError):
        await server.ask(PATH, pair=proxy, headers=claim)

    cluster.set_config(**authorities.config())
    await server.wait_readiness(200)
    assert await accepted(server, proxy, claim)


async def test_a_server_that_starts_with_a_refused_credential_says_so(server, cluster) -> None:
    await asyncio.to_thread(server.stop)
    cluster.status = 401
    server.launch()

    await until(lambda: "refuses this server's credential" in server.log())

    cluster.calm()
    await server.wait_readiness(200)


async def test_no_allowed_names_are_all_names(server, cluster, authorities) -> None:
    proxy = authorities.proxies.client("whoever")
    cluster.set_config(requestheader_allowed_names="[]")

    await until(lambda: accepted(server, proxy, headers={"X-Remote-User": "alice"}))


async def test_a_malformed_configuration_leaves_the_last_good_one(server, cluster, authorities) -> None:
    cluster.set_config(requestheader_client_ca_file="no certificate")
    await until(lambda: "is malformed" in server.log(), in_thread=True)

    proxy = authorities.proxies.client("front-proxy-client")
    assert await accepted(server, proxy, {"X-Remote-User": "alice"})
