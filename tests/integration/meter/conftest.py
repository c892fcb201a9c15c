"""The fixture `metered`: a fake cluster whose meters use `server`."""

from collections.abc import AsyncIterator
from pathlib import Path

import pytest

from tests.helpers.clients.api import Api
from tests.helpers.fakes.kube_apiserver import FakeKubeApiserver
from tests.helpers.meter.metered_cluster import MeteredCluster
from tests.helpers.server.process import ServerProcess


@pytest.fixture
def fake(tmp_path: Path) -> FakeKubeApiserver:
    return FakeKubeApiserver(tmp_path)


@pytest.fixture
async def metered(
    fake: FakeKubeApiserver, api: Api, server: ServerProcess, tmp_path: Path
) -> AsyncIterator[MeteredCluster]:
    arguments = (f"--kubeconfig={fake.kubeconfig}", f"--quota-kubeconfig={server.data_dir / 'admin.kubeconfig'}")
    async with fake.serving() as session, MeteredCluster(Api(session), api, tmp_path, *arguments) as cluster:
        yield cluster
