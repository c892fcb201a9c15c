"""One etcd and one server per module, for tests that do not stop or restart them."""

from collections.abc import AsyncIterator, Iterator

import pytest
import pytest_asyncio

from tests.helpers.clients.api import Api
from tests.helpers.etcd.default_fixtures import module_etcd, own_etcd, own_etcd_url  # noqa: F401
from tests.helpers.etcd.inspection import assert_exact
from tests.helpers.etcd.process import EtcdProcess
from tests.helpers.objects.builders import a_profile
from tests.helpers.server.process import ServerProcess


@pytest.fixture(scope="module")
def etcd_url(module_etcd: EtcdProcess) -> str:  # noqa: F811
    return module_etcd.endpoint


@pytest.fixture(scope="module")
def server(etcd_url: str, tmp_path_factory: pytest.TempPathFactory) -> Iterator[ServerProcess]:
    """Every revision that its tests made is verified at the end."""
    directory = tmp_path_factory.mktemp("server") / "data"
    with ServerProcess(directory, etcd_servers=etcd_url) as process:
        assert process.request("POST", "cloudprofiles", a_profile()).status_code == 201
        yield process
        assert "Traceback" not in process.log(), process.log()[-5000:]
    assert_exact(etcd_url)


@pytest_asyncio.fixture
async def api(server: ServerProcess) -> AsyncIterator[Api]:
    async with server.client() as session:
        yield Api(session)
