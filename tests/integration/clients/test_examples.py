"""The examples of the trial account work in any order, and keep the account within its total."""

import os
import re
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest
import yaml

from tests.helpers.clients.rest_guide import PAGE, follow_guide, needs_curl_and_jq
from tests.helpers.documented import example, steps_in
from tests.helpers.facts import mentions
from tests.helpers.server.process import ROOT, ServerProcess

pytestmark = pytest.mark.usefixtures("kubectl_minor")

TUTORIAL = "docs/tasks/start.md"
ACCOUNTS = "docs/gardener/accounts.md"


@pytest.fixture
def own_server(tmp_path: Path) -> Iterator[ServerProcess]:
    with ServerProcess(tmp_path / "quotaapi.data") as server:
        yield server


def run(server: ServerProcess, command: str, stdin: str = "") -> subprocess.CompletedProcess[str]:
    variables = {"KUBECONFIG": str(server.data_dir / "admin.kubeconfig"), "HOME": str(server.data_dir.parent)}
    return subprocess.run(
        ["bash", "-c", command],
        input=stdin,
        cwd=ROOT,
        env=os.environ | variables,
        capture_output=True,
        text=True,
        timeout=120,
        check=False,
    )


def step(session: str, beginning: str) -> tuple[str, str]:
    """Returns the only step of a session whose command starts with `beginning`."""
    (found,) = ((command, shown) for command, shown in steps_in(session) if command.startswith(beginning))
    return found


def test_the_tutorial_shows_each_stage_of_admission_and_cleans_up(own_server: ServerProcess) -> None:
    connect = f"unset KUBECONFIG; cd {own_server.data_dir.parent}\n{example(TUTORIAL, 'stand-alone')}"
    assert run(own_server, f"{connect}kubectl get cloudprofiles").returncode == 0

    steps = [step(example(TUTORIAL, "first-session"), "kubectl apply"), *steps_in(example(TUTORIAL, "limit-range"))]
    for command, shown in steps:
        done = run(own_server, command)
        printed = (done.stderr + done.stdout).strip()
        assert re.fullmatch(re.escape(shown).replace("…", ".*"), printed), printed

    delete, _ = step(example(TUTORIAL, "clean-up"), "kubectl delete")
    assert run(own_server, delete).returncode == 0
    remaining = run(own_server, "kubectl get shoots,shootlimitranges,cloudaccounts,squota,cloudprofiles -A -o name")
    assert (remaining.returncode, remaining.stdout) == (0, "")


@pytest.mark.slow
@needs_curl_and_jq
def test_the_tutorial_and_the_rest_guide_need_no_clean_up_between_them(own_server: ServerProcess) -> None:
    connect = example(PAGE, "stand-alone").replace(":8443", f":{own_server.port}")
    apply, shown = step(example(TUTORIAL, "first-session"), "kubectl apply")
    apply_range, _ = step(example(TUTORIAL, "limit-range"), "kubectl apply")
    delete, _ = step(example(TUTORIAL, "clean-up"), "kubectl delete")

    for _ in range(2):
        follow_guide(connect, own_server.data_dir.parent)
        done = run(own_server, apply)
        assert (done.stdout.strip(), done.stderr) == (shown, "")
        assert run(own_server, "kubectl get squota -A").stdout.split().count("True") == 2
        assert run(own_server, apply_range).returncode == 0

    assert run(own_server, delete).returncode == 0
    assert run(own_server, "kubectl get shoots,cloudaccounts,squota,cloudprofiles -A -o name").stdout == ""


def test_with_all_examples_applied_no_project_can_exceed_the_total(own_server: ServerProcess) -> None:
    (refusal,) = run(own_server, "kubectl apply -f hack/examples").stderr.splitlines()
    assert mentions(refusal, "hack/examples/6-shoot-too-large.yaml", "exceeded quota")
    assert run(own_server, "kubectl apply -f -", example(ACCOUNTS, "bindings")).stderr == ""
    bindings = yaml.safe_load(run(own_server, example(ACCOUNTS, "list-bindings").strip() + " -o yaml").stdout)["items"]
    assert {binding["kind"] for binding in bindings} == {"CrossSecretBinding", "PrivateSecretBinding", "SecretBinding"}
    shoot = yaml.safe_load((ROOT / "hack/examples/6-shoot-too-large.yaml").read_text())
    shoot["metadata"] = {"generateName": "large-"}

    assert own_server.request("POST", "namespaces/garden-green/shoots", shoot).status_code == 201

    of_account = [binding for binding in bindings if binding["secretRef"]["name"] == "trial-account"]
    assert len(of_account) == 4
    for binding in of_account:
        shoot["spec"]["cloud"]["secretBindingRef"] = {"kind": binding["kind"], "name": binding["metadata"]["name"]}
        status = own_server.request("POST", f"namespaces/{binding['metadata']['namespace']}/shoots", shoot).json()
        assert "garden-trial/trial-total[cpu]" in [cause.get("field") for cause in status["details"]["causes"]]


def test_every_binding_in_the_examples_names_a_total() -> None:
    # The chart of projects is only a template, whose output the guide's test applies.
    paths = [path for path in (ROOT / "hack/examples").rglob("*.yaml") if "projects" not in path.parts[-3:]]
    objects = [obj for path in paths for obj in yaml.safe_load_all(path.read_text())]
    totals = [obj["metadata"] for obj in objects if obj["kind"] == "Quota" and obj["spec"]["scope"] == "secret"]
    bindings = [obj for obj in objects if obj["kind"].endswith("SecretBinding")]

    assert bindings
    for binding in bindings:
        assert any(quota in totals for quota in binding["quotas"]), binding["metadata"]
