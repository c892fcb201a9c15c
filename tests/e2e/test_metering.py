"""The everyday tests of the meter, against the real kube-apiserver. They keep their fake one honest."""

from collections.abc import AsyncIterator
from pathlib import Path

import pytest

from tests.e2e.cluster import RealCluster
from tests.harness.api import Api
from tests.harness.metered_cluster import MeteredCluster
from tests.integration.meter.test_billing import TestBilling
from tests.integration.meter.test_metering import TestMetering

__all__ = ["TestBilling", "TestMetering"]

pytestmark = pytest.mark.e2e


@pytest.fixture
async def metered(cluster: RealCluster, api: Api, tmp_path: Path) -> AsyncIterator[MeteredCluster]:
    async with MeteredCluster(api, api, tmp_path, f"--kubeconfig={cluster.admin}") as started:
        yield started
