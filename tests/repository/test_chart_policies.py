"""The chart installs the deletion policy by default, and relaxes it for a rollout and for exempt namespaces."""

import pytest

from apis.garden.v1beta1.metering.meter import DELETION_POLICY_LABEL, EXEMPT, METERED_LABEL
from apis.meta.types.selectors import LabelSelector
from tests.helpers.server.chart import Object, rendered

MEMBER = {"hub": {"url": "https://hub.example.com", "kubeconfigSecret": "hub"}, "meter": {"cluster": "east"}}


def bindings(values: Object) -> list[Object]:
    return [obj["spec"] for (kind, _), obj in rendered(values).items() if kind == "ValidatingAdmissionPolicyBinding"]


@pytest.mark.parametrize(
    ("values", "actions"),
    [
        ({}, [["Deny"]] * 4),
        (MEMBER, [["Deny"]] * 4),
        ({"meter": {"action": "Deny"}}, [["Deny"]] * 4),
        ({"meter": {"action": "Warn"}}, [["Warn", "Audit"]] * 4),
        ({"meter": {"action": "Observe"}}, [["Warn", "Audit"]] * 4),
        ({"meter": {"deletionPolicy": False}}, []),
        ({"meter": {"enabled": False}}, []),
    ],
)
def test_the_deletion_policy_follows_the_meters_action(values: Object, actions: list[list[str]]) -> None:
    assert [binding["validationActions"] for binding in bindings(values)] == actions


def test_the_deletion_policy_applies_to_metered_namespaces_unless_they_are_exempt() -> None:
    selectors = [LabelSelector.of_object(binding["matchResources"]["namespaceSelector"]) for binding in bindings({})]

    def verdicts(labels: dict[str, str]) -> set[bool]:
        return {selector.matches(labels) for selector in selectors}

    metered = {METERED_LABEL: "true"}
    assert verdicts(metered) == verdicts(metered | {DELETION_POLICY_LABEL: "other"}) == {True}
    assert verdicts({}) == {False}
    assert verdicts(metered | {DELETION_POLICY_LABEL: EXEMPT}) == {False}
    assert verdicts(metered | {"kubernetes.io/metadata.name": "kube-system"}) == {False}
