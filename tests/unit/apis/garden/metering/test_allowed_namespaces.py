"""A member's restriction can't get lost by accident."""

import pytest

from apis.garden.v1beta1.metering.allowed_namespaces import dropped_restriction
from apis.garden.v1beta1.metering.meteredcluster import is_hub, restriction_of
from apis.meta.values import Object
from tests.helpers.facts import mentions
from tests.helpers.objects.builders import a_metered_cluster
from tests.helpers.objects.prepared import faults


def a_cluster(**spec: object) -> Object:
    cluster = a_metered_cluster("west", **spec)
    cluster["status"] = {"clusterUID": "hub"}
    return cluster


def test_a_list_of_namespaces_restricts_a_member() -> None:
    cluster = a_cluster(namespaces=["b", "a"])

    assert restriction_of(cluster, lambda _name: ()) == {"a", "b"}
    assert not is_hub(cluster, "hub")
    for old in (None, a_cluster(namespaces=["a", "b"])):
        assert faults(cluster, old) == []


def test_a_restriction_is_only_lifted_explicitly() -> None:
    old = a_cluster(namespaces=["a", "b"])

    fault = dropped_restriction(a_cluster(), old)

    assert mentions(str(fault), "spec.namespaces", "Required")
    assert dropped_restriction(a_cluster(namespaces=["*"]), old) is None


def test_an_unrestricted_member_stays_a_member_until_its_list_is_removed() -> None:
    cluster = a_cluster(namespaces=["*"])

    assert restriction_of(cluster, lambda _name: ["a"]) == set()
    assert not is_hub(cluster, "hub")
    assert dropped_restriction(a_cluster(), cluster) is None
    assert is_hub(a_cluster(), "hub")


@pytest.mark.parametrize("listed", [[], ["a", "*"], ["a,b"], ["team-*"], [""], [None]])
def test_a_list_that_could_be_misunderstood_is_refused(listed: list[object]) -> None:
    (fault,) = faults(a_cluster(namespaces=listed))

    assert fault.startswith("spec.namespaces")
