"""The everyday tests of the meter, against the real kube-apiserver. They keep their fake one honest."""

from collections.abc import AsyncIterator
from pathlib import Path

import pytest

from tests.helpers.clients.api import Api
from tests.helpers.kubernetes.cluster import RealCluster
from tests.helpers.meter.billing_suite import TestBilling
from tests.helpers.meter.metered_cluster import MeteredCluster
from tests.helpers.meter.metering_suite import TestMetering

__all__ = ["TestBilling", "TestMetering"]

pytestmark = pytest.mark.e2e


@pytest.fixture
async def metered(cluster: RealCluster, api: Api, tmp_path: Path) -> AsyncIterator[MeteredCluster]:
    async with MeteredCluster(api, api, tmp_path, f"--kubeconfig={cluster.admin}") as started:
        yield started
