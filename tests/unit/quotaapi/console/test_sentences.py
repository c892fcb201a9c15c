"""The API's messages, as a person reads them."""

import pytest

from apis.meta import field_errors
from apis.meta.types import names
from quotaapi.console.calls import RequestFailed
from quotaapi.console.sentences import faults, sentence


@pytest.mark.parametrize(
    ("message", "expected"),
    [
        (
            'shoots.garden.sapcloud.io is forbidden: User "eve" cannot list resource "shoots" in API group '
            '"garden.sapcloud.io" at the cluster scope',
            "You need the right to list clusters in all namespaces.",
        ),
        (
            'quotas.garden.sapcloud.io "q" is forbidden: User "eve" cannot set spec.namespaceSelector: '
            "this needs the verb update on quotas in all namespaces",
            "You may not set “Labels”: this needs the right to update quotas in all namespaces.",
        ),
        (
            "spec.metrics[shoots]: was removed: any amount of it may be used",
            "clusters: was removed: any amount of it may be used.",
        ),
        (
            'quota a/b: spec.cloud.aws.workers[0].machineType: Unsupported value: "gpu": supported values: "small"',
            'The quota a/b does not allow the machine type "gpu", only "small".',
        ),
        (
            "maximum machines usage per Worker is 10, but limit is 11 (ShootLimitRange a/b)",
            "Maximum machines usage per Worker is 10, but this has 11 (limit range a/b).",
        ),
        ("404 page not found", "The API server does not serve quotas."),
        (
            'the shoot "my shoot" in shoot-farm/shoots is large',
            'The cluster "my shoot" in shoot-farm/shoots is large.',
        ),
    ],
)
def test_a_message_is_reworded_but_names_are_not(message, expected) -> None:
    assert sentence(message) == expected


@pytest.mark.parametrize(
    "rule", [names.dns1123_label, names.dns1123_subdomain, names.label_key, names.label_value]
)
@pytest.mark.parametrize("value", ["A b", "A b/c d", "a/b/c"])
def test_no_rule_for_names_shows_its_regular_expression(rule, value) -> None:
    for detail in rule(value):
        text = sentence(field_errors.invalid("metadata.name", value, detail).message)

        assert text.startswith(f'"{value}"')
        assert "may have only" in text
        assert "[" not in text


def test_a_field_of_a_manifest_is_named_in_words() -> None:
    cause = {"field": "spec.cloud.aws.workers[1].volumeSize", "message": "Required value"}

    (fault,) = faults(RequestFailed("", 422, [cause]), {})

    assert str(fault) == "Volume size of worker group 2: This is required."


@pytest.mark.parametrize(
    ("cause", "expected"),
    [
        ("ClientConnectorError: Cannot connect to host k:443 ssl:default", "cannot be reached"),
        (
            "ClientConnectorCertificateError: [SSL: CERTIFICATE_VERIFY_FAILED]",
            "no trusted connection",
        ),
        ("no response within 10 s", "no response within 10 s"),
    ],
)
def test_an_outage_names_no_exception(cause, expected) -> None:
    (fault,) = faults(RequestFailed(f"https://k: {cause}", 503), {})

    assert expected in fault.text
    assert "Error" not in fault.text
