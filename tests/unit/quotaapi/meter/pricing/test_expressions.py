"""The charges, variables and references of Meters."""

import re

import pytest

from admission.meter_pricing.expression import TOO_EXPENSIVE, Unpriceable
from admission.meter_pricing.keys import ObjectKey, ReferencedResource
from admission.meter_pricing.program import Program
from apis.meta.values import Object
from quotaapi.meter.pricing.pricer import Pricer
from tests.helpers.facts import mentions
from tests.helpers.objects.builders import a_meter, a_pod
from tests.helpers.objects.prices import cost_of, lookup_in, nanos

SPEC = {"replicas": 3, "size": "10Gi", "cpu": 0.5, "class": "fast", "pools": {"a": 1, "b": 2}}
WIDGET = {"metadata": {"namespace": "dev", "name": "w"}, "spec": SPEC}
PLANS = ReferencedResource("example.com", "v1", "plans")


def meter(*charges: Object, **spec: object) -> Object:
    return a_meter("widgets.example.com", charges=list(charges), **spec)


def charging(amount: str, **more: str) -> Object:
    return {"metrics": f"{{'a.io/x': {amount}}}", **more}


def plan(name: str, size: int, **metadata: str) -> Object:
    return {"kind": "Plan", "metadata": {"name": name, **metadata}, "spec": {"size": size}}


def reading(amount: str, name: str = "object.spec.class", **more: object) -> Object:
    resources = [{"apiVersion": "example.com/v1", "resource": "plans", "kind": "Plan"}]
    reference = {"name": "plan", "resources": resources, "objectName": name, **more}
    return meter(charging(amount), references=[reference])


@pytest.mark.parametrize(
    ("charge", "amount"),
    [
        (charging("2u"), "2"),
        (charging("0.1 * 3.0"), "300m"),
        (charging("object.spec.size", times="object.spec.replicas"), "30Gi"),
        (charging("object.spec.?cpu", times="object.spec.?replicas"), "1500m"),
        (charging("'1n'", times="0.5"), "1n"),
        (charging("quantity(object.spec.size) / 4 + '1Gi' - quantity('512Mi')"), "3Gi"),
        (charging("object.spec.replicas * quantity('7Pi') + 1"), str(21 * 2**50 + 1)),
        (charging("object.spec.replicas * object.spec.cpu / 2"), "750m"),
        (charging("[quantity(1), '1500m', 0.5].max() + [1, 2].sum()"), "4500m"),
        (charging("quantity(object.spec.size) > '9Gi' && 1 <= quantity('1') ? 1 : 2"), "1"),
        (charging("item.value", forEach="object.spec.pools", times="size(item.key)"), "3"),
        (charging("item", forEach="[1, '1k']"), "1001"),
        (charging("object.spec.?missing"), None),
        (charging("null"), None),
        (charging("1", forEach="object.spec.?missing"), None),
        (charging("object.spec.missing", times="0"), None),
    ],
)
def test_amounts_are_exact(charge, amount) -> None:
    assert cost_of(meter(charge), WIDGET) == nanos({"a.io/x": amount} if amount else {})


@pytest.mark.parametrize(
    "charge",
    [
        charging("'8Ei'"),
        charging("'4Ei'", forEach="[1, 2]"),
        charging("'1e999'", times="2"),
        charging("quantity('1e999')"),
        charging("quantity('1e300') * '1e300' * '1e300'"),
        charging("1e308 * 10.0"),
    ],
)
def test_an_amount_that_is_too_large_is_charged_as_the_largest(charge) -> None:
    assert cost_of(meter(charge), WIDGET) == nanos({"a.io/x": 2**63 - 1})


def test_a_huge_overhead_in_a_pod_template_exceeds_the_cost_limit() -> None:
    spec = {"overhead": {f"a.io/{number}": "1" for number in range(20_000)}}

    with pytest.raises(Unpriceable) as refused:
        cost_of(meter(charging("size(podResources(object.spec))")), WIDGET | {"spec": spec})

    assert refused.value.problem == TOO_EXPENSIVE


def test_a_pod_template_needs_exactly_its_cost() -> None:
    """If a release raises this cost, large objects that used to be admitted can't be priced."""
    program = Program(meter({"metrics": "podResources(object.spec)"})["spec"])
    pod = a_pod("web", "dev", {"cpu": "1"})

    assert program.evaluate(pod, lookup_in(), cost_limit=349) == nanos({"requests.cpu": "1"})
    with pytest.raises(Unpriceable):
        program.evaluate(pod, lookup_in(), cost_limit=348)


def test_a_reference_finds_an_object_with_the_longest_possible_name() -> None:
    name = "x" * 253

    assert cost_of(reading("references.plan.spec.size"), WIDGET | {"spec": {"class": name}}, plan(name, 2)) == nanos(
        {"a.io/x": 2}
    )


def test_charges_add_up_under_canonical_names() -> None:
    charges = {"metrics": "{'cpus': 1, 'cpu': 2}"}, {"metrics": "{'cpu': '500m'}"}

    assert cost_of(meter(*charges), WIDGET) == nanos({"cpu": "3500m"})


def test_only_names_that_are_built_from_the_object_are_dynamic() -> None:
    metrics = "{'a.io/' + object.spec.class: 1, 'disk.ssd': 1, {'fast': 'a.io/f'}['fast']: 1}"

    price = Pricer(meter({"metrics": metrics})).price(WIDGET, 0, lookup_in())

    assert price.dynamic == {"a.io/fast"}


@pytest.mark.parametrize(
    ("charge", "field", "facts"),
    [
        (charging("object.spec.disk.size"), "metrics", ["no such key", "object.spec.disk", "a.?b.orValue"]),
        (charging("object.spec.size * 2"), "metrics", ["quantity()"]),
        (charging("-1"), "metrics", ["a.io/x", "negative", "-1"]),
        (charging("-1", times="-1"), "times", ["times", "negative"]),
        (charging("1", times="object.spec.?missing"), "times", [".orValue(1)"]),
        (charging("item", forEach="[1, -2]"), "metrics", ["item 1", "forEach", "a.io/x", "negative", "-2"]),
        (charging("'10 GB'"), "metrics", ["10 GB", "quantity"]),
        (charging("true"), "metrics", ["number", "quantity", "bool"]),
        (charging("-1.0 / 0.0"), "metrics", ["-inf"]),
        (charging("quantity(1) / 0"), "metrics", ["division by zero"]),
        (charging("fail('ask ' + object.spec.class)"), "metrics", ["ask fast"]),
        (charging("1", forEach="object.spec.size"), "forEach", ["list", "map", "string"]),
        ({"metrics": "object.spec.size"}, "metrics", ["map", "amounts", "string"]),
        ({"metrics": "{object.spec.class: 1}"}, "metrics", ["'fast'", "metric"]),
        ({"metrics": "podResources(object)"}, "metrics", ["object.spec.template.spec"]),
        (charging("{'slow': 1}[object.spec.class]"), "metrics", ["no such key", "fast", "a[?key].orValue"]),
        ({"metrics": "podResources({'containers': [1]})"}, "metrics", ["podResources()", "containers"]),
    ],
)
def test_an_error_names_the_field_the_expression_and_the_cause(charge, field, facts) -> None:
    with pytest.raises(Unpriceable) as caught:
        cost_of(meter(charge), WIDGET)

    cause, source, _ = str(caught.value).partition(f"spec.charges[0].{field}: {charge[field]}")
    assert source
    assert mentions(cause, *facts)


def test_an_error_in_a_variable_names_the_variable_and_counts_only_if_it_is_read() -> None:
    variables = [{"name": "disk", "expression": "object.spec.disk"}]

    assert cost_of(meter(charging("1"), variables=variables), WIDGET)
    with pytest.raises(Unpriceable, match=r"spec\.variables\[0\]\.expression: object\.spec\.disk"):
        cost_of(meter(charging("variables.disk"), variables=variables), WIDGET)


@pytest.mark.parametrize("charge", [charging("item"), {"metrics": "null"}])
def test_all_items_share_one_cost_limit(charge) -> None:
    pricer = Pricer(meter({**charge, "forEach": "object.items"}), cost_limit=1000)

    assert pricer.price({"items": [1]}, 0, lookup_in()).usage
    with pytest.raises(Unpriceable, match="cost limit"):
        pricer.price({"items": [1] * 100}, 0, lookup_in())


def test_a_meter_cannot_write_more_names_than_a_claim_holds() -> None:
    with pytest.raises(Unpriceable, match="33 metrics"):
        cost_of(meter({"metrics": str({f"a.io/n{n}": 1 for n in range(32)})}), WIDGET)


def test_a_template_that_leaves_its_containers_to_the_operator_requests_nothing() -> None:
    template = {"spec": {"nodeSelector": {"disk": "fast"}}}

    assert cost_of(meter({"metrics": "podResources(object.spec)"}), template) == {}


def test_a_template_requests_its_limits_unless_it_says_otherwise() -> None:
    resources = {"requests": {"cpu": 0.25}, "limits": {"cpu": 1, "nvidia.com/gpu": 1}}
    own = {"limits": {"cpu": 2, "memory": "1Gi"}}
    template = {"spec": {"containers": [{"resources": resources}], "resources": own}}

    found = cost_of(meter({"metrics": "podResources(object.spec)"}), template)

    requests = {"requests.cpu": "250m", "requests.memory": "1Gi", "requests.nvidia.com/gpu": 1}
    assert found == nanos(requests | {"limits.cpu": 2, "limits.memory": "1Gi"})


@pytest.mark.parametrize(
    ("its_meter", "amount"),
    [
        (reading("references.plan.spec.size"), 1),
        (reading("references.plan.spec.size", "'everywhere'"), 3),
        (reading("references.plan.spec.size", objectNamespace="'prod'"), 2),
        (reading("references.plan.map(n, references.plan[n].spec.size).sum()", "['fast', 'everywhere']"), 4),
        (reading("references.plan == null ? 9 : 0", "object.spec.?missing"), 9),
        (reading("references.plan == null ? 9 : 0", "'absent'", optional=True), 9),
        (reading("references.plan == null ? 9 : 0", objectKind="'Other'", optional=True), 9),
        (reading("9", "'absent'"), 9),
    ],
)
def test_references_are_found_by_name(its_meter, amount) -> None:
    plans = (plan("fast", 1, namespace="dev"), plan("fast", 2, namespace="prod"), plan("everywhere", 3))

    assert cost_of(its_meter, WIDGET, *plans) == nanos({"a.io/x": amount})


def test_an_unlisted_kind_is_refused_with_those_that_are_listed() -> None:
    with pytest.raises(Unpriceable, match=r'"Other" .* Plan'):
        cost_of(reading("references.plan.spec.size", objectKind="'Other'"), WIDGET)


def test_a_price_and_an_error_tell_which_references_were_read() -> None:
    pricer = Pricer(reading("references.plan.spec.size"))

    price = pricer.price(WIDGET, 0, lookup_in(plan("fast", 1, namespace="dev")))
    with pytest.raises(Unpriceable, match=r'plans\.example\.com "fast" not found') as caught:
        pricer.price(WIDGET, 0, lookup_in())

    assert pricer.resources == {PLANS}
    assert price.read == {ObjectKey(PLANS, "dev", "fast")}
    assert caught.value.read == {ObjectKey(PLANS, "dev", "fast"), ObjectKey(PLANS, "", "fast")}


def test_a_name_that_no_object_can_have_is_not_kept_with_the_price() -> None:
    widget = WIDGET | {"spec": {"class": "x" * 1_000_000}}

    with pytest.raises(Unpriceable, match="not found") as caught:
        Pricer(reading("references.plan.spec.size")).price(widget, 0, lookup_in())

    assert not caught.value.read


@pytest.mark.parametrize(
    ("metrics", "facts"),
    [
        ("{'cpu': ", ["Syntax error"]),
        ("{'cpu': item.cpu}", ["undeclared", "'item.cpu'", "object"]),
        ("{'cpu': item}", ["'item'", "times", "forEach"]),
        ("{'memory': 10Gi}", ["string", "'10Gi'"]),
        ("true ? {} : {?'instances': optional.of(1)}", ["metric", "example.com/instances"]),
        ("{'shoots': 1}", ["count/<resource>.<group>"]),
        ("3", ["map", "amounts"]),
    ],
)
def test_mistakes_that_need_no_object_are_found_at_once(metrics, facts) -> None:
    invalid = meter({"metrics": metrics})

    (error,) = Program(invalid["spec"]).errors

    assert str(error).startswith("spec.charges[0].metrics: ")
    assert mentions(str(error), *facts)
    with pytest.raises(Unpriceable, match=re.escape(str(error))):
        cost_of(invalid, WIDGET)
