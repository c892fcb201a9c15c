"""What a department admin stores in child quotas isn't written again for each claim, and readers don't notice."""

import asyncio
from contextlib import aclosing
from pathlib import Path

import pytest

from admission.quota.model.selection import MAX_CHILD_QUOTAS
from apis.garden.storage_keys import object_key
from apis.meta.storage.transaction import Delete, Transaction, TransactionConflict
from quotaapi.__main__ import main
from storage.etcd import wire
from storage.etcd.store import EtcdStore
from storage.interface import UnreadableRecord
from tests.helpers.clients.api import Api, Object
from tests.helpers.etcd.inspection import assert_exact
from tests.helpers.etcd.stacks import etcd_stack
from tests.helpers.etcd.transactions import create, history
from tests.helpers.objects.builders import a_claim, a_core, a_quota
from tests.helpers.server.admission_folder import AdmissionFolder
from tests.helpers.server.process import ServerProcess

NAMESPACE = "garden-trial"
NAMES = [f"example.com/{number:050}" for number in range(50)]
PADDING: Object = {
    "metadata": {"annotations": {"padding": "x" * 5000}, "labels": dict.fromkeys(NAMES, ""), "finalizers": NAMES[:20]},
    "spec": {
        "contact": "x" * 200,
        "namespaceSelector": {"matchExpressions": [{"key": name, "operator": "DoesNotExist"} for name in NAMES[:5]]},
    },
}
ROOT = a_quota(name="root", namespace="platform", scope="shared", selects={})


def child(name: str) -> Object:
    return {"status": {}} | a_quota(name=name, scope="shared", selects={}, parent="platform/root")


def a_server(directory: Path, etcd_url: str) -> ServerProcess:
    folder = AdmissionFolder(directory / "admission")
    folder.write(*(a_core("Namespace", name) for name in ("platform", NAMESPACE, "garden-dev")))
    return ServerProcess(directory / "server", etcd_servers=etcd_url, arguments=folder.arguments)


async def bytes_of_a_claim(api: Api, store: EtcdStore, name: str) -> int:
    """Creates a claim, and returns the size of all values that its transaction has written."""
    answer = await api.create(a_claim(name, {"cpu": "1"}, binding=None))
    revision = int(answer.body["metadata"]["resourceVersion"]) // 1000
    _, events = (await history(store, revision - 1))[0]
    assert len(events) > 2 * MAX_CHILD_QUOTAS
    return sum(len(wire.value_of(event["kv"])) for event in events)


async def test_padding_adds_nothing_to_the_write_of_a_claim(tmp_path: Path, own_etcd_url: str) -> None:
    names = [f"team-{number}" for number in range(MAX_CHILD_QUOTAS)]
    with a_server(tmp_path, own_etcd_url) as server:
        async with server.client() as session, etcd_stack(own_etcd_url) as stack:
            api = Api(session)
            await api.have(ROOT, *map(child, names))
            plain = await bytes_of_a_claim(api, stack.store, "plain")
            for name in names:
                answer = await api.patch("Quota", NAMESPACE, name, PADDING)
                assert answer.status == 200, answer.message

            padded = await bytes_of_a_claim(api, stack.store, "padded")

            assert padded < 1.1 * plain
            quota = (await api.get("Quota", NAMESPACE, names[0])).body
            assert quota["metadata"]["annotations"] == PADDING["metadata"]["annotations"]
            assert quota["status"]["used"]["cpu"] == "2"
    await asyncio.to_thread(assert_exact, own_etcd_url, "--history")


async def test_every_reader_gets_whole_quotas_and_no_base_is_left_behind(tmp_path: Path, own_etcd_url: str) -> None:
    key = object_key("quotas", NAMESPACE, "team")
    versions = []
    with a_server(tmp_path, own_etcd_url) as server:
        async with server.client() as session:
            api = Api(session)
            await api.have(ROOT, child("team"))
            for padding in ("a" * 5000, "b" * 5000, None, "c" * 5000):
                patch = {"metadata": {"annotations": {"padding": padding}}}
                versions.append((await api.patch("Quota", NAMESPACE, "team", patch)).body)
            export = [str(tmp_path / "export"), "--etcd-servers", own_etcd_url]
            assert await asyncio.to_thread(main, ["export", *export]) == 0
            async with etcd_stack(own_etcd_url) as stack:
                with pytest.raises(TransactionConflict) as conflict:
                    await stack.commits.commit(create(key))
            current = conflict.value.current[key].record
            assert current is not None
            assert b"c" * 5000 in current.body
            assert (await api.delete("Quota", NAMESPACE, "team")).status == 200

    async with etcd_stack(own_etcd_url) as stack:
        assert not (await stack.store.range("~bases/")).records
        for version in versions:
            # Each read has a new store, which has no base in its cache.
            revision = int(version["metadata"]["resourceVersion"]) // 1000
            (listed,) = (await EtcdStore(stack.client).range(key, revision=revision)).records
            assert listed.object() == version
            async with aclosing(EtcdStore(stack.client).history(revision, revision + 1)) as past:
                changes = (event async for _, events in past for event in events if event.event.key == key)
                async with aclosing(changes):
                    assert (await anext(changes)).before == listed
    assert await asyncio.to_thread(main, ["import", *export, "--etcd-prefix=/copy"]) == 0


async def test_a_quota_whose_base_is_lost_is_unreadable(tmp_path: Path, own_etcd_url: str) -> None:
    with a_server(tmp_path, own_etcd_url) as server:
        async with server.client() as session:
            await Api(session).have(ROOT, child("team"))
            await Api(session).patch("Quota", NAMESPACE, "team", PADDING)
    async with etcd_stack(own_etcd_url) as stack:
        (base,) = (await stack.store.range("~bases/")).records
        await stack.commits.commit(Transaction({base.key: base.mod_revision}, [Delete(base.key)]))

        with pytest.raises(UnreadableRecord, match=base.key):
            await EtcdStore(stack.client).read([object_key("quotas", NAMESPACE, "team")])
