"""QuotaClaims on a real server."""

import pytest

from tests.helpers.clients.api import Answer, Api, Object
from tests.helpers.etcd.inspection import fingerprint
from tests.helpers.facts import mentions
from tests.helpers.objects.builders import a_binding, a_claim, a_profile, a_quota, a_request, a_shoot
from tests.helpers.server.process import ServerProcess
from tests.helpers.waiting import until

LICENSES = "example.com/licenses"
CLAIM = "namespaces/garden-dev/quotaclaims/claim"
MERGE = {"Content-Type": "application/merge-patch+json"}
APPLY = {"Content-Type": "application/apply-patch+yaml"}
PAST = "2020-01-01T00:00:00Z"


async def have_quota(api: Api, metrics: dict[str, str], scope: str = "secret") -> None:
    await api.have(a_quota(metrics=metrics, scope=scope), a_binding(quotas=["quota"]))


async def ask(api: Api, metrics: Object) -> Answer:
    return await api.request("PATCH", CLAIM, {"spec": {"metrics": metrics}}, headers=MERGE)


async def observe(api: Api, metrics: Object | None) -> Answer:
    patch = {"status": {"observed": metrics}}
    return await api.request("PATCH", f"{CLAIM}/status", patch, headers=MERGE)


async def used(api: Api) -> dict[str, str]:
    return await api.used("garden-trial", "quota")


async def test_a_claim_reserves_its_amounts_until_it_is_deleted(api: Api) -> None:
    await have_quota(api, {LICENSES: "5"})

    created = await api.create(a_claim(metrics={LICENSES: "4"}))
    refused = await api.create(a_claim("second", {LICENSES: "2"}))

    assert created.body["status"] == {"charged": {LICENSES: "4"}}
    assert f"used {LICENSES} 4 of 5 (80%)" in created.warnings[0]
    assert refused.status == 403
    assert f"requested: {LICENSES}=2, used: {LICENSES}=4, limited: {LICENSES}=5" in refused.message
    (applied,) = await api.items("AppliedQuota", "garden-dev")
    assert (applied["status"]["quotaclaims"], applied["status"]["left"]) == (1, {LICENSES: "1"})
    await api.delete("QuotaClaim", "garden-dev", "claim")
    assert await used(api) == {LICENSES: "0"}


@pytest.mark.usefixtures("verified")
async def test_what_is_observed_is_charged_beyond_the_limit(api: Api) -> None:
    await have_quota(api, {LICENSES: "5", "quotaclaims": "1"})
    await api.have(a_claim(metrics={LICENSES: "2"}), a_claim("empty", {}))

    observed = await observe(api, {LICENSES: "7", "pods": "1"})

    assert observed.body["status"]["charged"] == {LICENSES: "7", "pods": "1"}
    assert await used(api) == {LICENSES: "7", "quotaclaims": "2"}
    assert (await ask(api, {LICENSES: "8"})).status == 403
    assert (await ask(api, {LICENSES: "3"})).status == 200
    assert (await observe(api, None)).body["status"] == {"charged": {LICENSES: "3"}}
    assert (await used(api))[LICENSES] == "3"


async def test_usage_far_beyond_a_later_limit_can_be_shown(api: Api) -> None:
    await have_quota(api, {"cpu": "1"})
    await api.have(a_claim(metrics={LICENSES: "9E"}))
    await api.patch("Quota", "garden-trial", "quota", {"spec": {"metrics": {LICENSES: "5"}}})

    (applied,) = await api.items("AppliedQuota", "garden-dev")

    assert applied["status"]["used"][LICENSES] == "9E"
    assert applied["status"]["percent"] == 2**31 - 1


async def test_a_client_cannot_write_what_is_charged_or_observe_in_a_create(api: Api) -> None:
    forged = {"charged": {LICENSES: "0"}, "observed": {LICENSES: "9"}}

    created = await api.create({**a_claim(binding=None), "status": forged})
    patch = {"status": {"charged": {LICENSES: "0"}}}
    patched = await api.request("PATCH", f"{CLAIM}/status", patch, headers=MERGE)

    assert created.body["status"] == patched.body["status"] == {"charged": {LICENSES: "1"}}
    assert not any("f:status" in e["fieldsV1"] for e in created.body["metadata"]["managedFields"])


async def test_server_side_apply_charges_and_a_repetition_writes_nothing(api: Api) -> None:
    await have_quota(api, {LICENSES: "5"})
    options = {"params": {"fieldManager": "ci"}, "headers": {"Content-Type": "application/apply-patch+yaml"}}

    answers = [
        await api.request("PATCH", CLAIM, a_claim(metrics={LICENSES: amount}), **options) for amount in ("1", "3", "3")
    ]

    assert [answer.body["status"]["charged"][LICENSES] for answer in answers] == ["1", "3", "3"]
    assert answers[1].body == answers[2].body
    assert await used(api) == {LICENSES: "3"}


async def test_claims_and_shoots_share_a_limit(api: Api) -> None:
    await have_quota(api, {"cpu": "5"})
    await api.have(a_profile(), a_claim(metrics={"cpus": "4"}))

    assert (await api.create(a_shoot(machines=1))).status == 403


async def test_a_terminating_binding_takes_only_empty_claims_and_stays_for_them(api: Api) -> None:
    await have_quota(api, {LICENSES: "5"})
    await api.have(a_claim("first"))
    deleted = await api.delete("CrossSecretBinding", "garden-dev", "binding")

    assert mentions(deleted.warnings[0], "1 quotaclaim", "garden-dev/first")
    refused = await api.create(a_claim())
    assert (refused.status, refused.shortages) == (403, [])
    assert mentions(refused.message, "binding", "deleted")
    await api.have(a_claim(metrics={}))
    assert (await ask(api, {LICENSES: "1"})).status == 403
    assert (await observe(api, {LICENSES: "2"})).status == 200
    assert await used(api) == {LICENSES: "3"}
    await api.request("DELETE", "namespaces/garden-dev/quotaclaims")


@pytest.mark.parametrize(("limit", "asked"), [("10Gi", "6Gi"), ("10G", "6G")])
async def test_amounts_are_shown_in_the_format_of_their_limit(api: Api, limit: str, asked: str) -> None:
    await have_quota(api, {"example.com/cache": limit})
    await api.have(a_claim(metrics={"example.com/cache": asked}))

    refused = await api.create(a_claim("second", {"example.com/cache": asked}))

    assert await used(api) == {"example.com/cache": asked}
    [cause] = refused.body["details"]["causes"]
    assert cause["message"].split(",")[:3] == [f"requested={asked}", f"used={asked}", f"limited={limit}"]


@pytest.mark.parametrize(
    ("metrics", "reason"),
    [
        ({LICENSES: "-1"}, "must be greater than or equal to 0"),
        ({LICENSES: "1e300"}, "must be less than or equal to 9223372036854775807"),
        ({LICENSES: "many"}, "must be a quantity"),
        ({"count/pods": "500m"}, "must be an integer"),
        ({"licenses": "1"}, "a domain-qualified name"),
        ({"shoots": "1"}, "the server counts these objects itself"),
        ({"cpu": "1", "cpus": "1"}, "is the same metric"),
        ({f"example.com/{'x' * 5000}": "1"}, "no more than 317 characters"),
        ({f"example.com/m{n}": "1" for n in range(5000)}, "must have at most 32"),
    ],
)
async def test_bad_metrics_are_refused_and_change_nothing(
    api: Api, etcd_url: str, metrics: dict[str, str], reason: str
) -> None:
    await api.have(a_claim(metrics={}, binding=None))
    before = fingerprint(etcd_url)

    answers = [
        await api.create(a_claim("bad", metrics, binding=None)),
        await ask(api, metrics),
        await observe(api, metrics),
    ]

    for answer in answers:
        assert answer.status in (400, 422)
        assert reason in answer.message
        assert "status.charged" not in answer.message
    assert fingerprint(etcd_url) == before


@pytest.mark.parametrize(
    ("before", "after"), [(None, {"name": "binding"}), ("binding", None), ("binding", {"name": "b"})]
)
async def test_the_binding_of_a_claim_cannot_change(api: Api, before: str | None, after: Object | None) -> None:
    await have_quota(api, {LICENSES: "5"})
    await api.have(a_claim(binding=before))

    answer = await api.request("PATCH", CLAIM, {"spec": {"secretBindingRef": after}}, headers=MERGE)

    assert answer.status == 422
    assert "immutable" in answer.message


async def test_a_claim_on_a_missing_binding_is_refused(api: Api) -> None:
    answer = await api.create(a_claim())

    assert answer.status == 422
    assert answer.body["details"]["causes"][0]["field"] == "spec.secretBindingRef.name"


async def test_an_expiration_time_that_go_cannot_parse_is_refused(api: Api) -> None:
    answer = await api.create(a_claim(binding=None, expirationTime="2999-01-01t00:00:00z"))

    assert answer.status == 422
    assert answer.body["details"]["causes"][0]["field"] == "spec.expirationTime"


async def test_a_claim_that_has_already_expired_cannot_be_created(api: Api) -> None:
    claim = a_claim(binding=None, expirationTime=PAST)

    created = await api.create(claim)
    applied = await api.request("PATCH", CLAIM, claim, headers=APPLY, params={"fieldManager": "test"})

    for answer in (created, applied):
        assert answer.status == 403, answer
        assert answer.causes == [("spec.expirationTime", "FieldValueInvalid")]


async def test_an_existing_claim_can_be_applied_with_a_time_that_has_passed(api: Api) -> None:
    for time, status in (("2999-01-01T00:00:00Z", 201), (PAST, 200)):
        claim = a_claim(binding=None, expirationTime=time)
        answer = await api.request("PATCH", CLAIM, claim, headers=APPLY, params={"fieldManager": "test"})
        assert answer.status == status, answer


async def test_a_table_shows_the_charge_and_the_object(api: Api) -> None:
    ref = {"group": "apps", "resource": "deployments", "name": "web"}
    await api.have(a_claim(binding=None, objectRef=ref, expirationTime="2999-01-01T00:00:00Z"))
    accept = {"Accept": "application/json;as=Table;v=v1;g=meta.k8s.io"}

    (row,) = (await api.request("GET", CLAIM, headers=accept)).body["rows"]

    assert row["cells"][1:3] == ["1 licenses", f"{LICENSES}: 1"]
    assert row["cells"][3:6] == ["deployments.apps/web", "", "2999-01-01T00:00:00Z"]


async def test_a_grant_raises_the_limit_of_a_qualified_metric(api: Api) -> None:
    await have_quota(api, {"example.com/cache": "1Gi"}, "project")
    claim = a_claim(metrics={"example.com/cache": "3Gi"})
    await api.have(a_request(name="more", metrics={"example.com/cache": "2Gi"}))
    assert (await api.create(claim)).status == 403

    path = "namespaces/garden-dev/quotarequests/more/approval"
    granted = await api.request("PUT", path, {"decision": "Grant"})

    assert granted.status == 200, granted
    await api.have(claim)
    (usage,) = await api.items("QuotaUsage", "garden-dev")
    assert usage["status"]["hard"] == usage["status"]["used"] == {"example.com/cache": "3Gi"}
    assert usage["status"]["conditions"][0]["message"] == "example.com/cache 3Gi of 3Gi (100%)"


async def test_the_server_deletes_expired_and_orphaned_claims(api: Api, server: ServerProcess) -> None:
    await have_quota(api, {LICENSES: "5"})
    owner = (await api.create(a_claim("owner"))).body
    owned = a_claim("owned")
    reference = {key: owner[key] for key in ("apiVersion", "kind")}
    owned["metadata"]["ownerReferences"] = [reference | {"name": "owner", "uid": owner["metadata"]["uid"]}]
    await api.have(owned, a_claim(expirationTime="2999-01-01T00:00:00Z"))
    backdated = await api.patch("QuotaClaim", "garden-dev", "owner", {"spec": {"expirationTime": PAST}})
    assert backdated.status == 200, backdated

    sample = (
        f'quotaapi_quota_used{{metric="{LICENSES}",quota="quota",'
        f'quota_namespace="garden-trial",workload_namespace=""}} 1'
    )
    await until(lambda: len(server.request("GET", "quotaclaims").json()["items"]) == 1)

    assert await used(api) == {LICENSES: "1"}
    await until(lambda: sample in server.request("GET", "/metrics").text)
