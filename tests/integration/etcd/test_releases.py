"""The warning about an external etcd, against each real release that is installed."""

import pytest

from storage.etcd.client import Client
from storage.etcd.releases import check_external_release, find_binary, loses_writes
from tests.helpers.etcd.process import EtcdProcess
from tests.helpers.facts import mentions

pytestmark = pytest.mark.integration


async def test_an_external_etcd_is_reported_only_if_it_loses_writes(
    etcd_process: EtcdProcess, caplog: pytest.LogCaptureFixture
) -> None:
    version = find_binary({"QUOTAAPI_ETCD": etcd_process.binary}).version
    client = Client([etcd_process.endpoint])

    await check_external_release(client)
    await client.close()

    release = ".".join(map(str, version))
    warned = any(record.levelname == "WARNING" and mentions(record.message, release) for record in caplog.records)
    assert warned == loses_writes(version)
