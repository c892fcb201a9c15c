"""No Meter gets an expression evaluated on a Secret."""

from datetime import UTC, datetime

import pytest

from admission.enforcement.condition import judge
from admission.enforcement.metering import Metering
from apis.garden.v1beta1.metering.meter import METER
from apis.garden.v1beta1.metering.meter_access import has_valid_resources
from apis.meta.types.quantity import NANOS
from apis.meta.values import Object
from quotaapi.meter.pricing.pricer import Pricer
from quotaapi.meter.webhook.update_conditions import update_condition
from tests.helpers.fakes.meter_states import state_in
from tests.helpers.objects.builders import a_core, a_meter, a_metered_cluster, a_quota, an_entry

SECRET = a_core("Secret", "db", "team") | {"data": {"password": "aHVudGVyMg=="}}
HARMLESS = {"charges": [{"metrics": "{}"}]}
LENGTH = {"charges": [{"metrics": "{'example.com/length': size(object.data.password)}"}]}


def referring_to(resource: str, api_version: str = "v1", name: str = "'db'") -> Object:
    reference = {"name": "other", "resources": [{"apiVersion": api_version, "resource": resource}], "objectName": name}
    return {"references": [reference], "charges": [{"metrics": "fail(references.other.data.password)"}]}


@pytest.mark.parametrize(
    ("name", "spec", "field"),
    [
        ("secrets", LENGTH, "charges"),
        ("secrets", HARMLESS | {"pausedIf": "object.data.password > 'a'"}, "pausedIf"),
        ("secrets", HARMLESS | {"variables": [{"name": "data", "expression": "object.data"}]}, "variables"),
        ("secrets", referring_to("configmaps", name="object.data.password"), "references"),
        ("configmaps", referring_to("secrets"), "references[0].resources[0].resource"),
    ],
)
def test_a_meter_that_reads_secrets_is_refused_and_a_stored_one_only_counts(name, spec, field) -> None:
    meter = a_meter(name, version="v1", **spec)
    pricer = Pricer(meter)

    price = pricer.price(SECRET, 0, lambda _key: SECRET)

    assert f"spec.{field}" in [error.field for error in METER.rules(meter, None)]
    assert not list(METER.rules(meter, meter))
    assert price.usage == price.running == {f"count/{name}": NANOS}
    assert not pricer.resources
    assert update_condition(name, meter["spec"]) == ""


@pytest.mark.parametrize(("metric", "status"), [("count/secrets", "True"), ("example.com/length", "False")])
def test_a_limit_that_needs_the_ignored_expressions_is_not_enforced(metric: str, status: str) -> None:
    state = state_in(a_metered_cluster("east", an_entry(name="secrets")), name="secrets", **LENGTH)
    metering = Metering({"secrets": state}, has_profiles=False, now=datetime(2026, 1, 2, tzinfo=UTC))

    assert judge(a_quota(scope="shared", metrics={metric: "1"}, selects={}), {}, metering).status == status


@pytest.mark.parametrize(
    ("name", "spec", "is_valid"),
    [
        ("secrets", {}, True),
        ("jobs.batch", referring_to("secrets", "example.com/v1"), True),
        ("secrets.", {}, False),
        ("*.*", {}, False),
        ("serviceaccounts/token", {}, False),
        ("bindings", {}, False),
        ("tokenreviews.authentication.k8s.io", {}, False),
        ("localsubjectaccessreviews.authorization.k8s.io", {}, False),
        ("pods", {"version": "v1/secrets?"}, False),
        ("pods", referring_to("namespaces/team/secrets"), False),
        ("pods", referring_to("secrets", "../api/v1"), False),
    ],
)
def test_a_hub_cannot_reach_credentials_under_another_name(name: str, spec: Object, is_valid: bool) -> None:
    assert has_valid_resources(name, {"version": "v1"} | spec) == is_valid
