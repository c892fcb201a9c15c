"""`kubectl create`, and how it prints the server's errors and warnings."""

import pytest

from tests.helpers.clients.team_quota import TEAM, cpu_of
from tests.helpers.facts import mentions
from tests.helpers.objects.builders import a_binding, a_profile, a_quota, a_shoot, a_worker, an_object

pytestmark = [pytest.mark.integration, pytest.mark.kubectl, pytest.mark.slow]


def test_create(kubectl, team) -> None:
    assert kubectl.output("create", "-f", "-", objects=[team]) == f"{TEAM} created\n"
    assert cpu_of(kubectl) == "4"


def test_create_from_a_list(kubectl, team) -> None:
    """`kubectl get -o yaml` prints such a list."""
    several = {"apiVersion": "v1", "kind": "List", "items": [team]}

    assert kubectl.output("create", "-f", "-", objects=[several]) == f"{TEAM} created\n"


def test_create_of_an_existing_object_prints_already_exists(kubectl, team) -> None:
    kubectl.output("create", "-f", "-", objects=[team])

    said = kubectl.error("create", "-f", "-", objects=[team])

    assert "Error from server (AlreadyExists)" in said
    assert 'quotas.garden.sapcloud.io "team" already exists' in said


def test_create_as_a_dry_run_stores_nothing(kubectl, team) -> None:
    shown = kubectl.output("create", "--dry-run=server", "-f", "-", objects=[team])

    assert shown == f"{TEAM} created (server dry run)\n"
    assert "not found" in kubectl.error("get", "squota", "team")


def test_a_dry_run_is_subject_to_admission(kubectl, team) -> None:
    team["spec"]["scope"] = "galaxy"

    said = kubectl.error("create", "--dry-run=server", "--validate=false", "-f", "-", objects=[team])

    assert 'The Quota "team" is invalid: spec.scope: Unsupported value: "galaxy"' in said


def test_all_validation_errors_of_a_manifest_are_listed(kubectl, team) -> None:
    team["spec"] = {"scope": "galaxy", "clusterLifetimeDays": 0, "metrics": {"cpus": "-1"}}

    said = kubectl.error("create", "--validate=false", "-f", "-", objects=[team])

    assert said.count("* spec.") == 3


def test_an_unknown_field_is_refused(kubectl, team) -> None:
    team["spec"]["nope"] = 1

    said = kubectl.error("create", "-f", "-", objects=[team])

    assert "unknown field" in said
    assert "nope" in said


def test_a_misspelt_field_that_would_be_stored_is_refused_or_gives_a_warning(kubectl, namespace) -> None:
    """kubectl requests strict validation by default."""
    profile = a_profile(name=f"slip-{namespace}")
    profile["spec"]["aws"]["constraints"]["machineTypes"][0]["gpus"] = "8"

    refused = kubectl.error("apply", "-f", "-", objects=[profile])
    told = kubectl("apply", "--validate=warn", "-f", "-", objects=[profile])

    slip = 'unknown field "spec.aws.constraints.machineTypes[0].gpus"'
    assert slip in refused
    assert mentions(refused, '"gpu"')
    assert told.returncode == 0
    assert f"Warning: {slip}" in told.stderr


def test_a_quota_without_effect_gives_a_warning(kubectl, namespace) -> None:
    empty = a_quota(name="empty", namespace=namespace)
    empty["spec"]["metrics"] = {}

    told = kubectl("create", "-f", "-", objects=[empty])

    assert told.returncode == 0
    assert mentions(told.stderr, "Warning: spec.metrics", "empty")


def test_a_generated_name_is_printed(kubectl, team) -> None:
    team["metadata"].pop("name")
    team["metadata"]["generateName"] = "team-"

    shown = kubectl.output("create", "-f", "-", objects=[team])

    assert shown.startswith("quota.garden.sapcloud.io/team-")
    assert shown.endswith(" created\n")


def test_an_exceeded_quota_is_reported_in_full(kubectl, namespace) -> None:
    kubectl.output(
        "create",
        "-f",
        "-",
        objects=[
            a_profile(name=f"sky-{namespace}"),
            a_quota(name="total", namespace=namespace, metrics={"cpu": "3"}),
            a_binding(namespace=namespace, quotas=["total"], quota_namespace=namespace),
        ],
    )
    large = a_shoot(name="large", namespace=namespace, profile=f"sky-{namespace}", workers=[a_worker(machine="large")])

    said = kubectl.error("apply", "-f", "-", objects=[large])

    assert "Error from server (Forbidden)" in said
    assert "exceeded quota: total, requested: cpu=4, used: cpu=0, limited: cpu=3" in said


def test_objects_that_only_the_server_writes_are_read_only(kubectl, namespace) -> None:
    usage = an_object("QuotaUsage", name="mine", namespace=namespace)

    said = kubectl.error("create", "--validate=false", "-f", "-", objects=[usage])

    assert "MethodNotAllowed" in said
