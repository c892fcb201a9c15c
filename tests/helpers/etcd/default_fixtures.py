"""Fixtures that run the default etcd binary. To repeat a test with every installed binary, see `fixtures`."""

from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.helpers.etcd.inspection import running_etcd
from tests.helpers.etcd.process import EtcdProcess


@pytest.fixture(scope="module")
def module_etcd(tmp_path_factory: pytest.TempPathFactory) -> Iterator[EtcdProcess]:
    with running_etcd(tmp_path_factory.mktemp("etcd")) as etcd:
        yield etcd


@pytest.fixture(scope="module")
def module_etcd_url(module_etcd: EtcdProcess) -> str:
    return module_etcd.endpoint


@pytest.fixture
def own_etcd(tmp_path: Path) -> Iterator[EtcdProcess]:
    """An etcd that the test may kill and start again."""
    with running_etcd(tmp_path / "etcd") as etcd:
        yield etcd


@pytest.fixture
def own_etcd_url(own_etcd: EtcdProcess) -> str:
    return own_etcd.endpoint
