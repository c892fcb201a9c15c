"""Configurations, params and ResourceQuotas from a cluster that changes, refuses and disappears."""

import asyncio
import time
from collections.abc import AsyncIterator, Iterator

import pytest

from admission.policy.registration.configuration_source import API_VERSION, PLURALS, POLICIES, ParamKind
from apis.garden.v1beta1.register import SHOOT
from apis.meta.errors import StatusError
from quotaapi.apiserver.admission_sources import cluster_params
from quotaapi.apiserver.admission_sources.cluster_source import ClusterSource
from quotaapi.apiserver.composition.secure_serving import ClusterTasks
from quotaapi.kube.api_client import KubeClient
from quotaapi.kube.client_config import CONNECTIONS
from quotaapi.quotaserver.resource_quotas import RESOURCE_QUOTAS, ClusterResourceQuotas
from tests.helpers.facts import mentions
from tests.helpers.fakes.admission_objects import DISCOVERY, KINDS
from tests.helpers.fakes.host_cluster import ACCESS_REVIEWS, Cluster
from tests.helpers.objects.admission_configurations import a_policy, a_resource_quota, an_object
from tests.helpers.server.aggregated import kubeconfig
from tests.helpers.waiting import until

LIMIT = ParamKind("example.com/v1", "Limit")


@pytest.fixture
def cluster(authorities) -> Iterator[Cluster]:
    with Cluster(authorities.kube) as running:
        yield running


@pytest.fixture
async def client(cluster, authorities, tmp_path) -> AsyncIterator[KubeClient]:
    config = kubeconfig(tmp_path, cluster, authorities.kube)
    client = await KubeClient.connect(config, time.monotonic)
    yield client
    await client.close()


@pytest.fixture
async def source(client) -> AsyncIterator[ClusterSource]:
    async with asyncio.TaskGroup() as group:
        tasks = ClusterTasks(group)
        yield ClusterSource(client, tasks.spawn)
        tasks.cancel()


def follow(source: ClusterSource) -> list[str]:
    """Grows by the names of all policies with each change."""
    seen: list[str] = []
    source.follow(POLICIES, lambda found: seen.append("".join(o["metadata"]["name"] for o in found)))
    return seen


def watches(source: ClusterSource) -> dict[str, float]:
    (family,) = source.collect()
    return {s.labels["path"].partition("/v1/")[2]: s.value for s in family.samples}


async def test_followers_get_all_pages_and_every_change(cluster, source) -> None:
    cluster.put(*map(a_policy, "dcb"))
    seen = follow(source)
    await until(lambda: seen == ["bcd"])

    cluster.put(a_policy("a"))
    cluster.remove(a_policy("c"))

    await until(lambda: seen == ["bcd", "abcd", "abd"])


async def test_what_may_not_be_read_is_unknown_and_not_empty(cluster, source) -> None:
    cluster.refuses[PLURALS[POLICIES]] = 403
    seen = follow(source)

    await until(lambda: "HTTP 403" in source.check())
    assert not seen

    cluster.refuses.clear()
    await until(lambda: seen == [""] and not source.check())


async def test_an_api_that_the_cluster_lacks_is_empty_until_it_appears(cluster, source) -> None:
    cluster.refuses[PLURALS[POLICIES]] = 404
    seen = follow(source)
    await until(lambda: seen == [""] and not source.check())

    cluster.put(a_policy("a"))
    cluster.refuses.clear()

    await until(lambda: seen == ["", "a"])


async def test_without_the_cluster_policies_stay_and_counted_creates_are_refused(cluster, source) -> None:
    cluster.put(a_policy("a"), a_resource_quota("dev", "5"))
    seen = follow(source)
    quotas = ClusterResourceQuotas(source.require(RESOURCE_QUOTAS), str)
    with pytest.raises(StatusError, match=r"ResourceQuotas .* other") as unsynced:
        quotas.limits("other", SHOOT)
    await until(lambda: not source.check())

    await asyncio.to_thread(cluster.go)
    await until(lambda: not any(watches(source).values()))
    assert (seen, source.check(), quotas.limits("other", SHOOT)) == (["a"], "", [])
    with pytest.raises(StatusError, match=r"ResourceQuotas .* dev") as outdated:
        quotas.limits("dev", SHOOT)
    assert unsynced.value.code == outdated.value.code == 503

    cluster.remove(a_policy("a"))
    cluster.come()
    await until(lambda: all(watches(source).values()))
    assert (seen, quotas.limits("dev", SHOOT)) == (["a", ""], [("objects", "5")])


async def test_params_take_few_watches_which_end_with_their_policy(cluster, source) -> None:
    policy = a_policy("a", paramKind={"apiVersion": LIMIT.api_version, "kind": "Limit"})
    cluster.put(policy, *(an_object(LIMIT.api_version, "Limit", "limit", ns) for ns in "abcde"))
    seen = follow(source)
    await until(lambda: seen == ["a"])

    for namespace in "abcdea":
        found = await source.params(LIMIT, namespace)
        assert list(found.objects) == [cluster.objects["limits", namespace, "limit"]]
    separate = {f"namespaces/{namespace}/limits" for namespace in "abc"}
    assert set(watches(source)) == {PLURALS[POLICIES], "limits", *separate}

    cluster.remove(policy)
    await until(lambda: seen == ["a", ""])
    assert set(watches(source)) == {PLURALS[POLICIES]}


@pytest.mark.slow
async def test_more_param_kinds_than_connections_hold_up_no_access_review(cluster, client, source, monkeypatch) -> None:
    """Gatekeeper has a kind for each template."""
    api_version = "constraints.gatekeeper.sh/v1"
    kinds = {f"rule{number}s": f"Rule{number}" for number in range(CONNECTIONS + 10)}
    resources = [{"name": name, "kind": kind, "namespaced": False, "verbs": ["watch"]} for name, kind in kinds.items()]
    monkeypatch.setitem(DISCOVERY, f"/apis/{api_version}", resources)
    for plural, kind in kinds.items():
        monkeypatch.setitem(KINDS, plural, (api_version, kind))
        cluster.put(an_object(api_version, kind, "constraint"))

    for kind in kinds.values():
        assert (await source.params(ParamKind(api_version, kind), "dev")).objects
    await until(lambda: all(cluster.asked[plural] >= 2 for plural in kinds))  # a list and a watch

    review = await client.request("POST", f"/apis/authorization.k8s.io/v1/{ACCESS_REVIEWS}", {"spec": {"user": "ada"}})
    assert review.body["status"]["allowed"]


async def test_params_without_a_namespace_are_for_every_namespace(cluster, source) -> None:
    cluster.put(an_object(LIMIT.api_version, "Ceiling", "ceiling"))

    found = await source.params(ParamKind(LIMIT.api_version, "Ceiling"), "dev")

    assert (len(found.objects), found.namespaced) == (1, False)


@pytest.mark.parametrize(
    ("kind", "code", "facts"),
    [
        (ParamKind("example.com/v2", "Limit"), 404, ["example.com/v2", "Limit"]),
        (ParamKind("example.com/v1", "Other"), 404, ["example.com/v1", "Other"]),
        (LIMIT, 503, ["list", "watch", "limits"]),
    ],
)
async def test_unreadable_params_are_an_error_of_their_policy_only(cluster, source, kind, code, facts) -> None:
    cluster.refuses["limits"] = 403

    with pytest.raises(StatusError) as refused:
        await source.params(kind, "dev")

    assert refused.value.code == code
    assert mentions(refused.value.message, *facts)
    assert not source.check()


async def test_a_404_does_not_remove_known_policies(cluster, source) -> None:
    cluster.put(a_policy("a"))
    seen = follow(source)
    await until(lambda: seen == ["a"])

    await asyncio.to_thread(cluster.go)
    cluster.refuses[PLURALS[POLICIES]] = 404
    cluster.come()
    policies = source.require(f"/apis/{API_VERSION}/{PLURALS[POLICIES]}")
    await until(lambda: "HTTP 404" in policies.fault or seen != ["a"])

    assert seen == ["a"]


async def test_deleted_params_are_not_used(cluster, source, monkeypatch) -> None:
    monkeypatch.setattr(cluster_params, "TTL_SECONDS", 0.0)
    deleted, kept = (an_object(LIMIT.api_version, "Limit", name, "dev") for name in "ab")
    cluster.put(deleted, kept)
    assert len((await source.params(LIMIT, "dev")).objects) == 2

    async def one_is_left() -> bool:
        return len((await source.params(LIMIT, "dev")).objects) == 1

    cluster.remove(deleted)
    await until(one_is_left)

    # The kind is deleted too, but the watch doesn't report that its last object is gone.
    cluster.status = 404
    with pytest.raises(StatusError, match="paramKind") as refused:
        await source.params(LIMIT, "dev")
    assert refused.value.code == 404


async def test_params_outlast_a_long_absence_of_the_cluster(cluster, source, monkeypatch) -> None:
    monkeypatch.setattr(cluster_params, "TTL_SECONDS", 0.0)
    cluster.put(an_object(LIMIT.api_version, "Limit", "limit", "dev"))
    known = await source.params(LIMIT, "dev")

    await asyncio.to_thread(cluster.go)

    assert await source.params(LIMIT, "dev") == known
