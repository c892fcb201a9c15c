"""A member's restriction can't get lost between `spec.namespaces` and the deprecated annotation."""

import pytest

from apis.garden.v1beta1.metering.allowed_namespaces import NAMESPACES_ANNOTATION
from apis.garden.v1beta1.metering.meteredcluster import METERED_CLUSTER, is_hub, restriction_of
from apis.meta.values import Object
from tests.helpers.facts import mentions
from tests.helpers.objects.builders import a_metered_cluster
from tests.helpers.objects.prepared import faults


def a_cluster(annotation: str = "", **spec: object) -> Object:
    cluster = a_metered_cluster("west", **spec)
    cluster["status"] = {"clusterUID": "hub"}
    if annotation:
        cluster["metadata"]["annotations"] = {NAMESPACES_ANNOTATION: annotation}
    return cluster


RESTRICTED = [a_cluster(namespaces=["a", "b"]), a_cluster("b, a"), a_cluster("a,b", namespaces=["b", "a"])]


@pytest.mark.parametrize("cluster", RESTRICTED)
def test_every_form_restricts_a_member_and_can_replace_the_others(cluster: Object) -> None:
    assert restriction_of(cluster, lambda _name: ()) == {"a", "b"}
    assert not is_hub(cluster, "hub")
    for old in (None, *RESTRICTED):
        assert faults(cluster, old) == []


@pytest.mark.parametrize("old", RESTRICTED)
def test_a_restriction_is_only_lifted_explicitly(old: Object) -> None:
    (fault,) = faults(a_cluster(), old)

    assert mentions(fault, "spec.namespaces", "Required")
    assert faults(a_cluster(" ,"), old) == [fault]
    assert faults(a_cluster(namespaces=["*"]), old) == []


@pytest.mark.parametrize("cluster", [a_cluster(namespaces=["*"]), a_cluster("*"), a_cluster("a,*"), a_cluster(",")])
def test_an_unrestricted_member_stays_a_member_until_its_list_is_removed(cluster: Object) -> None:
    assert restriction_of(cluster, lambda _name: ["a"]) == set()
    assert not is_hub(cluster, "hub")
    assert faults(a_cluster(), cluster) == []
    assert is_hub(a_cluster(), "hub")


@pytest.mark.parametrize(("annotation", "listed"), [("a", "*"), ("*", "a"), ("a,b", "a")])
def test_the_annotation_must_agree_with_the_field(annotation: str, listed: str) -> None:
    (fault,) = faults(a_cluster(annotation, namespaces=[listed]))

    assert mentions(fault, "spec.namespaces", NAMESPACES_ANNOTATION)


@pytest.mark.parametrize("listed", [[], ["a", "*"], ["a,b"], ["team-*"], [""], [None]])
def test_a_list_that_could_be_misunderstood_is_refused(listed: list[object]) -> None:
    (fault,) = faults(a_cluster(namespaces=listed))

    assert fault.startswith("spec.namespaces")


def test_only_writing_the_annotation_gets_a_warning() -> None:
    (warning,) = METERED_CLUSTER.warnings(a_cluster("a"), None)

    assert mentions(warning, NAMESPACES_ANNOTATION, "spec.namespaces")
    assert not METERED_CLUSTER.warnings(a_cluster("a"), a_cluster("a"))
    assert not METERED_CLUSTER.warnings(a_cluster(namespaces=["a"]), a_cluster("a"))
