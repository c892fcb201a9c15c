"""An etcd, CAs, a fake cluster and a server per module, and a namespace per test.

The server caches authorization decisions for minutes. With its own namespace, no test gets a cached decision of
another.
"""

from collections.abc import AsyncIterator, Callable, Iterator
from contextlib import AsyncExitStack
from pathlib import Path
from typing import Any
from uuid import uuid4

import aiohttp
import pytest

from tests.helpers.etcd.inspection import running_etcd
from tests.helpers.fakes.host_cluster import Cluster
from tests.helpers.server.aggregated import EXEMPT, Authorities, BehindCluster, kubeconfig


@pytest.fixture(scope="module")
def authorities(tmp_path_factory: pytest.TempPathFactory) -> Authorities:
    return Authorities(tmp_path_factory.mktemp("pki"))


@pytest.fixture(scope="module")
def etcd_url(tmp_path_factory: pytest.TempPathFactory) -> Iterator[str]:
    with running_etcd(tmp_path_factory.mktemp("etcd")) as etcd:
        yield etcd.endpoint


@pytest.fixture(scope="module")
def the_cluster(authorities: Authorities) -> Iterator[Cluster]:
    with Cluster(authorities.kube) as cluster:
        cluster.set_config(**authorities.config())
        cluster.add_namespace("garden")
        yield cluster


@pytest.fixture(scope="module")
def cluster_kubeconfig(
    tmp_path_factory: pytest.TempPathFactory, the_cluster: Cluster, authorities: Authorities
) -> Path:
    return kubeconfig(tmp_path_factory.mktemp("kubeconfig"), the_cluster, authorities.kube)


@pytest.fixture(scope="module")
def server_options() -> dict[str, object]:
    """Further arguments for `BehindCluster`. A module overrides this fixture to change its server."""
    return {}


@pytest.fixture(scope="module")
def server(
    server_options: dict[str, Any],
    tmp_path_factory: pytest.TempPathFactory,
    authorities: Authorities,
    cluster_kubeconfig: Path,
    etcd_url: str,
) -> Iterator[BehindCluster]:
    with BehindCluster(
        tmp_path_factory.mktemp("server") / "data",
        authorities=authorities,
        kubeconfig=cluster_kubeconfig,
        etcd_servers=etcd_url,
        **server_options,
    ) as process:
        yield process


@pytest.fixture
def cluster(the_cluster: Cluster, server: BehindCluster) -> Iterator[Cluster]:
    the_cluster.calm()
    yield the_cluster
    the_cluster.calm()


@pytest.fixture
def namespace(cluster: Cluster) -> str:
    name = f"ns-{uuid4().hex[:12]}"
    cluster.add_namespace(name)
    return name


@pytest.fixture
def quotas(namespace: str) -> str:
    return f"namespaces/{namespace}/quotas"


@pytest.fixture
async def connect(server, cluster) -> AsyncIterator[Callable[[str], aiohttp.ClientSession]]:
    """Opens a session for a user. Tests name their tenant after their namespace, so that it has a full burst."""
    cluster.exempt = {EXEMPT}
    async with AsyncExitStack() as sessions:

        async def closed_afterwards(
            request: aiohttp.ClientRequest, send: aiohttp.ClientHandlerType
        ) -> aiohttp.ClientResponse:
            return await sessions.enter_async_context(await send(request))

        def connect(user: str) -> aiohttp.ClientSession:
            cluster.tokens[user] = {"username": user}
            connector = aiohttp.TCPConnector(ssl=server.tls(), limit=0)
            session = aiohttp.ClientSession(
                server.url,
                connector=connector,
                headers={"Authorization": f"Bearer {user}"},
                middlewares=[closed_afterwards],
            )
            sessions.push_async_callback(session.close)
            return session

        yield connect
