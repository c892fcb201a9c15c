"""The fixture `metered`: a fake cluster whose meters use the shared server."""

from collections.abc import AsyncIterator
from pathlib import Path

import pytest

from tests.fakes.kube_apiserver import FakeKubeApiserver
from tests.harness.api import Api
from tests.harness.metered_cluster import MeteredCluster
from tests.harness.server import ServerProcess


@pytest.fixture
async def metered(api: Api, server: ServerProcess, tmp_path: Path) -> AsyncIterator[MeteredCluster]:
    fake = FakeKubeApiserver(tmp_path)
    arguments = (
        f"--kubeconfig={fake.kubeconfig}",
        f"--quota-kubeconfig={server.data_dir / 'admin.kubeconfig'}",
    )
    async with (
        fake.serving() as session,
        MeteredCluster(Api(session), api, tmp_path, *arguments) as cluster,
    ):
        yield cluster
