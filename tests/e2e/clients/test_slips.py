"""With kubectl, a field in the wrong place is refused, and an edit changes what it names and nothing else."""

import pytest

from apis.meta.encoding.codec import decode_yaml, encode, encode_yaml
from apis.meta.fieldmanager.apply import LAST_APPLIED
from tests.helpers.facts import mentions
from tests.helpers.kubernetes.cluster import Object
from tests.helpers.kubernetes.people import Hands
from tests.helpers.kubernetes.project import Project
from tests.helpers.objects.builders import a_profile, a_quota, a_worker

pytestmark = [pytest.mark.e2e, pytest.mark.timeout(600)]

AWS = """
networks:
  workers: [10.250.0.0/19]
workers:
- name: first
  machineType: small
  volumeType: gp2
  volumeSize: 10Gi
  autoScalerMin: 1
  autoScalerMax: 1
  taints:
  - key: dedicated
    effect: NoSchedule
- name: second
  machineType: small
  volumeType: gp2
  volumeSize: 10Gi
  autoScalerMin: 1
  autoScalerMax: 2
zones:
- eu-west-1a
"""

SLIPS = {
    "taints": ("  taints:\n  - key: dedicated\n    effect:", "taints:\n- key: dedicated\n  effect:"),
    "workers[1].zones": ("zones:\n-", "  zones:\n  -"),
    "zone": ("zones:", "zone:"),
    "workers[1].replicas": ("autoScalerMax: 2", "replicas: 9"),
}
"""The right text and the wrong one, by the unknown field that results."""


def manifest(project: Project, aws: str = AWS, **sections: Object) -> Object:
    shoot = project.manifest()
    shoot["spec"] |= sections
    shoot["spec"]["cloud"]["aws"] = decode_yaml(aws.encode()).value
    return shoot


@pytest.mark.parametrize("field", SLIPS)
def test_a_slip_leaves_the_shoot_as_it_is(project: Project, field: str) -> None:
    project.deploy("apply", manifest(project))
    uid = project.metadata()["uid"]
    slipped = encode(manifest(project, AWS.replace(*SLIPS[field])))

    for flags in (["--force"], ["--server-side"], ["--server-side", "--validate=warn"]):
        told = project.as_admin("apply", *flags, "-f-", stdin=slipped)

        shoot = project.shoot()
        assert (shoot["metadata"]["uid"], shoot["spec"]) == (uid, manifest(project)["spec"]), flags
        assert mentions(told, "BadRequest", f"spec.cloud.aws.{field}"), told


def test_a_slip_leaves_the_cloud_profile_as_it_is(project: Project) -> None:
    name = project.shoot_name
    profile = a_profile(name=name)
    slipped = profile | {"spec": {"aws": None, **profile["spec"]["aws"]}}
    sponsor = Hands(project.cluster, project.sponsor, project.quota_namespace)
    assert sponsor("apply", "-f-", stdin=encode(profile)) == ""
    before = project.cluster.get("cloudprofile", name)

    for flags in (["--force"], ["--server-side", "--validate=warn"]):
        told = sponsor("apply", *flags, "-f-", stdin=encode_yaml(slipped))

        assert project.cluster.get("cloudprofile", name) == before, flags
        assert mentions(told, "BadRequest", "spec.constraints"), told
    project.cluster.kubectl("delete", "cloudprofile", name)


def test_changing_gardeners_sections_keeps_another_clients_group(project: Project) -> None:
    def at_hour(hour: int) -> Object:
        aws = AWS.replace("Max: 2", f"Max: {hour}").replace("dedicated", f"key-{hour}").replace("250", str(hour))
        maintenance = {"timeWindow": {"begin": f"0{hour}0000+0100"}}
        return manifest(
            project, aws, maintenance=maintenance, hibernation={"schedules": [{"start": f"0 {hour} * * *"}]}
        )

    project.deploy("apply", at_hour(2))
    added = a_worker(name="added")
    patch = [{"op": "add", "path": "/spec/cloud/aws/workers/-", "value": added}]
    assert project.as_admin("patch", "shoot", project.shoot_name, "--type=json", "-p", encode(patch).decode()) == ""

    told = project.deploy("apply", at_hour(3))

    expected = at_hour(3)["spec"]
    expected["cloud"]["aws"]["workers"].append(added)
    assert project.shoot()["spec"] == expected
    assert "warning" not in told.lower()


@pytest.mark.parametrize("verb", ["apply", "patch"])
def test_a_machine_type_can_be_taken_out_of_a_quota(project: Project, verb: str) -> None:
    sponsor = Hands(project.cluster, project.sponsor, project.quota_namespace)
    gpu_shoot = encode(project.manifest(a_worker(machine="gpu")))
    project.edit_quota(machineTypes=["small", "gpu"])
    assert project.as_admin("create", "--dry-run=server", "-f-", stdin=gpu_shoot) == ""

    if verb == "apply":
        assert sponsor("annotate", "squota/trial", f"{LAST_APPLIED}-") == ""  # As if `kubectl create` had made it.
        quota = a_quota(name="trial", namespace=project.quota_namespace, scope="project", metrics={"cpu": "200"})
        quota["spec"]["machineTypes"] = ["small"]
        assert sponsor("apply", "-f-", stdin=encode(quota)) == ""
    else:
        assert sponsor("patch", "squota/trial", "-p", '{"spec": {"machineTypes": ["small"]}}') == ""

    stored = project.cluster.get("squota", "trial", "-n", project.quota_namespace)
    assert stored["spec"]["machineTypes"] == ["small"]
    told = project.as_admin("create", "-f-", stdin=gpu_shoot)
    assert mentions(told, "Forbidden", "doesn't allow the machine type", "small"), told
