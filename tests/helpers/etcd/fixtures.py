"""Fixtures that provide a real etcd. Tests share one process per etcd binary, and each test gets its own key prefix."""

import itertools
from collections.abc import Iterator

import pytest

from tests.helpers.etcd.process import BINARIES, DURABLE, EtcdProcess

EACH_BINARY = [
    pytest.param(name, id=name, marks=[pytest.mark.slow] if number else []) for number, name in enumerate(BINARIES)
]
"""One pytest parameter for each installed etcd binary. All but the first are marked as slow.

If no etcd is installed, the list is empty and pytest skips the tests that use it.
"""

on_durable_etcds = pytest.mark.parametrize("own_etcd", DURABLE, indirect=True)
"""Runs a test only on the etcd releases that keep every acknowledged write when they are killed."""

_numbers = itertools.count()


@pytest.fixture(scope="session")
def shared_etcds(tmp_path_factory: pytest.TempPathFactory) -> Iterator[dict[str, EtcdProcess]]:
    """Holds the shared etcd processes, which `etcd_process` starts on first use. Tests must not stop them."""
    started: dict[str, EtcdProcess] = {}
    yield started
    for process in started.values():
        process.stop()


@pytest.fixture(params=EACH_BINARY)
def etcd_process(
    request: pytest.FixtureRequest, shared_etcds: dict[str, EtcdProcess], tmp_path_factory: pytest.TempPathFactory
) -> EtcdProcess:
    """Provides a running etcd that is shared with other tests."""
    name = request.param
    if name not in shared_etcds:
        process = EtcdProcess(tmp_path_factory.mktemp(name), binary=BINARIES[name])
        shared_etcds[name] = process
        process.start()
    return shared_etcds[name]


@pytest.fixture
def prefix() -> str:
    """Provides a key prefix that no other test uses in the shared etcd."""
    return f"/test-{next(_numbers)}"


@pytest.fixture(params=EACH_BINARY)
def own_etcd(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Iterator[EtcdProcess]:
    """Provides a dedicated etcd, which the test may kill, pause and compact."""
    process = EtcdProcess(tmp_path_factory.mktemp("etcd"), binary=BINARIES[request.param])
    try:
        process.start()
        yield process
    finally:
        process.stop()
