"""Runs the storage contract on every implementation."""

from collections.abc import AsyncIterator

import pytest
import pytest_asyncio

from tests.helpers.etcd.fixtures import EACH_BINARY, own_etcd, prefix, shared_etcds  # noqa: F401  # fixtures
from tests.helpers.etcd.process import BINARIES, EtcdProcess
from tests.helpers.etcd.stacks import Stack, etcd_stack, memory_stack


@pytest_asyncio.fixture(params=[*EACH_BINARY, "memory"])
async def stack(
    request: pytest.FixtureRequest,
    shared_etcds: dict[str, EtcdProcess],  # noqa: F811
    prefix: str,  # noqa: F811
    tmp_path_factory: pytest.TempPathFactory,
) -> AsyncIterator[Stack]:
    """An empty backend and its commit."""
    name = request.param
    if name == "memory":
        async with memory_stack() as stack:
            yield stack
        return
    if name not in shared_etcds:
        process = EtcdProcess(tmp_path_factory.mktemp(name), binary=BINARIES[name])
        shared_etcds[name] = process
        process.start()
    async with etcd_stack(shared_etcds[name].endpoint, prefix=prefix) as etcd:
        yield etcd.contract
