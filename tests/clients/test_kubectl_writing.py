"""kubectl commands that create and change objects."""

import copy

import pytest

from apis.meta.encoding.codec import encode
from apis.meta.values import Object
from tests.builders import a_binding, a_profile, a_quota, a_shoot, a_worker, an_object
from tests.clients.kubectl import Kubectl, script
from tests.facts import mentions

pytestmark = [pytest.mark.integration, pytest.mark.kubectl, pytest.mark.slow]

TEAM = "quota.garden.sapcloud.io/team"
SHOOT = "shoot.garden.sapcloud.io/shoot"
OPENAPI_V3_MINOR = 29


@pytest.fixture
def team(namespace) -> Object:
    return a_quota(name="team", namespace=namespace, metrics={"cpu": "4", "memory": "8Gi"})


def with_cpu(quota: Object, cpu: str | None) -> Object:
    changed = copy.deepcopy(quota)
    changed["spec"]["metrics"]["cpu"] = cpu
    return changed


def cpu_of(kubectl: Kubectl) -> str:
    return kubectl.output("get", "squota", "team", "-o", "jsonpath={.spec.metrics.cpu}")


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

    said = kubectl.error(
        "create", "--dry-run=server", "--validate=false", "-f", "-", objects=[team]
    )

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


def test_a_misspelt_field_that_quotas_would_count_is_refused_or_gives_a_warning(
    kubectl, namespace
) -> None:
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


def test_apply_prints_created_unchanged_or_configured(kubectl, team) -> None:
    first = kubectl.output("apply", "-f", "-", objects=[team])
    again = kubectl.output("apply", "-f", "-", objects=[team])
    changed = kubectl.output("apply", "-f", "-", objects=[with_cpu(team, "6")])

    assert [first, again, changed] == [
        f"{TEAM} created\n",
        f"{TEAM} unchanged\n",
        f"{TEAM} configured\n",
    ]
    assert cpu_of(kubectl) == "6"


def test_apply_removes_its_own_fields_and_keeps_those_of_others(kubectl, team) -> None:
    kubectl.output("apply", "-f", "-", objects=[team])
    kubectl.output("annotate", "squota", "team", "others=stay")
    del team["spec"]["metrics"]["memory"]

    kubectl.output("apply", "-f", "-", objects=[team])

    found = kubectl.get("squota", "team")
    assert found["spec"]["metrics"] == {"cpu": "4"}
    assert found["metadata"]["annotations"]["others"] == "stay"


def test_apply_changes_one_item_of_a_list(kubectl, namespace) -> None:
    profile = a_profile(name=f"sky-{namespace}")
    kubectl.output("apply", "-f", "-", objects=[profile])
    machines = profile["spec"]["aws"]["constraints"]["machineTypes"]
    machines[1]["memory"] = "17Gi"
    del machines[0]

    kubectl.output("apply", "-f", "-", objects=[profile])

    found = kubectl.get("cpfl", f"sky-{namespace}")
    stored = found["spec"]["aws"]["constraints"]["machineTypes"]
    assert [(machine["name"], machine["memory"]) for machine in stored] == [
        (machine["name"], machine["memory"]) for machine in machines
    ]


@pytest.fixture
def applied(kubectl: Kubectl, namespace: str) -> Object:
    """A shoot created by `kubectl apply`, with fields that are not in the schema."""
    if kubectl.minor < OPENAPI_V3_MINOR:
        pytest.skip(f"kubectl computes patches by OpenAPI version 3 from 1.{OPENAPI_V3_MINOR} on")
    workers = [a_worker(name="one"), a_worker(name="two")]
    workers[0]["labels"] = {"team": "a"}
    shoot = a_shoot(namespace=namespace, profile=f"sky-{namespace}", workers=workers)
    shoot["spec"]["cloud"]["aws"]["networks"] = {"internal": ["10.250.112.0/22"]}
    quota = a_quota(namespace=namespace)
    binding = a_binding(namespace=namespace, quotas=["quota"], quota_namespace=namespace)
    before = [a_profile(name=f"sky-{namespace}"), quota, binding]
    kubectl.output("create", "-f", "-", objects=before)
    kubectl.output("apply", "-f", "-", objects=[shoot])
    return shoot


def test_apply_of_an_unchanged_shoot_prints_unchanged(kubectl, applied) -> None:
    done = kubectl("apply", "-f", "-", objects=[applied])

    assert (done.stdout, done.stderr) == (f"{SHOOT} unchanged\n", "")


def test_apply_keeps_the_fields_of_others_in_a_worker_group(kubectl, applied) -> None:
    others = {"name": "one", "maxSurge": 3, "taints": [{"key": "gpu"}]}
    theirs = {"spec": {"cloud": {"aws": {"workers": [others]}}}}
    kubectl.output("patch", SHOOT, "--type=strategic", "-p", encode(theirs).decode())
    workers = applied["spec"]["cloud"]["aws"]["workers"]
    workers[0]["autoScalerMax"] = 2
    del workers[1]

    done = kubectl("apply", "-f", "-", objects=[applied])

    [found] = kubectl.get("shoot", "shoot")["spec"]["cloud"]["aws"]["workers"]
    assert (done.stdout, done.stderr) == (f"{SHOOT} configured\n", "")
    assert {key: found[key] for key in (*others, "autoScalerMax", "labels")} == {
        **others,
        "autoScalerMax": 2,
        "labels": {"team": "a"},
    }


def test_apply_changes_fields_that_are_not_in_the_schema(kubectl, applied) -> None:
    networks = {"internal": ["10.0.0.0/8"], "services": "10.1.0.0/16"}
    applied["spec"]["cloud"]["aws"]["networks"] = networks

    shown = kubectl.output("apply", "-f", "-", objects=[applied])

    found = kubectl.get("shoot", "shoot")
    assert shown == f"{SHOOT} configured\n"
    assert found["spec"]["cloud"]["aws"]["networks"] == networks


def test_apply_as_a_dry_run_prints_the_result(kubectl, team) -> None:
    kubectl.output("apply", "-f", "-", objects=[team])

    shown = kubectl.output("apply", "--dry-run=server", "-f", "-", objects=[with_cpu(team, "6")])

    assert shown == f"{TEAM} configured (server dry run)\n"
    assert cpu_of(kubectl) == "4"


def test_diff_shows_what_apply_would_change(kubectl, team) -> None:
    kubectl.output("apply", "-f", "-", objects=[team])

    done = kubectl("diff", "-f", "-", objects=[with_cpu(team, "6")])

    assert done.returncode == 1
    assert '-    cpu: "4"\n+    cpu: "6"\n' in done.stdout
    assert kubectl.output("diff", "-f", "-", objects=[team]) == ""


def test_edit_stores_the_edited_object(kubectl, team, tmp_path) -> None:
    kubectl.output("create", "-f", "-", objects=[team])
    editor = script(tmp_path / "editor", "sed -i 's/cpu: .*/cpu: \"9\"/'")

    done = kubectl("edit", "squota", "team", editor=editor)

    assert (done.returncode, done.stdout) == (0, f"{TEAM} edited\n"), done.stderr
    assert cpu_of(kubectl) == "9"


def test_edit_without_a_change_writes_nothing(kubectl, team, tmp_path) -> None:
    kubectl.output("create", "-f", "-", objects=[team])

    done = kubectl("edit", "squota", "team", editor=script(tmp_path / "editor", "true"))

    assert "Edit cancelled, no changes made." in done.stdout + done.stderr


def test_edit_shows_the_error_of_the_server(kubectl, team, tmp_path) -> None:
    kubectl.output("create", "-f", "-", objects=[team])
    seen = tmp_path / "seen"
    corrupt = f"cp \"$1\" {seen}; sed -i 's/scope: .*/scope: galaxy/'"

    done = kubectl("edit", "squota", "team", editor=script(tmp_path / "editor", corrupt))

    # kubectl opens the editor again, with the error as a comment. Without further changes it cancels the edit.
    assert done.returncode == 1
    assert 'quotas.garden.sapcloud.io "team" is invalid' in done.stderr
    assert '# * spec.scope: Unsupported value: "galaxy"' in seen.read_text()


def test_replace(kubectl, team) -> None:
    kubectl.output("create", "-f", "-", objects=[team])

    shown = kubectl.output("replace", "-f", "-", objects=[with_cpu(team, "5")])

    assert shown == f"{TEAM} replaced\n"
    assert cpu_of(kubectl) == "5"


def test_replace_of_a_stale_object_is_a_conflict(kubectl, team) -> None:
    kubectl.output("create", "-f", "-", objects=[team])
    stale = kubectl.get("squota", "team")
    kubectl.output("label", "squota", "team", "moved=on")

    said = kubectl.error("replace", "-f", "-", objects=[stale])

    assert "Error from server (Conflict)" in said
    assert "the object has been modified" in said


def test_replace_of_a_missing_object_prints_not_found(kubectl, team) -> None:
    said = kubectl.error("replace", "-f", "-", objects=[team])

    assert 'quotas.garden.sapcloud.io "team" not found' in said


def test_replace_force_creates_a_new_object(kubectl, team) -> None:
    kubectl.output("create", "-f", "-", objects=[team])
    uid = kubectl.get("squota", "team")["metadata"]["uid"]

    shown = kubectl.output("replace", "--force", "-f", "-", objects=[with_cpu(team, "5")])

    assert 'quota.garden.sapcloud.io "team" deleted' in shown
    assert f"{TEAM} replaced\n" in shown
    assert kubectl.get("squota", "team")["metadata"]["uid"] != uid


PATCHES = {
    "merge": '{"spec":{"metrics":{"cpu":"11","memory":null}}}',
    "json": '[{"op":"test","path":"/spec/metrics/cpu","value":"4"},'
    '{"op":"replace","path":"/spec/metrics/cpu","value":"11"},'
    '{"op":"remove","path":"/spec/metrics/memory"}]',
    "strategic": '{"spec":{"metrics":{"$patch":"replace","cpu":"11"}}}',
}


@pytest.mark.parametrize("type_", PATCHES)
def test_patch(kubectl, team, type_) -> None:
    kubectl.output("create", "-f", "-", objects=[team])

    shown = kubectl.output("patch", "squota", "team", f"--type={type_}", "-p", PATCHES[type_])

    assert shown == f"{TEAM} patched\n"
    assert kubectl.get("squota", "team")["spec"]["metrics"] == {"cpu": "11"}


def test_patch_without_a_change_prints_no_change(kubectl, team) -> None:
    kubectl.output("create", "-f", "-", objects=[team])

    patch = '{"spec":{"metrics":{"cpu":"4"}}}'
    shown = kubectl.output("patch", "squota", "team", "--type=merge", "-p", patch)

    assert shown == f"{TEAM} patched (no change)\n"


def test_a_json_patch_whose_test_fails_changes_nothing(kubectl, team) -> None:
    kubectl.output("create", "-f", "-", objects=[team])
    patch = PATCHES["json"].replace('"4"', '"5"')

    kubectl.error("patch", "squota", "team", "--type=json", "-p", patch)

    assert cpu_of(kubectl) == "4"


def test_patch_of_a_status(kubectl, team) -> None:
    if kubectl.minor < 24:
        pytest.skip("--subresource came with 1.24")
    kubectl.output("create", "-f", "-", objects=[team])
    condition = {
        "type": "Ready",
        "status": "True",
        "reason": "Looked",
        "message": "",
        "lastTransitionTime": "2024-01-01T00:00:00Z",
    }
    patch = encode({"status": {"conditions": [condition]}, "spec": {"metrics": None}}).decode()

    kubectl.output("patch", "squota", "team", "--subresource=status", "--type=merge", "-p", patch)

    found = kubectl.get("squota", "team")
    assert found["status"]["conditions"][0]["type"] == "Ready"
    assert found["spec"]["metrics"]["cpu"] == "4"


def test_label_sets_overwrites_and_removes(kubectl, team) -> None:
    kubectl.output("create", "-f", "-", objects=[team])

    assert kubectl.output("label", "squota", "team", "tier=1") == f"{TEAM} labeled\n"
    assert "--overwrite is false" in kubectl.error("label", "squota", "team", "tier=2")
    kubectl.output("label", "squota", "team", "tier=2", "--overwrite")
    assert kubectl.get("squota", "team")["metadata"]["labels"] == {"tier": "2"}
    kubectl.output("label", "squota", "team", "tier-")
    assert "labels" not in kubectl.get("squota", "team")["metadata"]


def test_annotate_sets_and_removes(kubectl, team) -> None:
    kubectl.output("create", "-f", "-", objects=[team])

    assert kubectl.output("annotate", "squota", "team", "note=hi") == f"{TEAM} annotated\n"
    assert kubectl.get("squota", "team")["metadata"]["annotations"] == {"note": "hi"}
    kubectl.output("annotate", "squota", "team", "note-")
    assert "annotations" not in kubectl.get("squota", "team")["metadata"]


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
    large = a_shoot(
        name="large",
        namespace=namespace,
        profile=f"sky-{namespace}",
        workers=[a_worker(machine="large")],
    )

    said = kubectl.error("apply", "-f", "-", objects=[large])

    assert "Error from server (Forbidden)" in said
    assert "exceeded quota: total, requested: cpu=4, used: cpu=0, limited: cpu=3" in said


def test_objects_that_only_the_server_writes_are_read_only(kubectl, namespace) -> None:
    usage = an_object("QuotaUsage", name="mine", namespace=namespace)

    said = kubectl.error("create", "--validate=false", "-f", "-", objects=[usage])

    assert "MethodNotAllowed" in said


def test_apply_refuses_a_null_amount_in_a_new_and_in_a_stored_quota(kubectl, team) -> None:
    for _ in range(2):
        refusal = kubectl.error("apply", "-f", "-", objects=[with_cpu(team, None)])
        assert mentions(refusal, "spec.metrics[cpu]", "null")
        kubectl.output("apply", "-f", "-", objects=[team])
