"""The generated reference of fields states the rules that a schema can't express, and has no filler."""

import re

import pytest

from apis.garden.v1beta1.register import API_GROUP
from hack.site.fields import kind_pages
from tests.helpers.facts import mentions


@pytest.fixture(scope="module")
def pages() -> dict[str, str]:
    return kind_pages(API_GROUP)


def test_no_description_only_names_the_items_of_a_list_or_map(pages: dict[str, str]) -> None:
    """The field's own description already does that. Filler is a short phrase without an example or a rule."""
    openings = re.findall(r"\*Each \w+:\* (.*?)\.(?: |$)", "".join(pages.values()), re.MULTILINE)

    assert openings
    assert {opening for opening in openings if re.fullmatch(r"(An?|The|One)( [\w']+){1,6}", opening)} == set()


@pytest.mark.parametrize(
    ("kind", "field", "rule"),
    [
        ("Quota", "spec.clusterLifetimeDays", "`namespaceSelector`"),
        ("Quota", "spec.machineTypes", "`namespaceSelector`"),
        ("Quota", "spec.namespaceSelector", "`clusterLifetimeDays`"),
        ("Quota", "spec.budget.metrics", "greater than 0"),
        ("QuotaRequest", "spec.budget.metrics", "greater than 0"),
        ("QuotaDecision", "budget.metrics", "greater than 0"),
    ],
)
def test_a_field_states_its_rule(pages: dict[str, str], kind: str, field: str, rule: str) -> None:
    (description,) = re.findall(rf"^`{re.escape(field)}` .*\n(.*)", pages[kind], re.MULTILINE)

    assert mentions(description, rule)


def test_gardeners_other_fields_are_only_named(pages: dict[str, str]) -> None:
    entries = re.findall(r"^`(spec\S*)` ", pages["Shoot"], re.MULTILINE)

    assert "spec.addons.nginx-ingress.enabled" in entries
    assert [entry for entry in entries if "maintenance" in entry or "taints" in entry] == []
    assert mentions(pages["Shoot"], "`maintenance`", "`taints`")
