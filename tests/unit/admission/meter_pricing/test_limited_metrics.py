"""Department admins can make only a bounded number of invented metrics count."""

from collections.abc import Iterable

import pytest

from admission.meter_pricing.limited_metrics import MAX_ADDED_CHARACTERS, limited_by, parse_metrics
from apis.meta.values import Object
from quotaapi.kube.keys import key_of
from tests.helpers.objects.builders import a_quota, long_names


def quota(name: str, metrics: Iterable[str], parent: str = "") -> Object:
    return a_quota(
        name=name,
        scope="shared",
        metrics=dict.fromkeys(metrics, "1"),
        selects={},
        parent=f"garden-trial/{parent}" if parent else None,
    )


def limited(*quotas: Object) -> frozenset[str]:
    return limited_by({key_of(obj): parse_metrics(obj) for obj in quotas})


def test_only_quotas_that_can_select_a_namespace_count() -> None:
    found = limited(
        quota("root", ["a.io/root"]),
        quota("child", ["a.io/child"], "root"),
        quota("grandchild", ["a.io/grandchild"], "child"),
        quota("too-deep", ["a.io/deep"], "grandchild"),
        quota("orphan", ["a.io/orphan"], "gone"),
        a_quota(name="without-selector", metrics={"a.io/unselected": "1"}),
    )

    assert found == {"a.io/root", "a.io/child", "a.io/grandchild"}


@pytest.mark.parametrize(("length", "count"), [(16, 15), (254, 1)])
def test_invented_names_are_bounded_and_displace_none_of_an_ancestor_or_another_tree(length: int, count: int) -> None:
    invented = {f"a.io/{number}".ljust(length, "x") for number in range(100, 200)}
    of_root = {f"z.io/root{number}" for number in range(100)}

    found = limited(
        quota("a-team", [*invented, "requests.cpu"], "department"),
        quota("department", ["z.io/fpga"], "root"),
        quota("root", of_root),
        quota("other-root", ["pods"]),
        quota("other-team", ["z.io/other"], "other-root"),
    )

    assert len(found & invented) == count
    assert found - invented == {*of_root, "z.io/fpga", "z.io/other", "pods", "requests.cpu"}


@pytest.mark.parametrize("length", [16, 254])
def test_a_department_cannot_displace_the_names_of_another_departments_teams(length: int) -> None:
    invented = {f"a.io/{number}".ljust(length, "x") for number in range(100, 200)}
    half_of_the_maximum = {f"z.io/{number}".ljust(32, "x") for number in range(100, 108)}

    found = limited(
        quota("company", ["pods"]),
        quota("greedy", ["pods"], "company"),
        quota("a-greedy-team", invented, "greedy"),
        quota("modest", ["pods"], "company"),
        quota("modest-team", half_of_the_maximum, "modest"),
    )

    assert half_of_the_maximum < found
    assert len(found & invented) == min(8, 256 // length)


@pytest.mark.parametrize(("excess", "count"), [(0, 4), (1, 3)])
def test_invented_names_can_fill_the_maximum_length_exactly(excess: int, count: int) -> None:
    length = MAX_ADDED_CHARACTERS // 4
    invented = {*long_names("a", 3, length), *long_names("b", 1, length + excess)}

    assert len(limited(quota("root", ["pods"]), quota("team", invented, "root")) & invented) == count
