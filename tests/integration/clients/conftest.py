"""One server per pytest worker. Each test uses its own namespace."""

import itertools
import shutil
from collections.abc import AsyncIterator, Iterator
from pathlib import Path

import pytest

from apis.meta.values import Object
from tests.helpers.clients.kubectl import Kubectl, minor_version
from tests.helpers.etcd.inspection import running_etcd
from tests.helpers.fakes.recorder import Recorder, recording
from tests.helpers.objects.builders import a_quota
from tests.helpers.server.process import ServerProcess

_numbers = itertools.count(1)


@pytest.fixture(scope="session")
def etcd_url(tmp_path_factory: pytest.TempPathFactory) -> Iterator[str]:
    with running_etcd(tmp_path_factory.mktemp("etcd")) as etcd:
        yield etcd.endpoint


@pytest.fixture(scope="session")
def server(etcd_url: str, tmp_path_factory: pytest.TempPathFactory) -> Iterator[ServerProcess]:
    directory = tmp_path_factory.mktemp("server") / "data"
    with ServerProcess(directory, etcd_servers=etcd_url) as process:
        yield process


@pytest.fixture
def namespace() -> str:
    return f"space-{next(_numbers)}"


@pytest.fixture(scope="session")
def kubectl_home(tmp_path_factory: pytest.TempPathFactory) -> Path:
    return tmp_path_factory.mktemp("kubectl")


@pytest.fixture(scope="session")
def kubectl_minor() -> int:
    if shutil.which("kubectl") is None:
        pytest.skip("there is no kubectl")
    return minor_version()


@pytest.fixture
def kubectl(server: ServerProcess, kubectl_home: Path, kubectl_minor: int, namespace: str) -> Kubectl:
    return Kubectl(server, kubectl_home, namespace, kubectl_minor)


@pytest.fixture
def team(namespace: str) -> Object:
    """The manifest of a quota that is not stored yet."""
    return a_quota(name="team", namespace=namespace, metrics={"cpu": "4", "memory": "8Gi"})


@pytest.fixture
async def recorder(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> AsyncIterator[Recorder]:
    for name in ("HTTPS_PROXY", "https_proxy", "NO_PROXY", "no_proxy"):
        monkeypatch.delenv(name, raising=False)
    async with recording(tmp_path) as running:
        yield running
