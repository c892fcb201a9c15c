"""Warnings name the Shoots that a change affects, with the dates that those Shoots then really get."""

import re
from datetime import UTC, datetime, timedelta

import pytest

from apis.garden.v1beta1.gardener.secretbindings import PROFILE_LABEL
from apis.garden.v1beta1.gardener.shoot import CREATION_TIME, EXPIRATION
from apis.meta.types.times import format_rfc3339, parse_rfc3339
from tests.helpers.clients.api import Api
from tests.helpers.facts import mentions
from tests.helpers.objects.builders import a_binding, a_profile, a_quota, a_request, a_shoot, a_worker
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
