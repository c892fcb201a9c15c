"""Fixtures for tests with a real etcd: one process per binary and session, one prefix per test."""

import itertools
from collections.abc import Iterator

import pytest

from tests.etcd_process import BINARIES, DURABLE, EtcdProcess

EACH_BINARY = [
    pytest.param(name, id=name, marks=[pytest.mark.slow] if number else [])
    for number, name in enumerate(BINARIES)
]
"""The everyday run uses the first. Without an etcd on the machine there are none, and pytest skips these tests."""

on_durable_etcds = pytest.mark.parametrize("own_etcd", DURABLE, indirect=True)
"""For tests that kill their etcd and expect every acknowledged write afterwards."""

_numbers = itertools.count()


@pytest.fixture(scope="session")
def shared_etcds(tmp_path_factory: pytest.TempPathFactory) -> Iterator[dict[str, EtcdProcess]]:
    """Started on first use by `etcd_process`. Tests must not stop them."""
    started: dict[str, EtcdProcess] = {}
    yield started
    for process in started.values():
        process.stop()


@pytest.fixture(params=EACH_BINARY)
def etcd_process(
    request: pytest.FixtureRequest,
    shared_etcds: dict[str, EtcdProcess],
    tmp_path_factory: pytest.TempPathFactory,
) -> EtcdProcess:
    """A running etcd, shared with other tests."""
    name = request.param
    if name not in shared_etcds:
        process = EtcdProcess(tmp_path_factory.mktemp(name), binary=BINARIES[name])
        shared_etcds[name] = process
        process.start()
    return shared_etcds[name]


@pytest.fixture
def prefix() -> str:
    """A prefix in a shared etcd that no other test uses."""
    return f"/test-{next(_numbers)}"


@pytest.fixture(params=EACH_BINARY)
def own_etcd(
    request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory
) -> Iterator[EtcdProcess]:
    """A running etcd for one test, which may kill, pause and compact it."""
    process = EtcdProcess(tmp_path_factory.mktemp("etcd"), binary=BINARIES[request.param])
    try:
        process.start()
        yield process
    finally:
        process.stop()
