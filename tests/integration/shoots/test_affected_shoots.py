"""Warnings name the Shoots that a change affects, with the dates that those Shoots then really get."""

import re
from datetime import UTC, datetime, timedelta

import pytest

from apis.garden.v1beta1.gardener.secretbindings import PROFILE_LABEL
from apis.garden.v1beta1.gardener.shoot import CREATION_TIME, EXPIRATION
from apis.meta.types.times import format_rfc3339, parse_rfc3339
from tests.helpers.clients.api import Answer, Api
from tests.helpers.facts import mentions
from tests.helpers.objects.builders import MACHINES, a_binding, a_profile, a_quota, a_request, a_shoot, a_worker
from tests.helpers.waiting import until

pytestmark = [pytest.mark.integration, pytest.mark.asyncio]

APPROVAL = "namespaces/ann/quotarequests/request/approval"


def in_days(days: float) -> str:
    return format_rfc3339(datetime.now(UTC).replace(microsecond=0) + timedelta(days))


def a_cluster(name: str, annotations: dict[str, str] | None = None, machine: str = "small") -> dict:
    namespace, name = name.split("/")
    shoot = a_shoot(name, namespace=namespace, workers=[a_worker(machine=machine)])
    shoot["metadata"]["annotations"] = annotations or {}
    return shoot


async def expirations(api: Api) -> dict[str, str | None]:
    metadata = [shoot["metadata"] for shoot in (await api.request("GET", "shoots")).body["items"]]
    return {f"{own['namespace']}/{own['name']}": own.get("annotations", {}).get(EXPIRATION) for own in metadata}


async def have_trials(api: Api) -> None:
    """Ann has 6 extra days. One of Bob's clusters is 9 days old, and he has chosen an early date for another."""
    await api.have(
        a_profile(),
        a_quota(name="share", scope="project", days=14),
        a_quota(name="long", scope="project", days=30),
        a_quota(name="total", metrics={"cpu": "100"}, days=25),
        a_binding(namespace="ann", quotas=["share", "total"]),
        a_binding(namespace="bob", quotas=["share"]),
        a_request(namespace="ann", quota="share", days=6),
    )
    assert (await api.request("PUT", APPROVAL, {"decision": "Grant"})).status == 200
    await api.have(
        a_cluster("ann/new"),
        a_cluster("bob/new", machine="large"),
        a_cluster("bob/old", {CREATION_TIME: in_days(-9)}),
        a_cluster("bob/chosen", {EXPIRATION: in_days(2)}),
    )


def bound_to(*quotas: str) -> dict:
    return {"quotas": [{"namespace": "garden-trial", "name": name} for name in quotas]}


@pytest.mark.parametrize(
    ("target", "patch", "expected"),
    [
        (("Quota", "garden-trial", "share"), {"spec": {"clusterLifetimeDays": 7}}, {"earlier": 3}),
        (("Quota", "garden-trial", "share"), {"spec": {"clusterLifetimeDays": 21}}, {"later": 3}),
        (("Quota", "garden-trial", "share"), {"spec": {"clusterLifetimeDays": None}}, {"later": 1, "no longer": 2}),
        (("Quota", "garden-trial", "total"), {"spec": {"clusterLifetimeDays": 22}}, {}),
        (("Quota", "garden-trial", "long"), {"spec": {"clusterLifetimeDays": 1}}, {}),
        (("CrossSecretBinding", "bob", "binding"), bound_to("long"), {"later": 2}),
        (("CrossSecretBinding", "ann", "binding"), bound_to("long", "total"), {"later": 1}),
        (("CrossSecretBinding", "ann", "binding"), bound_to("share"), {}),
    ],
)
async def test_a_lifetimes_warning_predicts_each_date(api: Api, target, patch, expected: dict[str, int]) -> None:
    await have_trials(api)
    before = await expirations(api)

    answer = await api.patch(*target, patch)

    warnings = [warning for warning in answer.warnings if "existing Shoot" in warning]
    counts = (re.search(r"(\d+) existing Shoots? will .*?(earlier|later|no longer)", text) for text in warnings)
    assert {found[2]: int(found[1]) for found in counts} == expected
    named = dict(re.findall(r"(\w+/\w+)(?: \(expires (\S+)\))?", " ".join(warnings)))
    assert len(named) == sum(expected.values())

    async def have_all_moved() -> bool:
        return {name for name, date in (await expirations(api)).items() if date != before[name]} == named.keys()

    await until(have_all_moved)
    for name, date in (await expirations(api)).items():
        if name == "bob/old" and "earlier" in expected:
            # The grace period starts when the controller gets to the Shoot.
            assert parse_rfc3339(named[name]) <= parse_rfc3339(date) <= parse_rfc3339(in_days(1))
        elif name in named:
            assert (date or "") == named[name]


async def test_a_move_names_the_grants_that_stay_behind(api: Api) -> None:
    await have_trials(api)

    with_grant = await api.patch("CrossSecretBinding", "ann", "binding", bound_to("long", "total"))
    without = await api.patch("CrossSecretBinding", "bob", "binding", bound_to("long"))

    assert sum(mentions(warning, "ann/request", "garden-trial/share") for warning in with_grant.warnings) == 1
    assert not any("grant" in warning for warning in without.warnings)


async def test_a_refused_move_advises_no_request_for_a_quota_that_does_not_apply_yet(api: Api) -> None:
    await have_trials(api)
    await api.have(a_quota(name="tiny", scope="project", metrics={"cpu": "1"}, days=1))

    refused = await api.patch("CrossSecretBinding", "bob", "binding", bound_to("tiny"))

    assert refused.status == 403
    assert not any("existing Shoot" in warning for warning in refused.warnings)
    assert "QuotaRequest" not in refused.body["message"]
    assert "requestable" not in str(refused.body["details"])
    assert (await api.create(a_request(namespace="bob", quota="tiny"))).status == 422


async def test_only_the_first_few_shoots_are_named(api: Api) -> None:
    await api.have(a_profile(), a_quota(days=30), a_binding(namespace="ann", quotas=["quota"]))
    await api.have(*(a_cluster(f"ann/s{age}", {CREATION_TIME: in_days(-age)}) for age in range(7)))

    (warning,) = (await api.patch("Quota", "garden-trial", "quota", {"spec": {"clusterLifetimeDays": 10}})).warnings

    assert re.findall(r"ann/s(\d)", warning) == ["6", "5", "4", "3", "2"]
    assert mentions(warning, "7 existing Shoots", "10 days", "2 more")


async def test_retiring_a_machine_type_names_the_shoots_that_have_it(api: Api) -> None:
    await have_trials(api)
    date = (await expirations(api))["bob/new"]
    profile = (await api.request("GET", "cloudprofiles/aws")).body
    profile["spec"]["aws"]["constraints"]["machineTypes"][1]["usable"] = False

    from_quota = await api.patch("Quota", "garden-trial", "share", {"spec": {"machineTypes": ["small", "gpu"]}})
    unused = await api.patch("Quota", "garden-trial", "share", {"spec": {"machineTypes": ["small"]}})
    from_profile = await api.request("PUT", "cloudprofiles/aws", profile)

    for (warning,) in (from_quota.warnings, from_profile.warnings):
        assert mentions(warning, "1 existing Shoot", "bob/new", date)
    assert not unused.warnings


async def test_a_temporary_grant_says_how_long_its_clusters_can_run(api: Api) -> None:
    await api.have(a_quota(scope="project", days=14), a_binding(namespace="ann", quotas=["quota"]))
    await api.have(a_request(namespace="ann", metrics={"cpu": "2"}))
    lasting, temporary = [
        await api.request("PUT", f"{APPROVAL}?dryRun=All", {"decision": "Grant", **terms})
        for terms in ({}, {"expirationTime": in_days(10)})
    ]

    assert (lasting.status, temporary.status, lasting.warnings) == (200, 200, ())
    assert mentions(temporary.warnings[0], "not stopped", "14 more days")


@pytest.mark.parametrize("label", [None, "aws", "gcp"])
async def test_a_binding_for_another_cloud_gets_a_warning(api: Api, label: str | None) -> None:
    binding = a_binding(namespace="ann")
    binding["metadata"]["labels"] = {PROFILE_LABEL: label} if label else {}
    await api.have(a_profile(), binding)

    created = await api.create(a_cluster("ann/new"))

    assert created.status == 201
    assert [mentions(warning, "gcp", "aws", "binding") for warning in created.warnings] == [True] * (label == "gcp")


async def test_two_warnings_give_one_date_for_a_cluster(api: Api) -> None:
    await api.have(a_profile(), a_quota(days=28), a_binding(namespace="ann", quotas=["quota"]), a_cluster("ann/new"))
    day_7 = format_rfc3339(parse_rfc3339((await expirations(api))["ann/new"]) - timedelta(21))
    spec = {"clusterLifetimeDays": 7, "machineTypes": ["large"]}

    answer = await api.patch("Quota", "garden-trial", "quota", {"spec": spec})

    assert [mentions(warning, "ann/new", day_7) for warning in answer.warnings] == [True, True]


@pytest.mark.parametrize(("count", "machines", "least"), [(7, None, 7), (70, None, 50), (70, ["large"], 25)])
async def test_a_dry_run_names_as_many_shoots_as_fit(api: Api, count: int, machines, least: int) -> None:
    large = a_quota(days=30, metrics={"cpu": "200"})
    await api.have(a_profile(), large, a_binding(namespace="garden-blue", quotas=["quota"]))
    await api.have(*(a_cluster(f"garden-blue/trial-{number}") for number in range(count)))
    quota = (await api.request("GET", "namespaces/garden-trial/quotas/quota")).body
    quota["spec"] |= {"clusterLifetimeDays": 10} | ({"machineTypes": machines} if machines else {})

    answer = await api.request("PUT", "namespaces/garden-trial/quotas/quota?dryRun=All", quota)

    assert len(answer.warnings) == (2 if machines else 1)
    for warning in answer.warnings:
        named = warning.count("garden-blue/")
        assert named >= least
        assert named == count or mentions(warning, f"{count - named} more")


async def test_a_binding_that_gains_a_quota_names_the_shoots_whose_type_it_forbids(api: Api) -> None:
    await have_trials(api)
    strict = a_quota(name="strict")
    strict["spec"]["machineTypes"] = ["small"]
    await api.have(strict)

    answer = await api.patch("CrossSecretBinding", "bob", "binding", bound_to("share", "strict"))

    (warning,) = (warning for warning in answer.warnings if "existing Shoot" in warning)
    assert mentions(warning, "quotas:", "1 existing Shoot", "machine type", "bob/new")


async def test_a_new_lifetime_is_announced_although_a_budgets_deadline_is_earlier(api: Api) -> None:
    await api.have(a_profile(), a_quota(), a_binding(namespace="ann", quotas=["quota"]), a_cluster("ann/new"))
    budget = {"metrics": {"cpu": "1n"}, "whenSpent": "Expire", "period": "Once"}
    assert (await api.patch("Quota", "garden-trial", "quota", {"spec": {"budget": budget}})).status == 200

    async def has_deadline() -> bool:
        return (await expirations(api))["ann/new"] is not None

    await until(has_deadline)
    created = (await api.request("GET", "namespaces/ann/shoots/new")).body["metadata"]["creationTimestamp"]
    day_7 = format_rfc3339(parse_rfc3339(created) + timedelta(7))

    answer = await api.patch("Quota", "garden-trial", "quota", {"spec": {"clusterLifetimeDays": 7}})

    (warning,) = (warning for warning in answer.warnings if "existing Shoot" in warning)
    assert mentions(warning, "ann/new", day_7, "budget", (await expirations(api))["ann/new"])


@pytest.mark.parametrize(
    ("types", "change"), [("machineTypes", {"storage": {"class": "premium"}}), ("volumeTypes", {"class": "premium"})]
)
async def test_a_new_storage_class_names_the_usage_that_moves(api: Api, types: str, change: dict) -> None:
    quota = a_quota(metrics={"storage.premium": "0"})
    await api.have(a_profile(), quota, a_binding(namespace="ann", quotas=["quota"]))
    for name, size in (("first", "100Gi"), ("second", "200Gi")):
        await api.have(a_shoot(name, namespace="ann", workers=[a_worker(maximum=6, size=size)]))
    await api.have(
        a_binding(namespace="bob"), a_shoot("same", namespace="bob", workers=[a_worker(machine="large", volume="io1")])
    )
    profile = (await api.request("GET", "cloudprofiles/aws")).body
    profile["spec"]["aws"]["constraints"][types][0] |= change

    (warning,) = (await api.request("PUT", "cloudprofiles/aws", profile)).warnings

    assert mentions(warning, "2 existing Shoots", "ann/first", "ann/second", "1800Gi")
    assert re.findall(r"storage\.\w+", warning) == ["storage.premium", "storage.standard"]

    async def has_moved() -> bool:
        stored = (await api.request("GET", "namespaces/garden-trial/quotas/quota")).body
        return stored["status"]["used"].get("storage.premium") == "1800Gi"

    await until(has_moved)


STANDARD = {"storage": {"class": "standard"}}


async def patch_profile(api: Api, patch: dict) -> Answer:
    return await api.request(
        "PATCH", "cloudprofiles/aws", patch, headers={"Content-Type": "application/merge-patch+json"}
    )


@pytest.mark.parametrize("in_use", [False, True], ids=["unused", "used with standard volumes"])
@pytest.mark.parametrize(
    ("types", "index", "change"), [("machineTypes", 0, STANDARD), ("volumeTypes", 1, {"class": "standard"})]
)
async def test_a_new_storage_class_warns_although_no_volume_moves_yet(api: Api, types, index, change, in_use) -> None:
    await api.have(a_profile(), a_binding(), *([a_shoot()] if in_use else []))
    profile = (await api.request("GET", "cloudprofiles/aws")).body
    changed = profile["spec"]["aws"]["constraints"][types][index]
    changed |= change

    (warning,) = (await api.request("PUT", "cloudprofiles/aws", profile)).warnings
    labelled = await patch_profile(api, {"metadata": {"labels": {"a": "b"}}})

    assert mentions(warning, f"spec.aws.constraints.{types}", changed["name"])
    assert re.findall(r"storage\.\w+", warning) == ["storage.standard", "storage.premium"]
    assert (labelled.status, labelled.warnings) == (200, ())


@pytest.mark.parametrize(
    "before",
    [None, a_profile(), a_profile(machines={"local": MACHINES["small"] | STANDARD}, volumes={"gp2": "standard"})],
    ids=["new profile", "new machine type", "new volume class"],
)
async def test_a_machine_type_that_starts_to_hide_a_volume_class_warns(api: Api, before: dict | None) -> None:
    profile = a_profile(machines={**MACHINES, "local": MACHINES["small"] | STANDARD})
    if before is None:
        answer = await api.create(profile)
    else:
        assert (await api.create(before)).warnings == ()
        answer = await patch_profile(api, {"spec": profile["spec"]})

    (warning,) = answer.warnings
    assert mentions(warning, "local", "storage.standard", "storage.premium")


async def test_on_openstack_a_new_storage_class_replaces_that_of_the_machines_own_volume(api: Api) -> None:
    def spec(**storage: object) -> dict:
        machine = {"name": "medium", **MACHINES["small"], "volumeType": "ceph", "volumeSize": "20Gi", **storage}
        return {"spec": {"openstack": {"constraints": {"machineTypes": [machine]}}}}

    assert (await api.create(a_profile() | spec())).warnings == ()

    (warning,) = (await patch_profile(api, spec(**STANDARD))).warnings

    assert re.findall(r"storage\.\w+", warning) == ["storage.standard", "storage.ceph"]


@pytest.mark.parametrize("stray", ["gp2", ["gp2"]])
async def test_outside_openstack_a_machine_types_volume_type_is_no_storage_class(api: Api, stray: object) -> None:
    answer = await api.create(a_profile(machines={"small": MACHINES["small"] | {"volumeType": stray}}))
    labelled = await patch_profile(api, {"metadata": {"labels": {"a": "b"}}})

    assert (answer.status, labelled.status) == (201, 200)
    (warning,) = answer.warnings
    assert mentions(warning, "unknown field", "spec.aws.constraints.machineTypes[0].volumeType")


@pytest.mark.parametrize("stray", [{"volumeSize": "big"}, {"volumeType": ["gp2"]}])
async def test_outside_openstack_a_machine_types_volume_fields_are_ignored(api: Api, stray: dict) -> None:
    profile = await api.create(a_profile(machines={"small": MACHINES["small"] | stray}))
    quota = await api.create(a_quota(metrics={"storage.standard": "100Gi"}))
    await api.have(a_binding(quotas=["quota"]))

    assert (profile.status, quota.status, (await api.create(a_shoot())).status) == (201, 201, 201)
