"""The stand-alone garbage collector, on a registry whose etcd is in memory."""

import asyncio
from collections.abc import AsyncIterator, Callable, Coroutine, Mapping
from contextlib import asynccontextmanager
from typing import Any
from unittest.mock import patch

from apis.meta.encoding.codec import Decoded, decode_json
from apis.meta.errors import service_unavailable
from apis.meta.values import Object
from quotaapi.apiserver.registry.request_options import DeleteOptions, WriteOptions, Written
from quotaapi.apiserver.registry.rest import Rest
from quotaapi.controllers.orphans.garbage_collector import garbage_collector
from storage.interface import Expired
from tests.helpers.in_process.controllers import context_of
from tests.helpers.in_process.registry_rig import USER, a_query
from tests.helpers.in_process.stored_registry import a_registry
from tests.helpers.objects.builders import API_VERSION, a_profile, a_quota
from tests.helpers.waiting import until

NAMESPACE = "garden-trial"


class Garden:
    """Quotas that own each other."""

    def __init__(self, served: Mapping[str, Rest]) -> None:
        self.served = served
        self.quotas = served["quotas"]

    async def quota(self, name: str, *owners: Object, blocks: bool = False) -> Object:
        """A quota whose `owners` exist, or did."""
        obj = a_quota(name=name)
        references = [reference(owner, blocks=blocks) for owner in owners]
        if references:
            obj["metadata"]["ownerReferences"] = references
        written = await self.quotas.create(USER, NAMESPACE, Decoded(obj), WriteOptions())
        created: Object = decode_json(written.json()).value
        return created

    async def get(self, name: str) -> Object:
        return (await self.quotas.get(NAMESPACE, name)).object()

    async def owners(self, name: str) -> list[str]:
        return [owner["name"] for owner in (await self.get(name))["metadata"].get("ownerReferences", ())]

    async def delete(self, name: str, propagation: str) -> Written:
        options = DeleteOptions(propagation=propagation)
        return await self.quotas.delete(USER, NAMESPACE, name, options)

    async def names(self) -> list[str]:
        page = await self.quotas.list(NAMESPACE, a_query())
        return [record.object()["metadata"]["name"] for record in page.records]

    async def until_left(self, *names: str) -> None:
        await until_equal(self.names, sorted(names))


async def until_equal(look: Callable[[], Coroutine[Any, Any, Any]], wanted: object) -> None:
    async def is_equal() -> bool:
        return bool(await look() == wanted)

    await until(is_equal)


def reference(owner: Object, *, blocks: bool = False) -> Object:
    metadata = owner["metadata"]
    return {
        "apiVersion": API_VERSION,
        "kind": owner["kind"],
        "name": metadata["name"],
        "uid": metadata["uid"],
        "blockOwnerDeletion": blocks,
    }


@asynccontextmanager
async def collected() -> AsyncIterator[Garden]:
    """A garden whose garbage is collected from the first event on."""
    async with a_registry() as (served, _), collecting(served):
        yield Garden(served)


@asynccontextmanager
async def collecting(served: Mapping[str, Rest]) -> AsyncIterator[None]:
    context = context_of(served)
    running = asyncio.ensure_future(garbage_collector(context).run(context))
    try:
        yield
    finally:
        running.cancel()
        await asyncio.wait([running])


async def test_an_object_is_deleted_with_its_only_owner() -> None:
    async with collected() as garden:
        owner = await garden.quota("owner")
        await garden.quota("dependent", owner)
        await garden.quota("other")

        await garden.delete("owner", "Background")

        await garden.until_left("other")


async def test_references_to_one_name_share_a_read() -> None:
    async with collected() as garden:
        owner = await garden.quota("owner")
        store = type(garden.quotas)
        gone = [owner | {"metadata": {"name": "owner", "uid": str(n)}} for n in range(50)]

        with patch.object(store, "get", autospec=True, side_effect=store.get) as get:
            await garden.quota("dependent", *gone, owner)
            await until_equal(lambda: garden.owners("dependent"), ["owner"])

        assert 0 < sum("owner" in call.args for call in get.call_args_list) < 10


async def test_a_chain_of_owners_is_deleted_completely() -> None:
    async with collected() as garden:
        first = await garden.quota("first")
        second = await garden.quota("second", first)
        await garden.quota("third", second)

        await garden.delete("first", "")

        await garden.until_left()


async def test_an_object_with_another_owner_loses_only_the_reference_to_the_absent_one() -> None:
    async with collected() as garden:
        one = await garden.quota("one")
        other = await garden.quota("other")
        await garden.quota("dependent", one, other)

        await garden.delete("one", "Background")

        async def owners() -> list[str]:
            return await garden.owners("dependent")

        await until_equal(owners, ["other"])


async def test_an_object_whose_owner_never_existed_is_deleted() -> None:
    async with collected() as garden:
        never = {"kind": "Quota", "metadata": {"name": "never", "uid": "u"}}

        await garden.quota("dependent", never)

        await garden.until_left()


async def test_a_recreated_owner_does_not_keep_the_dependents_of_the_old_one() -> None:
    async with collected() as garden:
        await garden.quota("owner")
        old = {"kind": "Quota", "metadata": {"name": "owner", "uid": "another"}}

        await garden.quota("dependent", old)

        await garden.until_left("owner")


async def test_an_owner_of_an_unknown_kind_is_assumed_to_exist() -> None:
    async with collected() as garden:
        obj = a_quota(name="dependent")
        pod = {"apiVersion": "v1", "kind": "Pod", "name": "p", "uid": "u"}
        obj["metadata"]["ownerReferences"] = [pod]
        await garden.quotas.create(USER, NAMESPACE, Decoded(obj), WriteOptions())
        owner = await garden.quota("owner")
        await garden.quota("marker", owner)
        await garden.delete("owner", "Background")

        await garden.until_left("dependent")


async def test_foreground_deletion_removes_the_dependents_first() -> None:
    async with collected() as garden:
        owner = await garden.quota("owner")
        await garden.quota("dependent", owner, blocks=True)

        lingering = await garden.delete("owner", "Foreground")

        assert not lingering.removed
        await garden.until_left()


async def test_foreground_deletion_without_dependents_removes_the_object() -> None:
    async with collected() as garden:
        await garden.quota("owner")

        await garden.delete("owner", "Foreground")

        await garden.until_left()


async def test_a_foreground_delete_waits_for_a_dependents_finalizers() -> None:
    async with collected() as garden:
        owner = await garden.quota("owner")
        obj = a_quota(name="dependent")
        obj["metadata"] |= {"ownerReferences": [reference(owner, blocks=True)], "finalizers": ["example.com/hold"]}
        await garden.quotas.create(USER, NAMESPACE, Decoded(obj), WriteOptions())
        await garden.delete("owner", "Foreground")

        async def ends() -> bool:
            return "deletionTimestamp" in (await garden.get("dependent"))["metadata"]

        await until_equal(ends, True)
        assert await garden.names() == ["dependent", "owner"]
        await garden.quotas.patch(USER, NAMESPACE, "dependent", without_finalizers, WriteOptions())
        await garden.until_left()


def without_finalizers(obj: Object) -> Object:
    obj["metadata"]["finalizers"] = []
    return obj


async def test_foreground_deletion_removes_owners_in_a_circle() -> None:
    async with collected() as garden:
        one = await garden.quota("one")
        other = await garden.quota("other", one, blocks=True)

        def owned(obj: Object) -> Object:
            obj["metadata"]["ownerReferences"] = [reference(other, blocks=True)]
            return obj

        await garden.quotas.patch(USER, NAMESPACE, "one", owned, WriteOptions())

        await garden.delete("one", "Foreground")

        await garden.until_left()


async def test_orphans_stay_without_an_owner_reference() -> None:
    async with collected() as garden:
        owner = await garden.quota("owner")
        await garden.quota("dependent", owner)

        await garden.delete("owner", "Orphan")

        await garden.until_left("dependent")
        assert await garden.owners("dependent") == []


async def test_garbage_from_before_the_start_is_collected() -> None:
    async with a_registry() as (served, _):
        garden = Garden(served)
        owner = await garden.quota("owner")
        await garden.quota("dependent", owner)
        await garden.delete("owner", "Background")
        await garden.quota("lingering")
        await garden.delete("lingering", "Orphan")

        async with collecting(served):
            await garden.until_left()


async def test_a_delete_that_is_refused_is_tried_again() -> None:
    async with collected() as garden:
        owner = await garden.quota("owner")
        await garden.quota("dependent", owner)
        delete = garden.quotas.delete
        refusals = [service_unavailable("not now", 1)]

        async def refuse_once(*arguments: Any) -> Written:
            if "dependent" in arguments and refusals:
                raise refusals.pop()
            return await delete(*arguments)

        with patch.object(garden.quotas, "delete", refuse_once):
            await garden.delete("owner", "Background")
            await garden.until_left()

        assert not refusals


async def test_a_cluster_scoped_object_can_own_a_namespaced_one() -> None:
    async with collected() as garden:
        profiles = garden.served["cloudprofiles"]
        await profiles.create(USER, "", Decoded(a_profile()), WriteOptions())
        profile = (await profiles.get("", "aws")).object()
        await garden.quota("dependent", profile)
        assert await garden.owners("dependent") == ["aws"]

        await profiles.delete(USER, "", "aws", DeleteOptions())

        await garden.until_left()


async def test_what_happens_while_a_watch_is_broken_is_found_afterwards() -> None:
    async with a_registry() as (served, _):
        garden = Garden(served)
        broke = asyncio.Event()
        await garden.quota("dependent", await garden.quota("owner"))

        async def breaking(*_arguments: object) -> None:
            broke.set()
            raise Expired("the watch cache was rebuilt")

        async with collecting(served):
            with patch("storage.cache.subscription.CacheSubscription.next", breaking):
                await broke.wait()
                await garden.delete("owner", "Background")

            await garden.until_left()
