"""`kubectl apply` and `kubectl diff`."""

import pytest

from apis.group import GROUP
from apis.meta.encoding.codec import encode
from apis.meta.unstructured import at
from apis.meta.values import Object
from tests.helpers.clients.kubectl import OPENAPI_V3_MINOR, Kubectl
from tests.helpers.clients.team_quota import TEAM, cpu_of, with_cpu
from tests.helpers.facts import mentions
from tests.helpers.objects.builders import MACHINES, a_binding, a_profile, a_quota, a_shoot, a_worker, an_object
from tests.helpers.waiting import wait_until

pytestmark = [pytest.mark.integration, pytest.mark.kubectl, pytest.mark.slow]

SHOOT = "shoot.garden.sapcloud.io/shoot"


def test_apply_prints_created_unchanged_or_configured(kubectl, team) -> None:
    first = kubectl.output("apply", "-f", "-", objects=[team])
    again = kubectl.output("apply", "-f", "-", objects=[team])
    changed = kubectl.output("apply", "-f", "-", objects=[with_cpu(team, "6")])

    assert [first, again, changed] == [f"{TEAM} created\n", f"{TEAM} unchanged\n", f"{TEAM} configured\n"]
    assert cpu_of(kubectl) == "6"


def test_apply_removes_its_own_fields_and_keeps_those_of_others(kubectl, team) -> None:
    kubectl.output("apply", "-f", "-", objects=[team])
    kubectl.output("annotate", "squota", "team", "others=stay")
    del team["spec"]["metrics"]["memory"]

    kubectl.output("apply", "-f", "-", objects=[team])

    found = kubectl.get("squota", "team")
    assert found["spec"]["metrics"] == {"cpu": "4"}
    assert found["metadata"]["annotations"]["others"] == "stay"


@pytest.mark.parametrize("patch_type", ["merge", "strategic", "json"])
def test_only_a_patch_with_a_resource_version_has_a_precondition(kubectl, team, patch_type) -> None:
    def patch(version: str | None) -> tuple[str, ...]:
        change: object = {"metadata": {"resourceVersion": version}, "spec": {"metrics": {"cpu": "6"}}}
        if patch_type == "json":
            operation = {"op": "replace", "value": version} if version else {"op": "remove"}
            cpu = {"op": "replace", "path": "/spec/metrics/cpu", "value": "6"}
            change = [operation | {"path": "/metadata/resourceVersion"}, cpu]
        return "patch", "squota", "team", f"--type={patch_type}", "-p", encode(change).decode()

    kubectl.output("apply", "-f", "-", objects=[team])
    stale = kubectl.get("squota", "team")["metadata"]["resourceVersion"]
    kubectl.output("annotate", "squota", "team", "others=stay")

    refusal = kubectl.error(*patch(stale))
    kubectl.output(*patch(None))

    assert mentions(refusal, "Conflict")
    assert cpu_of(kubectl) == "6"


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


def a_project(namespace: str) -> list[Object]:
    """Returns a Shoot, after the objects that it depends on."""
    limits = [{"type": "Worker", "max": {"machines": "9"}}]
    quota = a_quota(namespace=namespace)
    quota["spec"]["machineTypes"] = ["small"]
    shoot = a_shoot(namespace=namespace, profile=f"sky-{namespace}")
    shoot["spec"]["cloud"]["aws"]["zones"] = ["east"]
    return [
        a_profile(name=f"sky-{namespace}"),
        quota,
        a_binding(namespace=namespace, quotas=["quota"], quota_namespace=namespace),
        an_object("ShootLimitRange", name="range", namespace=namespace, spec={"limits": limits}),
        shoot,
    ]


@pytest.mark.parametrize("kind", ["Quota", "CrossSecretBinding", "ShootLimitRange", "Shoot"])
def test_a_file_can_be_applied_after_an_exported_copy(kubectl: Kubectl, namespace: str, kind: str) -> None:
    objects = a_project(namespace)
    [manifest] = [obj for obj in objects if obj["kind"] == kind]
    name = f"{kind}.{GROUP}/{manifest['metadata']['name']}"
    kubectl.output("apply", "-f", "-", objects=objects)

    def applies_exported_copy() -> bool:
        # A controller may update the object in between, which makes the copy stale.
        return kubectl("apply", "-f", "-", objects=[kubectl.get(name)]).returncode == 0

    wait_until(applies_exported_copy)
    uid = kubectl.get(name)["metadata"]["uid"]
    manifest["metadata"]["labels"] = {"from": "file"}

    kubectl.output("apply", "-f", "-", objects=[manifest])

    found = kubectl.get(name)["metadata"]
    assert (found["uid"], found["labels"]) == (uid, {"from": "file"})


@pytest.fixture
def applied(kubectl: Kubectl, namespace: str) -> Object:
    """A shoot created by `kubectl apply`, with fields that the server doesn't validate."""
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
    (warning,) = done.stderr.splitlines()
    assert done.stdout == f"{SHOOT} configured\n"
    assert mentions(warning, "removes", "two")
    assert {key: found[key] for key in (*others, "autoScalerMax", "labels")} == {
        **others,
        "autoScalerMax": 2,
        "labels": {"team": "a"},
    }


def test_apply_changes_fields_that_are_not_validated(kubectl, applied) -> None:
    networks = {"internal": ["10.0.0.0/8"], "services": "10.1.0.0/16"}
    applied["spec"]["cloud"]["aws"]["networks"] = networks

    shown = kubectl.output("apply", "-f", "-", objects=[applied])

    found = kubectl.get("shoot", "shoot")
    assert shown == f"{SHOOT} configured\n"
    assert found["spec"]["cloud"]["aws"]["networks"] == networks


@pytest.mark.parametrize(
    ("kind", "path", "corrected"),
    [
        ("Shoot", "cloud.aws.workers", a_worker(name="more")),
        ("Shoot", "cloud.aws.zones", "west"),
        ("CloudProfile", "aws.constraints.machineTypes", {"name": "more", **MACHINES["small"]}),
        ("CloudProfile", "aws.constraints.volumeTypes", {"name": "more", "class": "standard"}),
        ("ShootLimitRange", "limits", {"type": "Shoot", "max": {"machines": "9"}}),
        ("Quota", "machineTypes", "large"),
    ],
)
def test_a_pasted_item_is_refused_until_it_is_corrected(kubectl, namespace, kind, path, corrected) -> None:
    if kubectl.minor < OPENAPI_V3_MINOR:
        pytest.skip("this kubectl may send a JSON merge patch, which replaces the whole list")
    objects = a_project(namespace)
    [manifest] = [obj for obj in objects if obj["kind"] == kind]
    steps = path.split(".")
    items = at(manifest, "spec", *steps)
    kubectl.output("apply", "-f", "-", objects=objects)

    items.append(items[0])
    refusal = kubectl.error("apply", "--force", "--timeout=5s", "-f", "-", objects=[manifest])
    items[-1] = corrected
    kubectl.output("apply", "-f", "-", objects=[manifest])

    assert mentions(refusal, "BadRequest", f"list {steps[-1]}")
    assert at(kubectl.get(f"{kind}.{GROUP}", manifest["metadata"]["name"]), "spec", *steps) == items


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


def test_apply_refuses_a_null_amount_in_a_new_and_in_a_stored_quota(kubectl, team) -> None:
    for _ in range(2):
        refusal = kubectl.error("apply", "-f", "-", objects=[with_cpu(team, None)])
        assert mentions(refusal, "spec.metrics[cpu]", "null")
        kubectl.output("apply", "-f", "-", objects=[team])
