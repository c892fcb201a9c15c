"""Terraform's `kubernetes_manifest` applies every kind, then plans no change, and destroys it again."""

import os
import re
from collections.abc import Iterable
from pathlib import Path
from uuid import uuid4

import pytest
import yaml

from apis.garden.v1beta1.gardener.secretbindings import BINDING_PLURALS, secret_of
from apis.garden.v1beta1.register import RESOURCES
from tests.helpers.documented import example
from tests.helpers.kubernetes.cluster import Object, RealCluster
from tests.helpers.kubernetes.people import DEFINITIONS, allow_everywhere, user_with_role
from tests.helpers.kubernetes.workplace import PAGE, Workplace, missing, require
from tests.helpers.objects.builders import (
    a_binding,
    a_claim,
    a_core,
    a_meter,
    a_metered_cluster,
    a_quota,
    a_shoot,
    a_worker,
    an_object,
)
from tests.helpers.server.process import ROOT

pytestmark = [pytest.mark.e2e, pytest.mark.timeout(600)]

NO_CHANGES = "No changes."
PROVIDER = "registry.terraform.io/hashicorp/kubernetes"

STAGES = """
resource "kubernetes_manifest" "first" {
  for_each = fileset(".", "first/*")
  manifest = yamldecode(file(each.key))
}
resource "kubernetes_manifest" "second" {
  for_each   = fileset(".", "second/*")
  manifest   = yamldecode(file(each.key))
  depends_on = [kubernetes_manifest.first]
}
resource "kubernetes_manifest" "third" {
  for_each   = fileset(".", "third/*")
  manifest   = yamldecode(file(each.key))
  depends_on = [kubernetes_manifest.second]
}
"""
STAGE_OF = {"CloudProfile": "first", "Quota": "first", **dict.fromkeys(BINDING_PLURALS, "second")}


def provider_mirror() -> Path:
    """Returns the folder with the provider. conda-forge installs it in `plugins`, next to `bin`."""
    folders = (Path(folder).parent / "plugins" for folder in os.get_exec_path())
    found = [folder for folder in folders if (folder / PROVIDER).is_dir()]
    if not found:
        missing("terraform-provider-kubernetes is in no conda environment on the PATH")
    return found[0]


def initialize(user: Workplace, configuration: str) -> None:
    require("terraform")
    (user.folder / "main.tf").write_text(configuration)
    user.run(f"terraform init -plugin-dir='{provider_mirror()}'")


def a_limit_range(namespace: str) -> Object:
    limits = [{"type": "Worker", "max": {"machines": 8}, "default": {"machines": 3}}]
    return an_object("ShootLimitRange", name="small", namespace=namespace, spec={"limits": limits})


@pytest.fixture
def user(cluster: RealCluster, namespace: str, tmp_path: Path) -> Workplace:
    """A user with the role `edit` and the Terraform configuration from the guide."""
    workplace = Workplace(tmp_path, user_with_role(cluster, namespace, "edit", namespace), namespace)
    initialize(workplace, example(PAGE, "terraform-configuration"))
    allow_everywhere(cluster, namespace, "list", DEFINITIONS)
    return workplace


def test_a_user_creates_scales_and_destroys_a_shoot(cluster: RealCluster, user: Workplace) -> None:
    apply, plan, destroy = user.commands("terraform")
    user.write("shoot.yaml", a_shoot(namespace=user.namespace))
    user.run(apply)
    created = cluster.get("shoot", "shoot", "-n", user.namespace)
    assert NO_CHANGES in user.run(plan)

    workers = [a_worker(maximum=4), a_worker(name="second") | {"labels": {"team": "blue"}}]
    user.write("shoot.yaml", a_shoot(namespace=user.namespace, workers=workers))
    user.run(apply)
    scaled = cluster.get("shoot", "shoot", "-n", user.namespace)
    assert scaled["metadata"]["uid"] == created["metadata"]["uid"]
    assert scaled["spec"]["cloud"]["aws"]["workers"] == workers
    assert NO_CHANGES in user.run(plan)

    user.run(destroy)
    assert cluster.get("shoots", "-n", user.namespace)["items"] == []


def test_a_shoot_that_a_limit_range_completed_is_kept_by_completing_the_manifest(
    cluster: RealCluster, user: Workplace
) -> None:
    apply, plan, _ = user.commands("terraform")
    cluster.apply(a_limit_range(user.namespace))
    worker = a_worker()
    del worker["autoScalerMax"]
    user.write("shoot.yaml", a_shoot(namespace=user.namespace, workers=[worker]))
    assert "inconsistent result after apply" in user.run(apply, status=1)

    user.write("shoot.yaml", a_shoot(namespace=user.namespace, workers=[a_worker(maximum=3)]))
    user.run(*user.commands("untaint"))

    assert "0 added, 1 changed, 0 destroyed" in user.run(apply)
    assert NO_CHANGES in user.run(plan)


def test_a_new_selector_changes_a_quota_and_does_not_replace_it(
    cluster: RealCluster, namespace: str, tmp_path: Path
) -> None:
    admin = Workplace(tmp_path, cluster.admin, "")
    initialize(admin, STAGES)
    apply, plan, destroy = admin.commands("terraform")

    for label, outcome in (("team", "1 added, 0 changed"), ("stage", "0 added, 1 changed")):
        quota = a_quota(name="team", namespace=namespace, scope="shared", selects={label: namespace})
        admin.write("first/quota.yaml", quota)
        assert outcome in admin.run(apply)

    assert NO_CHANGES in admin.run(plan)
    admin.run(destroy)


def isolated(paths: Iterable[Path]) -> list[Object]:
    """Reads manifests, and renames their namespaces and CloudProfiles, which other tests use too."""
    suffix = f"-{uuid4().hex[:8]}"
    text = "---\n".join(path.read_text() for path in paths)
    renamed = re.sub(r"(?m) (namespace|profile): \S+$", rf"\g<0>{suffix}", text)
    objects = list(yaml.safe_load_all(renamed))
    for obj in objects:
        if obj["kind"] == "CloudProfile":
            obj["metadata"]["name"] += suffix
    return objects


def apply_plan_and_destroy(cluster: RealCluster, folder: Path, objects: list[Object]) -> None:
    secrets = {secret_of(obj) for obj in objects if obj["kind"] in BINDING_PLURALS}
    namespaces = {obj["metadata"].get("namespace") for obj in objects} - {None}
    cluster.apply(
        *(a_core("Namespace", name) for name in namespaces | {space for space, _ in secrets}),
        *(a_core("Secret", name, space) for space, name in secrets),
    )
    admin = Workplace(folder, cluster.admin, "")
    for index, obj in enumerate(objects):
        admin.write(f"{STAGE_OF.get(obj['kind'], 'third')}/{index}.yaml", obj)
    initialize(admin, STAGES)
    apply, plan, destroy = admin.commands("terraform")

    assert f"{len(objects)} added" in admin.run(apply)
    assert NO_CHANGES in admin.run(plan)
    assert f"{len(objects)} destroyed" in admin.run(destroy)


def test_the_examples_and_all_other_kinds_are_applied_once(cluster: RealCluster, tmp_path: Path) -> None:
    examples = sorted((ROOT / "hack" / "examples").glob("*.yaml"))
    objects = isolated(path for path in examples if "too-large" not in path.name)
    namespace = objects[-1]["metadata"]["namespace"]
    machine = {"name": "plain", "cpu": 2, "memory": "1024Mi"}
    objects[0]["spec"]["aws"]["constraints"]["machineTypes"].append(machine)
    objects.append(a_limit_range(namespace))
    meter = a_meter("jobs.batch", charges=[{"metrics": '{"example.com/jobs": 1}'}])
    meter["spec"]["namespaceSelector"] = {"matchLabels": {"team": namespace}}
    objects.append(meter)
    objects.append(a_metered_cluster(namespace))
    objects.append(a_claim(namespace=namespace, binding=None, expirationTime="2999-01-01T00:00:00Z"))
    for kind in ("SecretBinding", "PrivateSecretBinding"):
        objects.append(a_binding(namespace=namespace, kind=kind, quota_namespace=namespace))
    # Corrections cannot be deleted, so Terraform could not destroy one.
    written = {kind.kind for kind in RESOURCES if {"create", "delete"} <= set(kind.verbs)}
    assert {obj["kind"] for obj in objects} == written

    apply_plan_and_destroy(cluster, tmp_path, objects)


def test_gardeners_manifests_are_applied_once(cluster: RealCluster, tmp_path: Path) -> None:
    manifests = pytest.importorskip("tests.helpers.objects.gardener_manifests").MANIFESTS

    apply_plan_and_destroy(cluster, tmp_path, isolated(sorted(manifests.glob("*.yaml"))))
