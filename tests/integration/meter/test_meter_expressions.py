"""A real server validates what a Meter charges."""

import pytest
import yaml

from tests.helpers.clients.api import Api
from tests.helpers.documented import example
from tests.helpers.objects.builders import a_meter, an_object
from tests.helpers.objects.prices import shipped_meters

PLANS = {"apiVersion": "example.com/v1", "resource": "plans"}
PLAN = {"name": "plan", "resources": [PLANS], "objectName": "'a'"}


async def test_the_shipped_and_the_documented_meters_are_accepted(api: Api) -> None:
    names = "first", "lists", "tables", "templates", "references"
    documented = [next(yaml.safe_load_all(example("docs/tasks/writing-meters.md", n))) for n in names]

    for meter in (*shipped_meters().values(), *documented):
        answer = await api.create(meter, dry_run=True)
        assert (answer.status, answer.warnings) == (201, ()), answer


@pytest.mark.parametrize(
    ("spec", "field"),
    [
        ({"charges": [{"metrics": "{'cpu': "}]}, "charges[0].metrics"),
        ({"variables": [{"name": "a", "expression": "variables.a"}]}, "variables[0].expression"),
        ({"references": [PLAN, PLAN]}, "references[1].name"),
        ({"references": [PLAN | {"resources": [PLANS, PLANS]}]}, "references[0].objectKind"),
        ({"references": [PLAN | {"objectKind": "'Plan'"}]}, "references[0].resources[0].kind"),
    ],
)
async def test_a_meter_that_could_price_nothing_is_refused(api: Api, spec, field) -> None:
    answer = await api.create(a_meter("pods", **{"charges": [{"metrics": "{}"}], **spec}))

    assert answer.status == 422, answer
    assert [cause["field"] for cause in answer.body["details"]["causes"]] == [f"spec.{field}"]


async def test_only_the_claim_of_a_cluster_may_hold_a_fraction_of_a_byte(api: Api) -> None:
    spec = {"metrics": {"requests.memory": "200m", "limits.memory": "5"}}
    metered = spec | {"objectRef": {"cluster": "east"}}

    refused = await api.create(an_object("QuotaClaim", namespace="dev", name="a", spec=spec), dry_run=True)
    accepted = await api.create(an_object("QuotaClaim", namespace="dev", name="a", spec=metered), dry_run=True)

    assert (refused.status, accepted.status, accepted.warnings) == (422, 201, ())
