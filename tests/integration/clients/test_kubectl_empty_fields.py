"""kubectl with a manifest in which an unset variable has left a key without a value."""

from copy import deepcopy

import pytest

from apis.meta.encoding.codec import decode_json, encode
from apis.meta.fieldmanager.apply import LAST_APPLIED
from apis.meta.values import Object
from tests.helpers.facts import mentions
from tests.helpers.objects.builders import a_binding, a_claim, a_meter, a_profile, a_quota, a_shoot, a_worker, an_object

pytestmark = [pytest.mark.integration, pytest.mark.kubectl, pytest.mark.slow]

GPU = {"cpu": "2", "memory": "8Gi", "gpu": "1", "pricePerHour": "3", "storage": {"class": "premium"}}
MACHINE = ("spec", "aws", "constraints", "machineTypes", 0)
APPLIES = [("apply",), ("apply", "--server-side", "--force-conflicts")]


def quota_with_budget(name: str) -> Object:
    quota = a_quota(name=name, namespace=name)
    quota["spec"]["budget"] = {"metrics": {"cpu": "100"}}
    return quota


def limit_range(name: str) -> Object:
    limits = [{"type": "Shoot", "max": {"cpu": "8"}}]
    return an_object("ShootLimitRange", name=name, namespace=name, spec={"limits": limits})


def meter(name: str) -> Object:
    prices = [{"metric": "example.com/seats", "perHour": "1", "per": "10"}]
    return a_meter(f"seats.{name}.example.com", action="Warn", prices=prices)


CASES = {
    "limit": (quota_with_budget, ("spec", "metrics", "cpu")),
    "budget": (quota_with_budget, ("spec", "budget")),
    "quotas": (lambda name: a_binding(namespace=name, quotas=["q"], quota_namespace=name), ("quotas",)),
    "max": (limit_range, ("spec", "limits", 0, "max")),
    "class": (lambda name: a_profile(name=name, machines={"gpu": GPU}), (*MACHINE, "storage", "class")),
    "end": (
        lambda name: a_claim(namespace=name, binding=None, expirationTime="2099-01-01T00:00:00Z"),
        ("spec", "expirationTime"),
    ),
    "per": (meter, ("spec", "prices", 0, "per")),
}


def emptied(manifest: Object, keys) -> Object:
    parent = copy = deepcopy(manifest)
    for key in keys[:-1]:
        parent = parent[key]
    parent[keys[-1]] = None
    return copy


def is_about(error: str, verdict: str, field: str) -> bool:
    """Reports whether the field's name follows the verdict. kubectl may print the whole patch before that."""
    return field in error.partition(verdict)[2]


@pytest.mark.parametrize(("build", "keys"), CASES.values(), ids=CASES)
def test_an_empty_field_is_refused_and_force_deletes_nothing(kubectl, namespace, build, keys) -> None:
    full = build(namespace)
    empty = emptied(full, keys)
    kubectl.output("create", "-f", "-", objects=[a_quota(name="q", namespace=namespace)])

    for command in (("create",), *APPLIES):
        assert is_about(kubectl.error(*command, "-f", "-", objects=[empty]), "is invalid", keys[-1]), command
    kubectl.output("apply", "-f", "-", objects=[full])
    identity = ("get", "-f", "-", "-o", "jsonpath={.metadata.uid} {.spec} {.quotas}")
    before = kubectl.output(*identity, objects=[full])
    for command in (*APPLIES, ("apply", "--force"), ("replace",)):
        assert is_about(kubectl.error(*command, "-f", "-", objects=[empty]), "is forbidden", keys[-1]), command

    assert kubectl.output(*identity, objects=[full]) == before
    kubectl.output("delete", "-f", "-", objects=[full])


@pytest.mark.parametrize("command", APPLIES, ids=["client-side", "server-side"])
def test_a_profile_that_loses_its_gpus_lets_none_past_the_limit(kubectl, namespace, command) -> None:
    def shoot(name: str, gpus: int) -> Object:
        workers = [a_worker(machine="gpu", maximum=gpus)]
        return a_shoot(name, namespace=namespace, profile=namespace, workers=workers)

    profile = a_profile(name=namespace, machines={"gpu": GPU})
    quota = a_quota(namespace=namespace, scope="project", metrics={"gpu": "2"})
    binding = a_binding(namespace=namespace, quotas=["quota"], quota_namespace=namespace)
    kubectl.output(*command, "-f", "-", objects=[profile, quota, binding, shoot("first", 2)])

    for field in ("gpu", "pricePerHour", "storage"):
        omitting = a_profile(name=namespace, machines={"gpu": {key: GPU[key] for key in GPU.keys() - {field}}})
        for manifest in (emptied(profile, (*MACHINE, field)), omitting):
            assert is_about(kubectl.error(*command, "-f", "-", objects=[manifest]), "is forbidden", field)

    assert mentions(kubectl.error("create", "-f", "-", objects=[shoot("second", 50)]), "exceeded quota", "gpu")


def test_a_restored_copy_may_have_an_empty_field_in_its_annotation(kubectl, namespace, tmp_path) -> None:
    quota = a_quota(name="q", namespace=namespace)
    quota["spec"].pop("clusterLifetimeDays", None)
    kubectl.output("apply", "-f", "-", objects=[quota])
    kubectl.output("apply", "-f", "-", objects=[emptied(quota, ("spec", "clusterLifetimeDays"))])
    stored = decode_json(kubectl.output("get", "squota/q", "-n", namespace, "-o", "json").encode()).value
    kubectl.output("delete", "-f", "-", objects=[quota])
    annotations = stored["metadata"]["annotations"]
    assert "null" in annotations[LAST_APPLIED]
    quota["metadata"] |= {"annotations": annotations, "labels": {"velero.io/restore-name": "monday"}}
    file = tmp_path / "copy.json"
    file.write_bytes(encode(quota))

    # Without --raw, kubectl would write the annotation again.
    path = f"/apis/{quota['apiVersion']}/namespaces/{namespace}/quotas"
    created = decode_json(kubectl.output("create", "--raw", path, "-f", str(file)).encode()).value

    assert created["spec"] == stored["spec"]
