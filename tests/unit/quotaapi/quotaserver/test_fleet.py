"""The Meters' states cover all clusters, so they are only computed again if more than a count has changed."""

from admission.enforcement.metering import MeterState
from apis.garden.storage_keys import object_key
from apis.meta.storage.record import encode_body
from apis.meta.storage.transaction import Put, Transaction
from apis.meta.values import Object
from tests.helpers.in_process.stored_registry import StoredRegistry, a_stored_registry
from tests.helpers.in_process.world import a_world
from tests.helpers.objects.builders import a_claim, a_meter, a_metered_cluster, an_entry


async def state_after(
    registry: StoredRegistry, entry: Object, action: str = "Deny", **cluster_spec: object
) -> MeterState:
    """Stores a cluster's entry for the Meter pods, and the Meter with the same count."""
    meter = a_meter(action=action) | {"status": {"conditions": an_entry()["conditions"], "objects": entry["objects"]}}
    meter["metadata"]["creationTimestamp"] = "2026-01-01T00:00:00Z"
    writes = [
        Put(object_key("meters", "", "pods"), encode_body(meter)),
        Put(object_key("meteredclusters", "", "east"), encode_body(a_metered_cluster("east", entry, **cluster_spec))),
    ]
    committed = await registry.backend.commit(Transaction({}, writes))
    assert await registry.reflector.wait_for_revision(committed.revision, 60)
    return (await registry.sources.metered.metering()).meters["pods"]


async def test_new_counts_keep_the_states_and_other_changes_do_not() -> None:
    async with a_stored_registry() as registry:
        first = await state_after(registry, an_entry(objects=1))

        assert await state_after(registry, an_entry(objects=2)) is first
        assert (await state_after(registry, an_entry("Observing", objects=2))).observing == {"east"}
        assert (await state_after(registry, an_entry("Observing", objects=2), "Warn")).spec["action"] == "Warn"


async def test_a_restricted_member_affects_a_namespace_that_it_has_begun_to_charge() -> None:
    async with a_world() as world:
        await world.create_namespace("shop", cost="")
        before = await state_after(world.registry, an_entry(objects=0), namespaces=["maps"])
        assert before.restrictions == {"east": {"maps"}}

        pod = {"cluster": "east", "resource": "pods", "name": "web"}
        await world.have(a_claim("web", namespace="shop", binding=None, objectRef=pod))

        after = await state_after(world.registry, an_entry(objects=1), namespaces=["maps"])
        assert after.restrictions == {"east": {"maps", "shop"}}
