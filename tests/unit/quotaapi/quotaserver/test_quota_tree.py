"""Reports and warnings count exactly the grants that are in force, without decoding their QuotaRequests."""

from collections.abc import AsyncIterator
from dataclasses import replace
from unittest.mock import patch

import pytest
import pytest_asyncio

from admission.plugins.bounds.child_quotas import ChildQuotas
from apis.garden.storage_keys import object_key
from apis.garden.v1beta1.quotas.quotadecision import status_of
from apis.garden.v1beta1.register import QUOTA, QUOTA_REQUEST
from apis.meta.values import Object
from quotaapi.apiserver.auth.stand_alone import UncheckedReferences
from quotaapi.apiserver.registry.request_options import WriteOptions
from quotaapi.apiserver.registry.store import Store
from quotaapi.controllers.quotas.grant_expiration import grant_expiration
from quotaapi.controllers.quotas.protection import protection
from quotaapi.quotaserver.quota_tree import QuotaTreeReader
from quotaapi.quotaserver.reports.usage.limits import reported_limits
from storage.cache.reflector import ReflectorState
from tests.helpers.facts import mentions
from tests.helpers.in_process.controllers import reconcile_all
from tests.helpers.in_process.decoding import decoded_objects
from tests.helpers.in_process.registry_rig import USER
from tests.helpers.in_process.world import World, a_world
from tests.helpers.objects.builders import a_binding, a_claim, a_quota, a_request

OWNER = "garden-trial"


def a_child(scope: str) -> Object:
    """Returns a quota that allows its two namespaces 20 CPUs in total."""
    metrics = {"cpu": "20" if scope == "shared" else "10"}
    return a_quota(name="child", scope=scope, metrics=metrics, selects={"team": "vision"}, parent="platform/parent")


async def grant(world: World, request: Object) -> None:
    def approved(stored: Object) -> Object:
        return stored | {"status": status_of({"decision": "Grant"}, stored, by=USER.name, now=world.now)}

    await world.have(request)
    key = object_key(QUOTA_REQUEST.plural, request["metadata"]["namespace"], request["metadata"]["name"])
    await world.leader().patch(USER, key, approved, subresource="approval")


@pytest.fixture(params=["shared", "project"])
def scope(request: pytest.FixtureRequest) -> str:
    return str(request.param)


@pytest_asyncio.fixture
async def world(scope: str) -> AsyncIterator[World]:
    """A parent with 5 CPUs and a grant of 8, and its child with grants of 1, 2 and 4."""
    parent = a_quota(name="parent", namespace="platform", scope="shared", metrics={"cpu": "5"}, selects={})
    for_parent = a_request(name="eight", namespace="b", metrics={"cpu": "8"})
    for_parent["spec"]["quotaRef"] = {"namespace": "platform", "name": "parent"}
    async with a_world() as world:
        await world.have(parent, a_child(scope))
        for name in "ab":
            await world.create_namespace(name, "", team="vision")
        await world.follow("a", "b")
        await world.have(a_claim(metrics={"cpu": "1"}, namespace="a", binding=None))
        for request in (
            a_request(name="one", namespace="a", quota="child", metrics={"cpu": "1"}, until="2026-01-30T00:00:00Z"),
            a_request(name="two", namespace="a", quota="child", metrics={"cpu": "2"}),
            a_request(name="four", namespace="b", quota="child", metrics={"cpu": "4"}),
            for_parent,
        ):
            await grant(world, request)
        await world.have(a_request(name="pending", namespace="b", quota="child", metrics={"cpu": "16"}))
        await world.registry.reader.current_version()
        yield world


async def limits(world: World) -> dict[str, list[Object]]:
    report = await world.usage("groupBy=quota")
    return {row["quota"]["metadata"]["name"]: row["limits"] for row in report["rows"] if row["name"]}


async def childs_cpus(world: World) -> tuple[str, str | None]:
    """Returns the child's limit and the granted part of it, after checking that the parent's row agrees."""
    reported = await limits(world)
    (parent,) = reported["parent"]
    (child,) = reported["child"]
    assert (parent["hard"], parent["granted"], parent["givenToChildren"]) == ("13", "8", child["hard"])
    return child["hard"], child.get("granted")


async def warning_of_edit(world: World) -> str:
    """Returns the warning for a dry run of an edit of the child."""
    sources = world.registry.sources
    tree = QuotaTreeReader(sources.reader, sources.transactor, world.registry.resolver, sources.namespaces)
    plugin = ChildQuotas(tree, sources.metered, UncheckedReferences())
    store = Store(replace(world.leader().stores[QUOTA.plural].options, validate=plugin.validate))

    def edited(quota: Object) -> Object:
        return quota | {"spec": quota["spec"] | {"warnAtPercent": 50}}

    (warning,) = (await store.patch(USER, OWNER, "child", edited, WriteOptions(dry_run=True))).warnings
    return warning


async def test_the_report_by_quota_decodes_no_request(world: World) -> None:
    with decoded_objects(QUOTA_REQUEST) as decoded:
        assert await childs_cpus(world) == ("27", "7")

    assert not decoded


async def test_an_edit_of_a_child_decodes_no_request(world: World) -> None:
    with decoded_objects(QUOTA_REQUEST) as decoded:
        assert mentions(await warning_of_edit(world), "cpu=27", 13)

    assert not decoded


async def test_an_expired_grant_does_not_count(world: World) -> None:
    world.wait(days=1)
    await reconcile_all(grant_expiration, world.leader())

    assert await childs_cpus(world) == ("26", "6")


@pytest.mark.parametrize("finalizers", [[], ["example.com/keep"]])
async def test_a_deleted_grant_does_not_count(world: World, finalizers: list[str]) -> None:
    request = a_request(name="more", namespace="b", quota="child", metrics={"cpu": "32"})
    request["metadata"]["finalizers"] = finalizers
    await grant(world, request)
    assert await childs_cpus(world) == ("59", "39")

    for name in ("more", "four"):
        await world.delete(QUOTA_REQUEST.plural, "b", name)

    assert await childs_cpus(world) == ("23", "3")


async def test_only_a_shared_quota_counts_the_grant_of_a_namespace_that_has_left(world: World, scope: str) -> None:
    await world.relabel("b", team="speech")
    assert await childs_cpus(world) == (("27", "7") if scope == "shared" else ("13", "3"))

    await world.relabel("b", team="vision")
    assert await childs_cpus(world) == ("27", "7")


@pytest.mark.parametrize("new_scope", ["shared", "project"])
async def test_a_recreated_quota_inherits_no_grant(world: World, new_scope: str) -> None:
    await world.delete(QUOTA.plural, OWNER, "child")
    await reconcile_all(protection, world.leader())
    await world.have(a_child(new_scope))
    await world.follow("a", "b")

    assert await childs_cpus(world) == ("20", None)


@pytest.mark.parametrize("scope", ["project"])
async def test_grants_raise_the_limit_and_the_budget_of_a_quota_with_bindings(world: World, scope: str) -> None:
    quota = a_quota(name="bound", scope=scope, metrics={"cpu": "20"})
    quota["spec"]["budget"] = {"metrics": {"cpu": "100"}}
    await world.have(quota, a_binding(namespace="a", quotas=("bound",)))
    await grant(world, a_request(namespace="a", quota="bound", metrics={"cpu": "1"}, budget={"cpu": "50"}))

    assert [item["hard"] for item in (await limits(world))["bound"]] == ["21", "150"]


async def test_grants_still_count_while_the_cache_reloads(world: World) -> None:
    sources = world.registry.sources
    before = await limits(world)
    parent = await world.registry.served[QUOTA.plural].get("platform", "parent")

    with patch.object(world.registry.reflector, "state", ReflectorState.PENDING):
        assert sources.transactor.known(parent.key) is None
        # New reports are refused now, but one that has already started goes on.
        assert reported_limits(sources, parent, world.now) == before["parent"]
        assert mentions(await warning_of_edit(world), "cpu=27", 13)
