"""Validation of a quota's selector."""

import pytest

from apis.garden.v1beta1.quotas.quota import QUOTA
from apis.meta.values import Object
from tests.helpers.objects.builders import a_quota

PATH = "spec.namespaceSelector"


def faults(quota: Object, old: Object | None = None) -> list[str]:
    return [error.field for error in QUOTA.rules(quota, old)]


def with_selector(selector: object, scope: str = "shared", **spec: object) -> Object:
    quota = a_quota(scope=scope)
    quota["spec"] |= {"namespaceSelector": selector, **spec}
    return quota


def an_expression(operator: str, *values: str, key: str = "team") -> Object:
    return {"matchExpressions": [{"key": key, "operator": operator, "values": list(values)}]}


@pytest.mark.parametrize(
    ("quota", "expected"),
    [
        (with_selector({}), []),
        (with_selector(an_expression("NotIn", "red"), "project"), []),
        (a_quota(scope="shared"), [PATH]),
        (with_selector({}, "secret"), [PATH]),
        (a_quota(scope="project", selects={}, parent="platform/all"), []),
        (a_quota(scope="project", parent="platform/all"), [PATH]),
        (a_quota(scope="shared", parent="platform/all"), [PATH]),
        (a_quota(scope="secret", parent="platform/all"), [PATH]),
        (a_quota(scope="shared", selects={}, parent="garden-trial/all"), ["spec.parentRef.namespace"]),
        (with_selector({}, clusterLifetimeDays=1), ["spec.clusterLifetimeDays"]),
        (with_selector({}, machineTypes=[]), ["spec.machineTypes"]),
        (with_selector({"matchLabels": {"a b": "c"}}), [f"{PATH}.matchLabels"]),
        (with_selector({"matchLabels": {"a": "b c"}}), [f"{PATH}.matchLabels"]),
        (with_selector(an_expression("In")), [f"{PATH}.matchExpressions[0].values"]),
        (with_selector(an_expression("Exists", "a")), [f"{PATH}.matchExpressions[0].values"]),
        (with_selector(an_expression("In", "!")), [f"{PATH}.matchExpressions[0].values[0]"]),
        (with_selector(an_expression("Exists", key="-")), [f"{PATH}.matchExpressions[0].key"]),
        (with_selector(an_expression("In", *map(str, range(5000)))), [PATH]),
    ],
)
def test_a_wrong_selector_is_reported_at_its_field(quota: Object, expected: list[str]) -> None:
    assert faults(quota) == expected


def test_a_selector_can_be_changed_but_neither_added_nor_removed() -> None:
    without, blue, red = (a_quota(scope="project", selects=s) for s in (None, {"a": "b"}, {"a": "r"}))

    assert (faults(red, blue), faults(blue, without), faults(without, blue)) == ([], [PATH], [PATH])
