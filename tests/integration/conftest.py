"""One etcd and one server for each pytest worker. Objects are deleted after each test that uses `api`.

etcd's history, the server's metrics and its log outlast a test. A module that minds this, or needs other flags,
overrides `server`. A test that stops a server, or damages or compacts the store, must not use the shared one.
"""

from collections.abc import AsyncIterator, Iterator
from pathlib import Path

import pytest
import pytest_asyncio

from tests.helpers.clients.api import Api
from tests.helpers.clients.cleanup import empty
from tests.helpers.etcd.default_fixtures import module_etcd, module_etcd_url, own_etcd, own_etcd_url  # noqa: F401
from tests.helpers.etcd.inspection import assert_exact, current_revision, running_etcd
from tests.helpers.etcd.process import EtcdProcess
from tests.helpers.server.process import ServerProcess


def _server(etcd: EtcdProcess, directory: Path) -> ServerProcess:
    # A compaction writes a key, and tests check that etcd's revision has not changed.
    arguments = ("--etcd-compaction-interval", "24h")
    return ServerProcess(directory / "data", etcd_servers=etcd.endpoint, arguments=arguments)


@pytest.fixture(scope="session")
def server(tmp_path_factory: pytest.TempPathFactory) -> Iterator[ServerProcess]:
    directory = tmp_path_factory.mktemp("server")
    with running_etcd(directory / "etcd") as etcd, _server(etcd, directory) as process:
        yield process


@pytest.fixture
def etcd_url(server: ServerProcess) -> str:
    """The etcd of `server`."""
    return server.etcd_servers


@pytest.fixture
def verified(etcd_url: str) -> Iterator[None]:
    """Fails a test unless the balances of `server` are exact at every revision that the test has caused."""
    first = current_revision(etcd_url)
    yield
    assert_exact(etcd_url, "--from-revision", str(first))


@pytest.fixture(scope="module")
def module_server(
    module_etcd: EtcdProcess,  # noqa: F811
    tmp_path_factory: pytest.TempPathFactory,
) -> Iterator[ServerProcess]:
    """A server that no other module uses. Return it from a fixture `server`."""
    with _server(module_etcd, tmp_path_factory.mktemp("server")) as process:
        yield process


@pytest_asyncio.fixture
async def api(server: ServerProcess) -> AsyncIterator[Api]:
    """The admin's client of `server`."""
    async with server.client() as session:
        client = Api(session)
        yield client
        await empty(client)
