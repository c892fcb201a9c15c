"""The names of the meter's claims, and what it reads from one."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from apis.garden.v1beta1.metering.claim_owners import RESERVATIONS
from apis.meta.types import names
from quotaapi.kube.keys import Key
from quotaapi.meter.api_resources import ApiResource
from quotaapi.meter.claims.claim_format import claim_name, parse_claim

PODS = ApiResource("", "v1", "pods")


@given(st.text(max_size=253))
def test_any_object_has_a_claim_with_a_valid_name(name: str) -> None:
    assert not names.dns1123_subdomain(claim_name("east", PODS, Key("ns", name)))


def test_a_name_depends_on_all_of_the_objects_identity_but_not_on_the_api_version() -> None:
    key = Key("a", "b-c")
    others = [
        claim_name("west", PODS, key),
        claim_name("east", PODS._replace(group="example.com"), key),
        claim_name("east", PODS, Key("b", "b-c")),
        claim_name("east", PODS, Key("a", "b.c")),
    ]

    assert claim_name("east", PODS, key) not in others
    assert claim_name("east", PODS, key) == claim_name("east", PODS._replace(version="v2"), key)


@pytest.mark.parametrize("text", ["{", "7", "[7]", '[{"id": "a"}]', '[{"id": "a", "metrics": {"pods": "x"}}]'])
def test_an_annotation_that_cannot_be_read_keeps_the_whole_charge(text: str) -> None:
    metadata = {"namespace": "team", "resourceVersion": "1", "annotations": {RESERVATIONS: text}}

    state = parse_claim({"metadata": metadata, "spec": {"metrics": {"pods": "1"}}}).state

    assert [(write.base, write.amounts) for write in state.requests] == [(None, state.charged)]
