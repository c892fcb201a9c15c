"""Quotas with selectors on in-memory replicas: first writes, the leader's rounds, and their races."""

import asyncio
from collections.abc import AsyncIterator
from unittest.mock import patch

import pytest
import pytest_asyncio

from admission.quota.model.selection import MAX_QUOTAS, Selection, Selectors
from admission.quota.write_rules.namespace_change import NamespaceChange
from apis.garden.storage_keys import NAMESPACE_LEDGERS, namespace_ledger_key
from apis.garden.v1beta1.gardener.secretbindings import ALLOW_MISSING
from apis.meta import errors
from apis.meta.storage.transaction import Committed, Transaction
from tests.helpers.facts import mentions
from tests.helpers.in_process.leader_replica import leader_replica
from tests.helpers.in_process.replica import replica
from tests.helpers.in_process.selecting_leader import BLUE, RED, Platform
from tests.helpers.objects.builders import a_binding, a_quota, a_request, a_shoot


@pytest_asyncio.fixture
async def platform() -> AsyncIterator[Platform]:
    """Every revision of a test is verified."""
    async with leader_replica() as leader:
        first = leader.backend.revision
        leader.namespaces.put("garden-dev", BLUE)
        yield Platform(leader)
        assert await leader.violations(first=first, check_limits=True) == []


async def test_first_writes_use_the_labels_of_the_cluster_not_of_the_cache(platform: Platform) -> None:
    platform.namespaces.put("garden-dev", {})
    await platform.quota()
    await platform.round()
    platform.namespaces.lags = True
    platform.namespaces.put("garden-dev", BLUE)

    assert sum(await platform.fill(*"abcde")) == 2
    await platform.round()

    assert platform.used() == 2, "the leader's outdated labels change nothing"


async def test_a_namespace_that_is_created_again_does_not_inherit_its_quotas(platform: Platform) -> None:
    await platform.quota("blue", 5, BLUE)
    await platform.quota("red", 1, RED)
    await platform.round()
    platform.namespaces.put("garden-dev", RED, uid="second")

    assert sum(await platform.fill(*"abc")) == 1
    assert (platform.used("blue"), platform.used("red")) == (0, 1)


async def test_a_first_write_follows_a_selector_that_its_replica_has_not_seen(platform: Platform) -> None:
    backend = platform.leader.backend
    created = False

    async def commit_after_a_new_quota(transaction: Transaction) -> Committed:
        nonlocal created
        if not created:
            created = True
            await platform.quota(limit=1)
        return await backend.commit(transaction)

    async with replica(backend, commit_after_a_new_quota, platform.namespaces) as other:
        admitted = await asyncio.gather(*(other.admits(a_shoot(name)) for name in "abc"))

    assert (sum(admitted), platform.used()) == (1, 1)


async def test_a_write_that_is_resolved_again_survives_the_end_of_its_first_batch(platform: Platform) -> None:
    """After a lost race a batch backs off before it ends, while its refused writes go on."""
    backend = platform.leader.backend
    namespaces = platform.namespaces
    await platform.one.put(a_binding(namespace="new", quotas=["quota"]))
    await platform.fill("first")
    namespaces.put("new", BLUE)
    rivals = [platform.quota]

    async def commit_after_a_rival(transaction: Transaction) -> Committed:
        if rivals:
            await rivals.pop()()
        return await backend.commit(transaction)

    async with replica(backend, commit_after_a_rival, namespaces) as other:
        await asyncio.gather(*(other.put(a_shoot(namespace=n)) for n in ("new", "garden-dev")))

    assert platform.used() == 1


async def test_a_refused_first_write_and_a_dry_run_store_nothing(platform: Platform) -> None:
    await platform.quota(limit=0)
    await platform.quota("wide", 5, {})
    revision = platform.leader.backend.revision

    assert await platform.fill("a") == [False]
    platform.namespaces.put("garden-dev", RED)
    await platform.one.put(a_shoot(), dry_run=True)

    assert platform.leader.backend.revision == revision


async def test_a_namespace_that_joins_a_full_quota_is_counted_and_can_only_shrink(platform: Platform) -> None:
    await platform.fill(*"abc")
    await platform.quota()
    assert (platform.used(), platform.ready()["status"]) == (0, "False")

    await platform.round()

    assert (platform.used(), platform.ready()["status"]) == (3, "True")
    assert await platform.fill("d") == [False]
    await platform.one.write(None, "Shoot", "garden-dev", "a")
    platform.namespaces.put("garden-dev", RED)
    await platform.round()
    assert (platform.used(), platform.keys("trial.team")) == (0, [])


async def test_only_a_new_selector_makes_a_quota_unready(platform: Platform) -> None:
    await platform.quota()
    await platform.round()

    await platform.quota(limit=7)
    assert (platform.ready()["status"], platform.ready()["observedGeneration"]) == ("True", 2)
    await platform.quota(labels=RED)
    assert (platform.ready()["status"], platform.ready()["observedGeneration"]) == ("False", 3)


async def test_a_quota_is_not_ready_while_one_of_its_namespaces_fails(
    platform: Platform, monkeypatch: pytest.MonkeyPatch
) -> None:
    async def unavailable(_name: str) -> None:
        raise errors.service_unavailable("kube-apiserver is away")

    await platform.quota("blue")
    await platform.quota("red", labels=RED)
    with monkeypatch.context() as patch:
        patch.setattr(platform.namespaces, "live_namespace", unavailable)
        with pytest.raises(errors.StatusError):
            await platform.round()
    assert [platform.ready(name)["status"] for name in ("blue", "red")] == ["False", "True"]

    await platform.round()
    assert platform.ready("blue")["status"] == "True"


async def test_a_selection_from_before_a_change_of_a_selector_is_not_stored(platform: Platform) -> None:
    await platform.quota()
    change = NamespaceChange(await platform.one.resolver.resolve("garden-dev"))
    await platform.quota(labels=RED)

    token = platform.leader.fencing_token()
    await platform.one.evaluator.admit_change(change, seen=None, fencing_token=token)

    assert (change.applied, platform.keys(NAMESPACE_LEDGERS)) == (False, [])


async def test_a_new_quota_does_not_inherit_the_usage_of_a_deleted_one(platform: Platform) -> None:
    await platform.quota(scope="project")
    await platform.fill("a", "b")
    await platform.one.write(None, "Quota", "garden-trial", "team")
    await platform.one.put(a_quota(name="team", scope="project", metrics={"shoots": "1"}))
    await platform.one.put(a_binding(name="new", quotas=["team"]))

    assert await platform.fill("c") == [True]
    assert await platform.one.admits(a_shoot("d", binding="new"))
    await platform.round()

    assert not await platform.one.admits(a_shoot("e", binding="new"))


async def test_nothing_is_left_of_a_deleted_quota_or_namespace(platform: Platform) -> None:
    platform.namespaces.put("empty", BLUE)
    await platform.quota()
    await platform.quota("stays", 5)
    await platform.fill("a")
    await platform.round()

    await platform.one.write(None, "Quota", "garden-trial", "team")
    for name in ("empty", "garden-dev"):
        platform.namespaces.remove(name)
    await platform.round()

    assert platform.keys("team") == []
    assert platform.keys(NAMESPACE_LEDGERS) == [namespace_ledger_key("garden-dev")]
    assert platform.used("stays") == 1, "an object that outlives its namespace stays charged"
    await platform.one.write(None, "Shoot", "garden-dev", "a")
    await platform.one.write(None, "CrossSecretBinding", "garden-dev", "binding")
    await platform.round()
    assert platform.keys(NAMESPACE_LEDGERS) == []


async def test_a_binding_neither_uses_nor_keeps_a_quota_with_a_selector(platform: Platform) -> None:
    waiting = a_binding(name="waiting", quotas=["team"])
    waiting["metadata"]["annotations"] = {ALLOW_MISSING: "true"}
    await platform.one.put(waiting)
    await platform.quota()

    with pytest.raises(errors.StatusError) as binding:
        await platform.one.put(a_binding(name="late", quotas=["team"]))
    with pytest.raises(errors.StatusError) as shoot:
        await platform.one.put(a_shoot(binding="waiting"))
    await platform.one.write(None, "Quota", "garden-trial", "team")

    [cause] = binding.value.status()["details"]["causes"]
    assert (cause["field"], cause["reason"]) == ("quotas[0]", "FieldValueForbidden")
    assert mentions(cause["message"], "garden-trial/team", "selector")
    assert shoot.value.code == 403
    assert mentions(shoot.value.message, "waiting", "garden-trial/team", "selector")


async def test_a_grant_raises_one_namespace_and_must_end_before_its_quota(platform: Platform) -> None:
    await platform.quota(limit=1, scope="project")
    request = a_request(quota="team", metrics={"shoots": "1"})
    request["status"] = {"phase": "Granted", "granted": {"metrics": {"shoots": "1"}}}
    await platform.one.put(request)

    assert sum(await platform.fill(*"abc")) == 2
    with pytest.raises(errors.StatusError) as refused:
        await platform.one.write(None, "Quota", "garden-trial", "team")
    assert refused.value.code == 409
    assert mentions(refused.value.message, 1, "garden-dev/request")


async def test_too_many_quotas_stop_increases_and_the_condition_names_the_namespace(platform: Platform) -> None:
    await platform.fill("a", "b")
    names = [f"q{number:02}" for number in range(MAX_QUOTAS + 1)]
    for name in names:
        await platform.quota(name, 10)
    await platform.round()

    assert [platform.ready(name)["status"] for name in names] == ["True"] * MAX_QUOTAS + ["False"]
    assert platform.ready(names[-1])["message"].endswith(": garden-dev")
    with pytest.raises(errors.StatusError) as refused:
        await platform.one.put(a_shoot("c"))
    assert refused.value.code == 403
    assert mentions(refused.value.message, "garden-dev", MAX_QUOTAS + 1, MAX_QUOTAS)
    await platform.one.write(None, "Shoot", "garden-dev", "a")

    await platform.one.write(None, "Quota", "garden-trial", names[0])
    await platform.round()
    assert await platform.fill("c") == [True]
    assert (platform.used(names[-1]), platform.ready(names[-1])["status"]) == (2, "True")


async def test_a_child_counts_only_while_its_parent_exists_and_says_so(platform: Platform) -> None:
    await platform.fill("a")
    await platform.quota("child", 1, {}, parent="team")
    await platform.round()
    assert (platform.used("child"), platform.ready("child")["reason"]) == (0, "ParentNotFound")

    await platform.quota("team", 5)
    await platform.round()
    assert (platform.used("child"), platform.ready("child")["status"]) == (1, "True")
    assert await platform.fill("b") == [False]

    await platform.one.write(None, "Quota", "garden-trial", "team")
    await platform.round()
    assert (platform.used("child"), platform.ready("child")["reason"]) == (0, "ParentNotFound")


async def test_a_create_is_admitted_while_the_last_object_takes_the_ledger_with_it(platform: Platform) -> None:
    await platform.fill("0")
    for number in range(5):
        removal = asyncio.ensure_future(platform.one.write(None, "Shoot", "garden-dev", str(number)))
        for _ in range(number):
            await asyncio.sleep(0)  # varies the interleaving
        assert await platform.fill(str(number + 1)) == [True]
        await removal


async def test_a_write_touches_as_many_keys_with_many_selected_namespaces_as_with_one(platform: Platform) -> None:
    await platform.quota(limit=10)
    await platform.leader.one.put(a_shoot("creates-the-usages"))
    backend = platform.leader.backend
    touched = []

    async def commit(transaction: Transaction) -> Committed:
        touched.append((len(transaction.guards), len(transaction.writes)))
        return await backend.commit(transaction)

    for name, namespaces in (("a", 1), ("b", 200)):
        for number in range(namespaces):
            platform.namespaces.put(f"ns-{number}", BLUE)
        await platform.round()
        async with replica(backend, commit, platform.namespaces) as other:
            await other.put(a_shoot(name))

    assert len(platform.keys(NAMESPACE_LEDGERS)) == 201
    assert touched[0] == touched[1]


async def test_billing_labels_are_followed_without_any_quota(platform: Platform) -> None:
    await platform.fill("a")
    await platform.round()
    platform.namespaces.put("garden-dev", {**RED, "color": "green"})
    await platform.round()

    ledger = platform.leader.backend.records[namespace_ledger_key("garden-dev")]
    assert Selection.of_record(ledger).labels == (("team", "red"),)


async def test_a_changed_selector_is_compared_only_with_the_namespaces_it_can_affect(platform: Platform) -> None:
    for team in ("red", "green", "yellow"):
        platform.namespaces.put(team, {"team": team})
    await platform.quota("other", labels=BLUE)
    await platform.quota("team", labels=RED)
    for _ in range(2):
        await platform.round()

    await platform.quota("team", labels={"team": "green"})
    with patch.object(Selectors, "select", autospec=True, side_effect=Selectors.select) as select:
        await platform.round()

    assert {call.args[1] for call in select.call_args_list} == {"red", "green"}


async def test_a_new_selector_reaches_a_namespace_that_is_not_in_the_cache(platform: Platform) -> None:
    """On a stand-alone server, that is every namespace without a manifest."""
    platform.namespaces.cached = {}
    await platform.fill("a")
    await platform.round()

    await platform.quota()
    await platform.round()

    assert platform.used() == 1


async def test_a_create_in_a_known_namespace_does_not_wait_for_kube_apiserver(platform: Platform) -> None:
    await platform.quota()
    await platform.round()

    with patch.object(platform.namespaces, "live_namespace", side_effect=errors.service_unavailable("down", 1)):
        assert await platform.fill("a") == [True]
