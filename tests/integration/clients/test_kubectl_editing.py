"""kubectl commands that change an object: edit, replace, patch, label and annotate."""

import pytest

from apis.meta.encoding.codec import encode
from tests.helpers.clients.kubectl import script
from tests.helpers.clients.team_quota import TEAM, cpu_of, with_cpu

pytestmark = [pytest.mark.integration, pytest.mark.kubectl, pytest.mark.slow]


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
