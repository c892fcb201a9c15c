"""AppliedQuotas: what they say, and how they are found."""

from collections.abc import AsyncIterator, Mapping
from typing import Any
from unittest.mock import patch

import pytest
import pytest_asyncio

from admission.quota.applied_quotas import applied_spec
from apis.garden.v1beta1.quotas.appliedquota import APPLIED_QUOTA
from apis.meta.encoding.codec import Decoded
from apis.meta.errors import StatusError
from apis.meta.storage.record import NO_HEADER
from apis.meta.table import cells
from apis.meta.values import Object
from quotaapi.apiserver.pacing import Pacer
from quotaapi.apiserver.registry.request_options import DeleteOptions, WriteOptions
from quotaapi.apiserver.registry.rest import ListQuery, Rest
from tests.helpers.in_process import registry_rig
from tests.helpers.in_process.registry_rig import NOW, USER
from tests.helpers.in_process.stored_registry import a_registry
from tests.helpers.objects.builders import a_binding, a_profile, a_quota, a_shoot, a_worker

ONE = "garden-one"
TWO = "garden-two"
SECRET = "garden-trial.account"
PER_NAMESPACE = "garden-trial.project"

Served = Mapping[str, Rest]


def a_query(**given: Any) -> ListQuery:
    return registry_rig.a_query(resource=APPLIED_QUOTA, **given)


async def create(served: Served, plural: str, obj: Object) -> None:
    namespace = obj["metadata"].get("namespace", "")
    await served[plural].create(USER, namespace, Decoded(obj), WriteOptions())


async def create_shoot(served: Served, namespace: str, machines: int) -> None:
    """2 cpu and 8Gi per machine."""
    shoot = a_shoot(name=f"of-{machines}", namespace=namespace, workers=[a_worker(maximum=machines)])
    await create(served, "shoots", shoot)


@pytest_asyncio.fixture
async def served() -> AsyncIterator[Served]:
    """Two namespaces, both with a quota of each scope."""
    async with a_registry() as (served, _):
        metrics = {"cpus": "30", "memory": "400Gi"}
        await create(served, "cloudprofiles", a_profile())
        await create(served, "quotas", a_quota(name="account", metrics=metrics, days=14))
        per_namespace = a_quota(name="project", scope="project", metrics={"cpu": "10", "gpu": "0"})
        per_namespace["spec"] |= {"machineTypes": ["small"], "warnAtPercent": 70}
        await create(served, "quotas", per_namespace)
        for namespace in (ONE, TWO):
            binding = a_binding(namespace=namespace, quotas=["account", "project"])
            await create(served, "crosssecretbindings", binding)
        yield served


async def get(served: Served, namespace: str, name: str) -> Object:
    return (await served["appliedquotas"].get(namespace, name)).object()


async def names(served: Served, namespace: str, query: ListQuery) -> list[str]:
    page = await served["appliedquotas"].list(namespace, query)
    metadata = [record.object()["metadata"] for record in page.records]
    return [f"{entry['namespace']}/{entry['name']}" for entry in metadata]


async def test_a_secret_quota_shows_the_total_and_the_own_part(served: Served) -> None:
    await create_shoot(served, ONE, 3)
    await create_shoot(served, TWO, 5)

    found = await get(served, ONE, SECRET)

    assert found["spec"] == {
        "quotaRef": {"namespace": "garden-trial", "name": "account"},
        "scope": "secret",
        "metrics": {"cpus": "30", "memory": "400Gi"},
        "clusterLifetimeDays": 14,
    }
    assert found["status"] == {
        "hard": {"cpus": "30", "memory": "400Gi"},
        "used": {"cpus": "16", "memory": "64Gi"},
        "usedHere": {"cpus": "6", "memory": "24Gi"},
        "left": {"cpus": "14", "memory": "336Gi"},
        "percent": 53,
        "clusterLifetimeDays": 14,
        "bindings": ["binding"],
        "bindingRefs": [{"kind": "CrossSecretBinding", "name": "binding"}],
        "shoots": 1,
        "quotaclaims": 0,
    }


async def test_a_per_namespace_quota_shows_nothing_of_other_namespaces(served: Served) -> None:
    await create_shoot(served, TWO, 5)
    await create_shoot(served, ONE, 3)

    found = await get(served, ONE, PER_NAMESPACE)

    assert found["spec"]["machineTypes"] == ["small"]
    assert found["spec"]["warnAtPercent"] == 70
    assert found["status"]["used"] == found["status"]["usedHere"] == {"cpu": "6", "gpu": "0"}
    assert found["status"]["left"] == {"cpu": "4", "gpu": "0"}
    assert found["status"]["percent"] == 60
    assert TWO not in str(found)


async def test_without_shoots_nothing_is_used(served: Served) -> None:
    status = (await get(served, ONE, SECRET))["status"]

    assert status["used"] == status["usedHere"] == {"cpus": "0", "memory": "0"}
    assert (status["percent"], status["shoots"]) == (0, 0)


async def test_left_is_never_negative(served: Served) -> None:
    await create_shoot(served, ONE, 5)
    quota = (await served["quotas"].get("garden-trial", "project")).object()
    quota["spec"]["metrics"] = {"cpu": "4"}
    await served["quotas"].update(USER, "garden-trial", "project", Decoded(quota), WriteOptions())

    status = (await get(served, ONE, PER_NAMESPACE))["status"]

    assert (status["left"], status["percent"]) == ({"cpu": "0"}, 250)


async def test_every_kind_of_binding_counts(served: Served) -> None:
    for kind, name in (("SecretBinding", "a"), ("SecretBinding", "c")):
        binding = a_binding(kind=kind, name=name, namespace=ONE, quotas=["account"])
        await create(served, "secretbindings", binding)

    assert (await get(served, ONE, SECRET))["status"]["bindings"] == ["a", "binding", "c"]


async def test_a_quota_without_a_binding_here_is_not_found(served: Served) -> None:
    await create(served, "quotas", a_quota(name="unused"))

    for namespace, name in ((ONE, "garden-trial.unused"), ("garden-three", SECRET)):
        with pytest.raises(StatusError, match=f'appliedquotas.+ "{name}" not found') as refused:
            await get(served, namespace, name)
        assert refused.value.code == 404


def test_a_quota_that_is_being_deleted_denies_instead_of_evicting() -> None:
    quota = a_quota(scope="shared", selects={})
    budget = {"period": "Once", "metrics": {"cost": "10"}}
    quota["spec"]["budget"] = budget | {"whenSpent": "Evict"}
    assert applied_spec(quota)["budget"] == budget | {"whenSpent": "Evict"}

    quota["metadata"]["deletionTimestamp"] = "2026-01-01T00:00:00Z"

    assert applied_spec(quota)["budget"] == budget | {"whenSpent": "Deny"}


async def test_selectors(served: Served) -> None:
    both = [f"{ONE}/{SECRET}", f"{ONE}/{PER_NAMESPACE}"]

    assert await names(served, ONE, a_query()) == both
    assert await names(served, ONE, a_query(fields="spec.scope=secret")) == both[:1]
    assert await names(served, ONE, a_query(fields=f"metadata.name={PER_NAMESPACE}")) == both[1:]
    assert await names(served, ONE, a_query(fields=f"metadata.namespace={TWO}")) == []
    assert await names(served, ONE, a_query(labels="team")) == []
    assert await names(served, ONE, a_query(labels="!team")) == both


async def test_pages_show_one_version(served: Served) -> None:
    rest = served["appliedquotas"]
    whole = await rest.list("", a_query())
    first = await rest.list("", a_query(limit=3))
    await create_shoot(served, TWO, 5)
    second = await rest.list("", a_query(limit=3, continue_token=first.continue_token))

    assert [*first.records, *second.records] == whole.records
    assert (len(first.records), len(second.records)) == (3, 1)
    assert first.resource_version == second.resource_version == whole.resource_version
    assert second.continue_token == ""


async def test_the_version_is_that_of_a_list(served: Served) -> None:
    found = await get(served, ONE, SECRET)
    page = await served["shoots"].list(ONE, a_query())

    assert found["metadata"]["resourceVersion"] == str(page.resource_version)


async def test_its_row_shows_how_much_is_left(served: Served) -> None:
    await create_shoot(served, ONE, 3)

    row = cells(APPLIED_QUOTA, await get(served, ONE, PER_NAMESPACE), NO_HEADER, now=NOW)

    assert row[:7] == [
        PER_NAMESPACE,
        "garden-trial/project",
        "project",
        "6/10 CPUs",
        "cpu: 6/10, gpu: 0/0",
        "60%",
        "cpu: 4, gpu: 0",
    ]


async def test_other_verbs_are_not_allowed(served: Served) -> None:
    with pytest.raises(StatusError) as refused:
        await served["appliedquotas"].delete(USER, ONE, SECRET, DeleteOptions())

    assert refused.value.code == 405


async def test_only_a_long_list_gives_way_to_writes(served: Served) -> None:
    for number in range(30):
        await create(served, "crosssecretbindings", a_binding(namespace=f"garden-{number}", quotas=["project"]))

    with patch.object(Pacer, "wait_for_slice") as wait_for_slice:
        await served["appliedquotas"].list(ONE, a_query())
        wait_for_slice.assert_not_awaited()
        await served["appliedquotas"].list("", a_query())
        wait_for_slice.assert_awaited()
