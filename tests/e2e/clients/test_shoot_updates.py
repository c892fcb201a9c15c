"""Everyday updates with kubectl and Helm neither resize nor delete a cluster, and don't get around its limits."""

from collections.abc import Iterator
from datetime import UTC, datetime, timedelta
from pathlib import Path

import pytest

from admission.shoots.lifetimes import path_of
from apis.garden.v1beta1.gardener.shoot import CREATION_TIME, EXPIRATION
from apis.group import GROUP
from apis.meta.encoding.codec import decode_json, encode
from apis.meta.types.times import format_rfc3339
from tests.helpers.facts import mentions
from tests.helpers.kubernetes.cluster import Object, RealCluster
from tests.helpers.kubernetes.people import Hands
from tests.helpers.kubernetes.project import PRIVATE, Project, a_project
from tests.helpers.kubernetes.workplace import Workplace, require, write_kustomization
from tests.helpers.objects.builders import a_binding, a_quota, a_shoot, a_worker, an_object

pytestmark = [pytest.mark.e2e, pytest.mark.timeout(600)]

BARE = {"name": "worker"}
"""A worker group that leaves everything to the limit range."""

UNSIZED = BARE | {"machineType": "small", "volumeType": "gp2", "volumeSize": "10Gi"}

WEB = a_worker(name="web") | {"taints": [{"key": "dedicated", "effect": "NoSchedule"}]}
DB = a_worker(name="db")
LARGER = {"name": "web", "autoScalerMax": 5}


@pytest.fixture
def own_project(cluster: RealCluster, tmp_path: Path) -> Iterator[Project]:
    with a_project(cluster, tmp_path) as created:
        yield created


def workers(shoot: Object) -> list[Object]:
    return list(shoot["spec"]["cloud"]["aws"]["workers"])


def set_range(
    project: Project, machines: int, *, machine: str = "small", volume: str = "gp2", size: str = "10Gi", cpu: int = 200
) -> Object:
    """Sets the project's limit range, and waits until it applies. Returns the worker group that its defaults give."""
    limits = [
        {"type": "Worker", "max": {"machines": str(machines), "cpu": str(cpu)}},
        {"type": "Machine", "default": {"storage.standard": size, "storage.premium": size}},
    ]
    spec = {"defaultMachineType": machine, "defaultVolumeType": volume, "limits": limits}
    project.cluster.apply(an_object("ShootLimitRange", name="range", namespace=project.name, spec=spec))
    expected = a_worker(machine=machine, volume=volume, size=size, minimum=machines, maximum=machines)
    probe = project.manifest(BARE)
    probe["metadata"]["name"] = "probe"

    def applies() -> bool:
        done = project.cluster.kubectl("create", "--dry-run=server", "-ojson", "-f-", stdin=encode(probe), check=False)
        return done.returncode == 0 and workers(decode_json(done.stdout).value) == [expected]

    project.cluster.wait(applies)
    return expected


def hibernated(shoot: Object, *, enabled: bool) -> Object:
    return shoot | {"spec": shoot["spec"] | {"hibernation": {"enabled": enabled}}}


@pytest.mark.parametrize("tool", ["apply", "server-side", "helm"])
def test_waking_a_shoot_keeps_its_size_after_the_range_was_raised(project: Project, tool: str) -> None:
    three = set_range(project, 3)
    project.deploy(tool, hibernated(project.manifest(UNSIZED), enabled=True))
    set_range(project, 30)

    project.deploy(tool, hibernated(project.manifest(UNSIZED), enabled=False))

    shoot = project.shoot()
    assert shoot["spec"]["hibernation"] == {"enabled": False}
    assert workers(shoot) == [three]


@pytest.mark.parametrize(
    ("first", "then"), [("apply", "replace"), ("apply", "server-side"), ("helm-replace", "helm-replace")]
)
def test_replacing_a_shoot_keeps_its_types_and_sizes(project: Project, first: str, then: str) -> None:
    stored = set_range(project, 5, size="100Gi")
    project.deploy(first, project.manifest(BARE))
    set_range(project, 1, machine="gpu", volume="io1", size="20Gi")

    project.deploy(then, hibernated(project.manifest(BARE), enabled=True))

    shoot = project.shoot()
    assert shoot["spec"]["hibernation"] == {"enabled": True}
    assert workers(shoot) == [stored]


@pytest.mark.parametrize("tool", ["apply", "server-side", "helm"])
def test_a_maximum_below_a_defaulted_minimum_needs_both_numbers(project: Project, tool: str) -> None:
    set_range(project, 5)
    project.deploy(tool, project.manifest(UNSIZED | {"autoScalerMax": 4}))

    told = project.deploy(tool, project.manifest(UNSIZED | {"autoScalerMax": 2}), status=1)

    assert mentions(told, "forbidden", "spec.cloud.aws.workers[0].autoScalerMax", 4, 2, "set both"), told
    assert workers(project.shoot()) == [a_worker(minimum=4, maximum=4)]

    project.deploy(tool, project.manifest(a_worker(minimum=2, maximum=2)))

    assert workers(project.shoot()) == [a_worker(minimum=2, maximum=2)]


def test_hibernating_with_apply_keeps_another_clients_group(project: Project) -> None:
    project.deploy("apply", hibernated(project.manifest(), enabled=False))
    added = a_worker(name="added")
    patch = [{"op": "add", "path": "/spec/cloud/aws/workers/-", "value": added}]
    assert project.as_admin("patch", "shoot", project.shoot_name, "--type=json", "-p", encode(patch).decode()) == ""

    told = project.deploy("apply", hibernated(project.manifest(), enabled=True))

    shoot = project.shoot()
    assert shoot["spec"]["hibernation"] == {"enabled": True}
    assert workers(shoot) == [a_worker(), added]
    assert "warning" not in told.lower()


def test_a_merge_patch_of_one_field_removes_no_group(own_project: Project) -> None:
    project = own_project
    groups = [a_worker(name="web"), a_worker(name="db")]
    project.deploy("apply", project.manifest(*groups))
    patch = {"spec": {"cloud": {"aws": {"workers": [{"name": "web", "autoScalerMax": 3}]}}}}

    told = project.as_admin("patch", "shoot", project.shoot_name, "--type=merge", "-p", encode(patch).decode())

    assert mentions(told, "Forbidden", "strategic merge patch"), told
    assert workers(project.shoot()) == groups


@pytest.mark.parametrize("tool", ["force", "replace"])
def test_a_manifest_with_a_partial_list_removes_no_group(own_project: Project, tool: str) -> None:
    project = own_project
    project.deploy("apply", project.manifest(WEB, DB))

    told = project.deploy(tool, project.manifest(LARGER), status=1)

    assert mentions(told, "forbidden", "web.taints", "db", "web.machineType=small"), told
    assert workers(project.shoot()) == [WEB, DB]


@pytest.mark.parametrize("side", ["--server-side=false", "--server-side=true"])
@pytest.mark.parametrize(
    ("command", "base", "overlay"),
    [("kubectl apply", "-k base", "-k overlay"), ("helm upgrade --install shoot chart", "", "--values overlay.yaml")],
    ids=["kustomize", "helm"],
)
def test_an_overlay_of_one_field_removes_no_group(own_project: Project, command, base, overlay, side) -> None:
    project = own_project
    require(command.split()[0])
    member = Workplace(project.folder, project.member, project.name)
    whole = project.manifest(WEB, DB)
    partial = whole | {"spec": {"cloud": {"aws": {"workers": [LARGER]}}}}
    write_kustomization(member, "base", whole)
    member.write("overlay/patch.yaml", partial)
    member.write("overlay/kustomization.yaml", {"resources": ["../base"], "patches": [{"path": "patch.yaml"}]})
    member.write("chart/Chart.yaml", {"apiVersion": "v2", "name": "shoot", "version": "1.0.0"})
    member.write("chart/templates/shoot.yaml").write_text("{{ toYaml .Values }}")
    member.write("chart/values.yaml", whole)
    member.write("overlay.yaml", partial)
    member.run(f"{command} {base} {side} -n {project.name}")
    before = project.shoot()

    told = member.run(f"{command} {overlay} {side} -n {project.name}", status=1)

    assert mentions(told, "forbidden", "web.taints", "db", "web.machineType=small"), told
    assert (project.metadata()["uid"], project.shoot()["spec"]) == (before["metadata"]["uid"], before["spec"])


@pytest.mark.parametrize("tool", ["apply", "server-side", "replace", "helm", "helm-client-side"])
def test_a_manifest_that_relies_on_defaults_can_resize_add_and_remove_groups(project: Project, tool: str) -> None:
    stored = set_range(project, 2)
    project.deploy("apply" if tool == "replace" else tool, project.manifest(BARE))
    added = set_range(project, 3, size="20Gi") | {"name": "db"}
    larger = {"autoScalerMax": 3}

    def deploy(*groups: Object) -> list[Object]:
        project.deploy(tool, project.manifest(*groups))
        return workers(project.shoot())

    assert deploy(BARE) == [stored]
    assert deploy(BARE | larger) == [stored | larger]
    assert deploy(BARE | larger, {"name": "db"}) == [stored | larger, added]

    told = project.deploy(tool, project.manifest(BARE | larger))

    assert mentions(told, "removes", "db"), told
    assert workers(project.shoot()) == [stored | larger]


@pytest.mark.parametrize(
    ("tool", "is_refused"),
    [("apply", False), ("server-side", False), ("helm", False), ("replace", True), ("helm-client-side", True)],
)
def test_without_the_range_only_tools_that_keep_fields_can_remove_a_group(own_project, tool, is_refused) -> None:
    project = own_project
    stored = set_range(project, 2)
    project.deploy("apply" if tool == "replace" else tool, project.manifest(BARE, {"name": "db"}))
    project.cluster.kubectl("delete", "shootlimitrange", "range", "-n", project.name)

    told = project.deploy(tool, project.manifest(BARE), status=int(is_refused))

    assert mentions(told, "worker.machineType=small") is is_refused, told
    assert workers(project.shoot()) == ([stored, stored | {"name": "db"}] if is_refused else [stored])


@pytest.mark.parametrize("tool", ["helm", "helm-client-side"])
def test_helm_adopts_a_shoot_again_after_its_release_was_lost(project: Project, tool: str) -> None:
    stored = set_range(project, 2)
    flags = "--take-ownership --rollback-on-failure"
    project.deploy(tool, project.manifest(BARE), flags=flags)
    uid = project.metadata()["uid"]
    assert project.as_admin("delete", "secret", f"sh.helm.release.v1.{project.shoot_name}.v1") == ""

    project.deploy(tool, project.manifest(BARE), flags=flags)

    assert (project.metadata()["uid"], workers(project.shoot())) == (uid, [stored])


def test_a_refused_adoption_keeps_the_shoot_and_can_be_repeated(own_project: Project) -> None:
    project = own_project
    require("helm")
    project.deploy("server-side", project.manifest(WEB))
    uid = project.metadata()["uid"]
    member = Workplace(project.folder, project.member, project.name)
    (adopt,) = member.commands("helm-adoption")
    member.write("chart/Chart.yaml", {"apiVersion": "v2", "name": "shoot", "version": "1.0.0"})

    member.write("chart/templates/object.yaml", project.manifest(WEB, DB | {"autoScalerMax": 500}))
    assert mentions(member.run(adopt, status=1), "forbidden", "cpu")
    member.write("chart/templates/object.yaml", project.manifest(WEB, DB))
    member.run(adopt)

    assert (project.metadata()["uid"], workers(project.shoot())) == (uid, [WEB, DB])


def test_a_client_side_rollback_can_remove_a_group(project: Project) -> None:
    stored = set_range(project, 2)
    project.deploy("helm-client-side", project.manifest(BARE))
    project.deploy("helm-client-side", project.manifest(BARE, {"name": "db"}))

    Workplace(project.folder, project.member, project.name).run(f"helm rollback {project.shoot_name} -n {project.name}")

    assert workers(project.shoot()) == [stored]


def test_applying_an_empty_label_value_does_not_select_every_namespace(project: Project) -> None:
    quota = a_quota(name="unset", namespace=project.name, scope="shared", selects={"team": "unset"})
    quota["spec"]["namespaceSelector"]["matchLabels"]["team"] = None

    told = Hands(project.cluster, project.sponsor, project.name)("apply", "-f-", stdin=encode(quota))

    assert mentions(told, "spec.namespaceSelector.matchLabels[team]"), told


def test_kept_values_must_still_fit_the_limit_range_and_the_quota(own_project: Project) -> None:
    project = own_project
    project.deploy("apply", project.manifest(a_worker(maximum=4)))

    def assert_refused(tool: str, group: Object, *facts: object) -> None:
        told = project.deploy(tool, project.manifest(group), status=1)
        assert mentions(told, "Forbidden", *facts), told

    set_range(project, 5, cpu=12)
    limit_range = f"{project.name}/range"
    assert_refused("replace", BARE | {"machineType": "large"}, limit_range, "cpu", 16)
    assert_refused("force", BARE | {"autoScalerMax": 6}, limit_range, "machines", 5)
    assert_refused("replace", a_worker(name="renamed", maximum=6), limit_range, "machines", 5)

    set_range(project, 6)
    project.edit_quota(metrics={"cpu": "8"})
    quota = f"{project.quota_namespace}/trial"
    assert_refused("force", BARE | {"machineType": "large"}, quota, "cpu")
    assert_refused("replace", BARE | {"autoScalerMax": 5}, quota, "cpu")
    assert_refused("force", {"name": "renamed"}, quota, "cpu")

    assert workers(project.shoot()) == [a_worker(maximum=4)]


def assert_force_is_refused(project: Project, who: Path, obj: Object, field: str) -> None:
    """Applies an update with --force, and checks that it is forbidden at `field` and that the object survives."""
    namespace = obj["metadata"]["namespace"]
    stored = (f"{obj['kind']}.{GROUP}", obj["metadata"]["name"], "-n", namespace)
    uid = project.cluster.get(*stored)["metadata"]["uid"]

    # If kubectl deleted an object that is in use, it would wait for that object to disappear.
    told = Hands(project.cluster, who, namespace)("apply", "--force", "--timeout=5s", "-f-", stdin=encode(obj))

    after = project.cluster.get(*stored)["metadata"]
    assert (after["uid"], after.get("deletionTimestamp")) == (uid, None), told
    assert mentions(told, "Forbidden"), told
    assert field in told


def test_force_neither_shrinks_nor_deletes_a_shoot_with_a_mistyped_maximum(project: Project) -> None:
    eight = set_range(project, 8)
    project.deploy("apply", project.manifest(eight))
    mistyped = project.manifest(eight | {"autoScalerMax": 1})

    for _ in range(2):
        assert_force_is_refused(project, project.member, mistyped, "workers[0].autoScalerMax")
        assert workers(project.shoot()) == [eight]


def test_correcting_a_pasted_group_loses_none(project: Project) -> None:
    pool = a_worker(name="pool")
    more = a_worker(name="more")
    project.deploy("apply", project.manifest(pool))
    uid = project.metadata()["uid"]

    told = project.deploy("force", project.manifest(pool, pool), status=1)
    project.deploy("apply", project.manifest(pool, more))

    assert mentions(told, "BadRequest"), told
    assert (project.metadata()["uid"], workers(project.shoot())) == (uid, [pool, more])


@pytest.mark.parametrize(("field", "typo"), [("machineType", "smal"), ("volumeType", "gp")])
def test_force_does_not_delete_a_shoot_with_a_misspelt_type(project: Project, field: str, typo: str) -> None:
    project.apply_shoot()
    shoot = project.manifest(a_worker() | {field: typo})

    assert_force_is_refused(project, project.member, shoot, f"workers[0].{field}")


@pytest.mark.parametrize(("annotation", "days"), [(EXPIRATION, 30), (CREATION_TIME, -1)])
def test_force_does_not_delete_a_shoot_with_too_late_a_time(project: Project, annotation: str, days: int) -> None:
    began, late = (format_rfc3339(datetime.now(UTC) + timedelta(days=offset)) for offset in (-2, days))
    project.deploy("apply", project.manifest(annotations={CREATION_TIME: began}))
    shoot = project.manifest(annotations={CREATION_TIME: began} | {annotation: late})

    assert_force_is_refused(project, project.member, shoot, path_of(annotation))


@pytest.mark.parametrize("gained", ["missing", "selecting"])
def test_force_does_not_delete_a_binding_that_gains_an_unusable_quota(project: Project, gained: str) -> None:
    namespace = project.quota_namespace
    name = f"gains-{gained}"
    shoot = a_shoot(project.shoot_name, namespace=project.name, binding=name, binding_kind=PRIVATE)
    before, after = (
        a_binding(name=name, namespace=project.name, kind=PRIVATE, quotas=quotas, quota_namespace=namespace)
        for quotas in (["trial"], ["trial", gained])
    )
    selecting = a_quota(name="selecting", namespace=namespace, scope="shared", selects={"team": namespace})
    project.cluster.apply(selecting, before, shoot)

    # The project's admin can't read the sponsor's quotas, and so would be refused for that reason.
    assert_force_is_refused(project, project.sponsor, after, "quotas[1]")


def test_force_does_not_delete_a_quota_that_gets_a_missing_parent(project: Project) -> None:
    before, after = (
        a_quota(name="team", namespace=project.name, scope="shared", selects={"team": project.name}, parent=parent)
        for parent in (None, f"{project.quota_namespace}/missing")
    )
    project.cluster.apply(before)

    assert_force_is_refused(project, project.sponsor, after, "spec.parentRef")
