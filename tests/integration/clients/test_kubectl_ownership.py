"""`kubectl apply --server-side` and field managers."""

import copy

import pytest

from apis.meta.values import Object
from tests.helpers.clients.kubectl import Kubectl
from tests.helpers.objects.builders import a_profile

pytestmark = [pytest.mark.integration, pytest.mark.kubectl]

TEAM = "quota.garden.sapcloud.io/team"
APPLY = ("apply", "--server-side", "-f", "-")


def with_metrics(quota: Object, **metrics: str) -> Object:
    changed = copy.deepcopy(quota)
    changed["spec"]["metrics"] = metrics
    return changed


def metrics_of(kubectl: Kubectl) -> Object:
    found: Object = kubectl.get("squota", "team")["spec"]["metrics"]
    return found


def managers(kubectl: Kubectl) -> dict[str, str]:
    """Field manager -> operation (Apply or Update)."""
    entries = kubectl.get("squota", "team")["metadata"]["managedFields"]
    return {entry["manager"]: entry["operation"] for entry in entries}


def test_apply_creates_an_object_and_records_its_manager(kubectl, team) -> None:
    shown = kubectl.output(*APPLY, objects=[team])

    assert shown == f"{TEAM} serverside-applied\n"
    assert managers(kubectl)["kubectl"] == "Apply"


def test_applying_the_same_object_again_keeps_its_resource_version(kubectl, team) -> None:
    kubectl.output(*APPLY, objects=[team])
    before = kubectl.get("squota", "team")["metadata"]["resourceVersion"]

    kubectl.output(*APPLY, objects=[team])

    assert kubectl.get("squota", "team")["metadata"]["resourceVersion"] == before


def test_another_managers_field_is_a_conflict(kubectl, team) -> None:
    kubectl.output(*APPLY, "--field-manager=one", objects=[team])

    said = kubectl.error(*APPLY, "--field-manager=two", objects=[with_metrics(team, cpu="5", memory="8Gi")])

    assert 'Apply failed with 1 conflict: conflict with "one"' in said
    assert ".spec.metrics.cpu" in said
    assert "--force-conflicts" in said
    assert metrics_of(kubectl)["cpu"] == "4"


def test_force_conflicts_takes_over_a_field(kubectl, team) -> None:
    kubectl.output(*APPLY, "--field-manager=one", objects=[team])

    kubectl.output(*APPLY, "--field-manager=two", "--force-conflicts", objects=[with_metrics(team, cpu="5")])

    assert metrics_of(kubectl) == {"cpu": "5", "memory": "8Gi"}
    # The first manager no longer applies the field. It stays, because the second one does.
    kubectl.output(*APPLY, "--field-manager=one", objects=[with_metrics(team, memory="8Gi")])
    assert metrics_of(kubectl) == {"cpu": "5", "memory": "8Gi"}


def test_a_field_without_managers_is_removed(kubectl, team) -> None:
    kubectl.output(*APPLY, objects=[team])

    kubectl.output(*APPLY, objects=[with_metrics(team, cpu="4")])

    assert metrics_of(kubectl) == {"cpu": "4"}


def test_two_managers_can_apply_the_same_value(kubectl, team) -> None:
    kubectl.output(*APPLY, "--field-manager=one", objects=[team])

    kubectl.output(*APPLY, "--field-manager=two", objects=[team])

    assert managers(kubectl)["one"] == managers(kubectl)["two"] == "Apply"


def test_an_update_takes_over_the_fields_that_it_changes(kubectl, team) -> None:
    kubectl.output(*APPLY, objects=[team])
    patch = '{"spec":{"metrics":{"cpu":"5"}}}'
    kubectl.output("patch", "squota", "team", "--type=merge", "-p", patch)

    said = kubectl.error(*APPLY, objects=[team])

    assert 'conflict with "kubectl-patch"' in said


def test_items_of_a_list_can_have_different_managers(kubectl, namespace) -> None:
    name = f"sky-{namespace}"
    one = a_profile(name=name, volumes={})
    two = a_profile(name=name, volumes={})
    constraints = one["spec"]["aws"]["constraints"]
    constraints["machineTypes"] = [machine for machine in constraints["machineTypes"] if machine["name"] == "small"]
    others = two["spec"]["aws"]["constraints"]
    others["machineTypes"] = [machine for machine in others["machineTypes"] if machine["name"] == "large"]
    del constraints["volumeTypes"], others["volumeTypes"]

    kubectl.output(*APPLY, "--field-manager=one", objects=[one])
    kubectl.output(*APPLY, "--field-manager=two", objects=[two])

    machines = kubectl.get("cpfl", name)["spec"]["aws"]["constraints"]["machineTypes"]
    assert [machine["name"] for machine in machines] == ["small", "large"]


def test_a_dry_run_stores_nothing(kubectl, team) -> None:
    shown = kubectl.output(*APPLY, "--dry-run=server", objects=[team])

    assert shown == f"{TEAM} serverside-applied (server dry run)\n"
    assert "not found" in kubectl.error("get", "squota", "team")


def test_diff_server_side(kubectl, team) -> None:
    kubectl.output(*APPLY, objects=[team])

    done = kubectl("diff", "--server-side", "-f", "-", objects=[with_metrics(team, cpu="6", memory="8Gi")])

    assert done.returncode == 1, done.stderr
    assert '-    cpu: "4"\n+    cpu: "6"\n' in done.stdout


def test_fields_of_client_side_apply_are_migrated_to_server_side_apply(kubectl, team) -> None:
    kubectl.output("apply", "-f", "-", objects=[team])

    if kubectl.minor < 26:
        # Only newer versions of kubectl migrate the fields of kubectl-client-side-apply.
        kubectl.output(*APPLY, "--force-conflicts", objects=[with_metrics(team, cpu="5")])
    else:
        kubectl.output(*APPLY, objects=[with_metrics(team, cpu="5")])

    assert metrics_of(kubectl)["cpu"] == "5"
