"""One real cluster for all e2e tests. Its kube-apiserver proxies the API group to quotaapi.

KUBE_BIN must be a folder with kube-apiserver, kube-controller-manager and kube-scheduler. kubectl must be on the PATH.
"""

import os
import shutil
from collections.abc import AsyncIterator, Iterator
from contextlib import closing
from pathlib import Path
from uuid import uuid4

import pytest

from tests.helpers.clients.api import Api
from tests.helpers.etcd.inspection import running_etcd
from tests.helpers.kubernetes.cluster import RealCluster
from tests.helpers.kubernetes.environment import Environment, Served, served
from tests.helpers.kubernetes.fleet import Fleet
from tests.helpers.kubernetes.metering import Metering
from tests.helpers.objects.builders import a_binding, a_core, a_profile, a_quota

BINARIES = ("kube-apiserver", "kube-controller-manager", "kube-scheduler")


@pytest.fixture(scope="session")
def kube_bin() -> Iterator[Path]:
    folder = os.environ.get("KUBE_BIN", "")
    if not folder:
        pytest.skip(f"KUBE_BIN names no folder with {', '.join(BINARIES)}")
    for name in BINARIES:
        assert Path(folder, name).is_file(), f"KUBE_BIN has no {name}"
    assert shutil.which("kubectl"), "kubectl is not on the PATH"
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("ETCD_UNSAFE_NO_FSYNC", "true")  # The data still survives `kill -9`, and no test cuts the power.
        yield Path(folder)


@pytest.fixture(scope="session")
def environment(kube_bin: Path, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Environment]:
    directory = tmp_path_factory.mktemp("e2e")
    with (
        running_etcd(directory / "etcd") as etcd,
        RealCluster(kube_bin, directory / "cluster", etcd.endpoint) as cluster,
        served(cluster, directory, etcd.endpoint) as started,
    ):
        yield started


@pytest.fixture
def cluster(environment: Environment) -> RealCluster:
    return environment.cluster


@pytest.fixture
def server(environment: Environment) -> Served:
    return environment.server


@pytest.fixture
async def api(cluster: RealCluster) -> AsyncIterator[Api]:
    async with cluster.session() as session:
        yield Api(session)


@pytest.fixture
def metering(cluster: RealCluster, tmp_path: Path) -> Iterator[Metering]:
    with Metering(cluster, tmp_path) as started:
        yield started


@pytest.fixture
def fleet(cluster: RealCluster, kube_bin: Path, tmp_path: Path) -> Iterator[Fleet]:
    with closing(Fleet(cluster, kube_bin, tmp_path)) as started:
        yield started


@pytest.fixture
def namespace(cluster: RealCluster) -> Iterator[str]:
    """A namespace with a binding to a shared secret and a quota of 20 cpus."""
    name = f"garden-{uuid4().hex[:8]}"
    cluster.apply(
        a_core("Namespace", name),
        a_core("Secret", "account", name),
        a_profile(),
        a_quota(namespace=name),
        a_binding(namespace=name, quotas=["quota"], quota_namespace=name),
    )
    yield name
    cluster.vacate(name)
