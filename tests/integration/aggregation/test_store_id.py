"""A server whose etcd has lost its data serves nothing, until the data is back or the loss is accepted."""

import asyncio
import shutil
from collections.abc import AsyncIterator, Iterator
from pathlib import Path

import pytest

from apis.meta.encoding import codec
from quotaapi.__main__ import main
from quotaapi.apiserver.certificates.data_dir import RegistrationFiles
from quotaapi.cli.register.account_access import account_kubeconfig
from storage.etcd import wire
from storage.etcd.client import Client
from tests.helpers.etcd.inspection import run_verify, running_etcd
from tests.helpers.etcd.process import EtcdProcess
from tests.helpers.fakes.host_cluster import TOKEN, Cluster
from tests.helpers.objects.builders import a_profile
from tests.helpers.server.aggregated import Authorities, BehindCluster
from tests.helpers.waiting import until

CONFIG_MAP = "/api/v1/namespaces/garden/configmaps/quotaapi-store"
USER = {"Authorization": "Bearer secret"}


@pytest.fixture
def etcd(tmp_path: Path) -> Iterator[EtcdProcess]:
    with running_etcd(tmp_path / "etcd") as process:
        yield process


@pytest.fixture
async def server(
    etcd: EtcdProcess, the_cluster: Cluster, authorities: Authorities, cluster_kubeconfig: Path, tmp_path: Path
) -> AsyncIterator[BehindCluster]:
    """A server with one object, whose store the cluster remembers."""
    the_cluster.applied.clear()
    the_cluster.refuses.clear()
    the_cluster.tokens["secret"] = {"username": "alice"}
    with BehindCluster(
        tmp_path / "data",
        authorities=authorities,
        kubeconfig=cluster_kubeconfig,
        etcd_servers=etcd.endpoint,
        arguments=["--store-id-namespace=garden"],
    ) as process:
        assert await create(process, "first") == 201
        await until(lambda: CONFIG_MAP in the_cluster.applied)
        yield process


async def create(server: BehindCluster, name: str) -> int:
    status, _ = await server.ask("cloudprofiles", headers=USER, method="POST", body=a_profile(name=name))
    return status


async def listed(server: BehindCluster) -> list[str] | int:
    """Returns the UIDs of the objects, or the status code of the failure."""
    status, body = await server.ask("cloudprofiles", headers=USER)
    return [item["metadata"]["uid"] for item in body["items"]] if status == 200 else status


async def assert_serves_nothing(server: BehindCluster) -> None:
    assert await listed(server) == 503
    assert await create(server, "second") == 503
    await until(lambda: server.logged("expected the store"))
    assert server.readiness() == 503
    assert (await server.ask("cloudprofiles?resourceVersion=0", headers=USER))[0] == 503


async def test_an_empty_etcd_is_refused_until_the_data_is_imported(
    server: BehindCluster, etcd: EtcdProcess, tmp_path: Path
) -> None:
    flags = [str(tmp_path / "export.jsonl"), f"--etcd-servers={etcd.endpoint}"]
    before = await listed(server)
    assert await asyncio.to_thread(main, ["export", *flags]) == 0

    etcd.kill()
    shutil.rmtree(etcd.data_directory)
    etcd.start()

    assert await create(server, "second") == 503
    await assert_serves_nothing(server)
    assert await server.text("/readyz/store") != "ok"
    assert run_verify(flags[1])[0] == 2

    server.stop()
    server.launch()
    await server.wait_readiness(503)
    assert await listed(server) == 503

    assert await asyncio.to_thread(main, ["import", *flags]) == 0
    await server.wait_readiness(200)

    # The import ends with a compaction. A server that has already loaded the data then reloads it, and stays ready.
    async def serves_the_data() -> bool:
        found = await listed(server)
        assert found in (503, before)
        return found == before

    await until(serves_the_data)


async def test_a_backup_that_is_restored_into_another_etcd_is_served(
    server: BehindCluster, etcd: EtcdProcess, tmp_path: Path
) -> None:
    file = str(tmp_path / "saved")
    before = await listed(server)
    assert await asyncio.to_thread(main, ["backup", file, f"--etcd-servers={etcd.endpoint}"]) == 0
    server.stop()
    etcd.kill()

    assert await asyncio.to_thread(main, ["restore", file, f"--data-dir={tmp_path / 'data'}"]) == 0
    server.arguments.remove("--etcd-servers")
    server.arguments.remove(etcd.endpoint)
    server.launch()

    await server.wait_readiness(200)
    assert await listed(server) == before


async def test_a_deleted_prefix_is_refused_until_the_config_map_is_deleted(
    server: BehindCluster, etcd: EtcdProcess, the_cluster: Cluster
) -> None:
    old = the_cluster.applied[CONFIG_MAP]
    assert "ownerReferences" not in old["metadata"]
    # A ConfigMap that can't be read neither stops the server nor counts as deleted.
    the_cluster.refuses["configmaps"] = 403
    await until(lambda: server.logged("the store's ID", "403"))
    assert await create(server, "meanwhile") == 201

    client = Client((etcd.endpoint,))
    everything = wire.range_request(b"/", range_end=wire.b64(b"0").decode())
    await client.call("/kv/deleterange", wire.encode(everything))
    await client.close()

    await assert_serves_nothing(server)
    assert run_verify(f"--etcd-servers={etcd.endpoint}")[0] == 2

    the_cluster.refuses.clear()
    del the_cluster.applied[CONFIG_MAP]
    await until(lambda: CONFIG_MAP in the_cluster.applied)
    await server.wait_readiness(200)
    assert the_cluster.applied[CONFIG_MAP]["data"]["replaces"] == old["data"]["id"]
    assert await listed(server) == []


async def test_a_wrong_id_is_corrected_unless_a_server_has_replaced_the_store(
    server: BehindCluster, the_cluster: Cluster
) -> None:
    before = await listed(server)
    ours = the_cluster.applied[CONFIG_MAP]["data"]["id"]

    the_cluster.applied[CONFIG_MAP]["data"] = {"id": "other"}

    await until(lambda: the_cluster.applied[CONFIG_MAP]["data"] == {"id": ours, "replaces": "other"})
    assert await listed(server) == before
    assert not server.logged("expected the store")

    the_cluster.applied[CONFIG_MAP]["data"] = {"id": "other", "replaces": ours}

    await server.wait_readiness(503)
    await assert_serves_nothing(server)


async def test_a_new_server_uses_no_store_until_it_has_read_the_config_map(
    server: BehindCluster, the_cluster: Cluster
) -> None:
    before = await listed(server)
    server.stop()
    the_cluster.refuses["configmaps"] = 403
    server.launch()

    await until(lambda: server.logged("the expected ID", "known yet"))
    assert server.readiness() == 503

    the_cluster.refuses.clear()
    await server.wait_readiness(200)
    assert await listed(server) == before


async def test_a_registration_that_names_no_namespace_does_not_serve_an_empty_etcd(
    etcd: EtcdProcess, the_cluster: Cluster, authorities: Authorities, tmp_path: Path
) -> None:
    the_cluster.refuses.clear()
    the_cluster.tokens["secret"] = {"username": "alice"}
    config_map = {"metadata": {"name": "quotaapi-store"}, "data": {"id": "4711"}}
    the_cluster.applied["/api/v1/namespaces/quotaapi/configmaps/quotaapi-store"] = config_map
    data = tmp_path / "data"
    data.mkdir()
    registered = RegistrationFiles.of(data).kubeconfig
    cluster = {"server": the_cluster.url, "certificate-authority": str(authorities.kube.path)}
    registered.write_bytes(codec.encode_yaml(account_kubeconfig(cluster, "quotaapi", TOKEN)))
    server = BehindCluster(data, authorities=authorities, kubeconfig=registered, etcd_servers=etcd.endpoint)
    server.arguments.remove("--kubeconfig")  # The server finds the file in its data directory.
    server.arguments.remove(str(registered))

    server.launch()
    try:
        await until(lambda: "quotaapi register" in server.log() or server.is_ready(), in_thread=True)

        assert "names no namespace" in server.log()
        assert not server.is_ready()
    finally:
        server.stop()
