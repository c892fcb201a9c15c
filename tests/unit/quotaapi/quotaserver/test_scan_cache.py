"""API requests and controllers only parse the quotas that have changed, and never use an outdated result."""

import asyncio
from collections.abc import AsyncIterator
from copy import deepcopy
from unittest.mock import patch

import pytest_asyncio

from admission.attributes import Attributes
from admission.meter_pricing.limited_metrics import MAX_ADDED_NAMES
from admission.parsed_records import MAX_BODY_BYTES
from admission.plugins.bounds.child_quotas import ChildQuotas
from admission.plugins.rights.eviction_rights import EvictionRights
from admission.plugins.warnings.enforcement import EnforcementWarnings
from apis.garden.v1beta1.common.quota_ref import QuotaRef
from apis.garden.v1beta1.register import APPLIED_QUOTA, BY_KIND, DIVISIBLE_QUOTA, QUOTA
from apis.meta.encoding.codec import Decoded
from apis.meta.storage.record import Record, encode_body
from apis.meta.storage.transaction import Put, Transaction
from apis.meta.values import Object
from quotaapi.apiserver.auth.stand_alone import UncheckedReferences
from quotaapi.apiserver.endpoints.request.list_options import list_query
from quotaapi.apiserver.registry.request_options import DeleteOptions, WriteOptions
from quotaapi.quotaserver.quota_tree import QuotaTreeReader
from quotaapi.quotaserver.scan_cache import PRUNE_AFTER
from storage.interface import ListOptions, Page
from tests.helpers.in_process.decoding import decoded_objects
from tests.helpers.in_process.registry_rig import USER
from tests.helpers.in_process.stored_registry import StoredRegistry, a_stored_registry
from tests.helpers.objects.builders import a_meter, a_quota

GOLD = "gold.storageclass.storage.k8s.io/requests.storage"
"""Whether the meter charges this metric depends on all other quotas."""

OWN = {"platform/department-0", "leads/own"}


def a_child(name: str, *metrics: str, team: str = "", scope: str = "shared", department: int = 0) -> Object:
    limits = dict.fromkeys(metrics, "1")
    parent = f"platform/department-{department}"
    return a_quota(
        name=name, namespace="leads", scope=scope, metrics=limits, selects={"team": team or name}, parent=parent
    )


def a_department(number: int) -> Object:
    return a_quota(name=f"department-{number}", namespace="platform", scope="shared", selects={"unit": str(number)})


def many_quotas() -> list[Object]:
    """Returns the quotas that bring a `server` to 2,000."""
    scopes = ("shared", "project")
    children = [a_child(f"team-{number}", scope=scopes[number % 2], department=number % 25) for number in range(1974)]
    return [*map(a_department, range(1, 25)), *children]


def record_of(quota: Object) -> Record:
    metadata = quota["metadata"] | {"uid": quota["metadata"]["name"], "generation": 1}
    return Record(QuotaRef.to(quota).key, 1, 0, encode_body(quota | {"metadata": metadata}))


class Server:
    """A registry with the plugins that look at other quotas."""

    registry: StoredRegistry

    async def validate(self, attributes: Attributes) -> None:
        sources = self.registry.sources
        tree = QuotaTreeReader(sources.reader, sources.transactor, self.registry.resolver, sources.namespaces)
        rights = UncheckedReferences()
        if attributes.resource is QUOTA:
            await EvictionRights(tree, rights).validate(attributes)
            await ChildQuotas(tree, sources.metered, rights).validate(attributes)
            await EnforcementWarnings(sources.metered).validate(attributes)

    async def create(self, obj: Object) -> None:
        rest = self.registry.served[BY_KIND[obj["kind"]].plural]
        await rest.create(USER, obj["metadata"].get("namespace", ""), Decoded(deepcopy(obj)), WriteOptions())

    async def update(self, quota: Object) -> None:
        rest = self.registry.served[QUOTA.plural]
        namespace, name = QuotaRef.to(quota)
        edited = (await rest.get(namespace, name)).object() | {"spec": quota["spec"]}
        await rest.update(USER, namespace, name, Decoded(edited), WriteOptions())

    async def store(self, *quotas: Object) -> None:
        """Stores quotas without admission, which is much faster."""
        writes = [Put(record.key, record.body) for record in map(record_of, quotas)]
        for start in range(0, len(writes), 100):
            committed = await self.registry.backend.commit(Transaction({}, writes[start : start + 100]))
            assert await self.registry.reflector.wait_for_revision(committed.revision, 60)

    async def applied(self) -> dict[str, Object]:
        page = await self.registry.served[APPLIED_QUOTA.plural].list("team", list_query(APPLIED_QUOTA, ""))
        return {obj["spec"]["quotaRef"]["name"]: obj for obj in map(Record.object, page.records)}

    async def ignores_gold(self) -> bool:
        await self.registry.reader.current_version()
        return GOLD in (await self.registry.sources.metered.metering()).ignored()


@pytest_asyncio.fixture
async def server() -> AsyncIterator[Server]:
    started = Server()
    async with a_stored_registry(started.validate) as started.registry:
        started.registry.namespaces.put("team", {"unit": "0", "team": "own"})
        for obj in (a_meter("persistentvolumeclaims"), a_department(0), a_child("own", GOLD)):
            await started.create(obj)
        yield started


async def use_all_and_edit_one(server: Server) -> None:
    """Has 2,000 quotas parsed. Then it changes their statuses, and the spec of team-7."""
    quotas = many_quotas()
    await server.store(*quotas)
    await server.applied()
    await server.store(*(quota | {"status": {"used": {"cpu": "1"}}} for quota in quotas))
    await server.store(a_child("team-7", "memory", scope="project", department=7))


async def test_a_list_of_applied_quotas_only_parses_its_own_and_those_that_have_changed(server: Server) -> None:
    await use_all_and_edit_one(server)

    with decoded_objects(QUOTA) as first:
        assert (await server.applied()).keys() == {"department-0", "own"}
    with decoded_objects(QUOTA) as second:
        await server.applied()
        await server.registry.served[DIVISIBLE_QUOTA.plural].list("leads", list_query(DIVISIBLE_QUOTA, ""))

    assert len(first) == 3
    assert (first, second) == ({*OWN, "leads/team-7"}, OWN)


async def test_an_edit_of_a_selector_only_parses_the_quotas_that_have_changed(server: Server) -> None:
    await use_all_and_edit_one(server)

    with decoded_objects(QUOTA) as decoded:
        await server.update(a_child("own", GOLD, team="other"))
        selectors = await server.registry.resolver.selectors()

    assert (len(selectors.quotas), len(decoded)) == (2000, 2)
    assert decoded == {"leads/own", "leads/team-7"}
    assert (await server.applied()).keys() == {"department-0"}


async def test_concurrent_requests_share_the_new_selectors(server: Server) -> None:
    await server.update(a_child("own", GOLD, team="other"))

    list_now = server.registry.reader.list
    both_wait = asyncio.Barrier(2)

    async def list_together(prefix: str, options: ListOptions) -> Page:
        await both_wait.wait()
        return await list_now(prefix, options)

    with patch.object(server.registry.reader, "list", list_together):
        first, second = await asyncio.gather(*(server.registry.resolver.selectors() for _ in range(2)))

    assert first is second


async def test_the_ignored_metrics_follow_other_quotas(server: Server) -> None:
    greedy = a_child("greedy", *(f"requests.example.com/{number}" for number in range(MAX_ADDED_NAMES)))
    await server.create(a_child("greedy", "cpu"))
    assert not await server.ignores_gold()

    await server.update(greedy)
    assert await server.ignores_gold()

    await server.registry.served[QUOTA.plural].delete(USER, "leads", "greedy", DeleteOptions())
    assert not await server.ignores_gold()


async def test_a_quota_that_is_created_again_has_its_new_uid(server: Server) -> None:
    before = await server.registry.resolver.expected("team")

    await server.registry.served[QUOTA.plural].delete(USER, "leads", "own", DeleteOptions())
    await server.create(a_child("own", GOLD))

    stored = await server.registry.served[QUOTA.plural].get("leads", "own")
    after = await server.registry.resolver.expected("team")
    assert after.identities - before.identities == {(stored.key, stored.object()["metadata"]["uid"])}


async def test_a_revision_and_generation_that_recur_after_a_restore_have_their_own_spec(server: Server) -> None:
    scans = server.registry.resolver.scans
    scans.selectors([record_of(a_child("own", "cpu", team="red"))])

    again = record_of(a_child("own", "gpu", team="tan"))

    assert scans.quota(again).hard == {"gpu": "1"}
    assert [str(own.selector) for own in scans.selectors([again])] == ["team=tan"]


async def test_deleted_quotas_are_released_and_stored_ones_are_kept(server: Server) -> None:
    scans = server.registry.resolver.scans
    stored = await server.registry.served[QUOTA.plural].get("leads", "own")
    deleted = record_of(a_child("deleted"))
    kept = scans.quota(stored)
    released = scans.quota(deleted)

    for number in range(PRUNE_AFTER):
        scans.quota(record_of(a_child(f"deleted-{number}")))

    assert scans.quota(stored) is kept
    assert scans.quota(deleted) is not released


async def test_long_lists_of_machine_types_are_released(server: Server) -> None:
    scans = server.registry.resolver.scans
    quotas = [a_quota(name="first"), a_quota(name="second")]
    for quota in quotas:
        quota["spec"]["machineTypes"] = [str(number) for number in range(MAX_BODY_BYTES // 200)]
    first, second = map(record_of, quotas)
    view = scans.quota(first)

    scans.quota(second)

    assert scans.quota(first) is not view
