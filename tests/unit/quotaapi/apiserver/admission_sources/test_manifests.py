"""Files become objects with kube-apiserver's defaults, and no mistake passes in silence."""

from collections.abc import Iterator
from contextlib import suppress
from typing import Any

import pytest
import yaml

from admission.policy.registration.configuration_source import API_VERSION, MUTATING_WEBHOOKS, ParamKind
from apis.garden.v1beta1.register import RESOURCES
from apis.meta.encoding import codec
from quotaapi.apiserver.admission_sources.manifests import CONFIG_MAP, ManifestError, Manifests, parse_manifests
from tests.helpers.facts import mentions
from tests.helpers.objects.admission_configurations import (
    a_config_map,
    a_policy,
    a_policy_binding,
    a_rule,
    a_webhook_configuration,
    an_object,
)
from tests.helpers.objects.builders import a_profile

LIMIT = {"apiVersion": "example.com/v1", "kind": "Limit"}
NO_VALUES = {"matchExpressions": [{"key": "a", "operator": "In"}]}
DENY = {"parameterNotFoundAction": "Deny"}
EVERYTHING = [
    a_policy(paramKind=LIMIT, variables=[{"name": "a", "expression": "1"}]),
    a_policy_binding(paramRef={"name": "limit", **DENY}, matchResources={"objectSelector": {}}),
    a_webhook_configuration("Mutating", matchConditions=[{"name": "a", "expression": "true"}]),
    an_object("example.com/v1", "Limit", "limit"),
    a_config_map("map", "dev"),
]


def parse(*objects: Any) -> Manifests:
    return parse_manifests({"a.yaml": b"\n---\n".join(map(codec.encode, objects))}, RESOURCES)


def test_documents_lists_and_json_are_read() -> None:
    a, b, c = (a_config_map(name, "dev") for name in "abc")
    typed = {"apiVersion": "v1", "kind": "ConfigMapList", "items": [{"metadata": c["metadata"]}]}
    documents = [a, None, {"apiVersion": "v1", "kind": "List", "items": [b]}]
    files = {
        "1.yaml": yaml.safe_dump_all(documents).encode(),
        "2.json": codec.encode_pretty(typed),
        "3.yaml": b"# nothing\n",
    }

    assert list(parse_manifests(files, RESOURCES).named(CONFIG_MAP, "dev")) == ["a", "b", "c"]


def test_a_webhook_gets_its_defaults() -> None:
    service = {"namespace": "a", "name": "b"}
    given = a_webhook_configuration("Mutating", clientConfig={"service": service})

    found = parse(given).named(ParamKind(API_VERSION, MUTATING_WEBHOOKS))["hook"]

    assert found["webhooks"][0] == given["webhooks"][0] | {
        "clientConfig": {"service": {**service, "port": 443}},
        "rules": [a_rule(scope="*")],
        "failurePolicy": "Fail",
        "matchPolicy": "Equivalent",
        "namespaceSelector": {},
        "objectSelector": {},
        "reinvocationPolicy": "Never",
        "timeoutSeconds": 10,
    }


def variants(value: Any, change) -> Iterator[Any]:
    """Copies of `value`, each with one field replaced by the fields of `change(name, value)`."""
    if isinstance(value, list):
        for at, item in enumerate(value):
            yield from ([*value[:at], variant, *value[at + 1 :]] for variant in variants(item, change))
    elif isinstance(value, dict):
        for name, item in value.items():
            yield {key: value[key] for key in value if key != name} | change(name, item)
            yield from (value | {name: variant} for variant in variants(item, change))


def test_every_misspelt_field_is_refused() -> None:
    assert parse(*EVERYTHING).warnings == []
    for objects in variants(EVERYTHING, lambda name, value: {f"{name}s": value}):
        with pytest.raises(ManifestError):
            parse(*objects)


@pytest.mark.parametrize("wrong", [None, 1, "", "é", [], [None], {}, {"a": []}], ids=repr)
def test_a_wrong_value_causes_no_other_exception(wrong) -> None:
    """Another exception would end a running server."""
    for objects in variants(EVERYTHING, lambda name, _value: {name: wrong}):
        with suppress(ManifestError):
            parse(*objects)


@pytest.mark.parametrize(
    ("obj", "facts"),
    [
        (a_policy(), ['ValidatingAdmissionPolicy "policy"', "twice"]),
        (a_policy() | {"kind": "ValidatingPolicy"}, ["ValidatingPolicy", "paramKind"]),
        (a_policy() | {"apiVersion": "v1"}, ["v1", "paramKind"]),
        (a_policy("b", validations=[]), ["spec.validations: Required"]),
        (a_policy("b", matchConstraints={}), ["spec.matchConstraints.resourceRules: Required"]),
        (a_policy("b", failurePolicy="fail"), ["spec.failurePolicy: Unsupported"]),
        (a_policy_binding("polcy"), ["spec.policyName", "polcy"]),
        (a_policy_binding(validationActions=["Deny", "Warn"]), ["spec.validationActions: Invalid"]),
        (a_policy_binding(paramRef=DENY), ["spec.paramRef: Required", "name", "selector"]),
        (a_policy_binding(paramRef={"selector": NO_VALUES, **DENY}), ["spec.paramRef.selector: Invalid", "values"]),
        (a_webhook_configuration(objectSelector=NO_VALUES), ["webhooks[0].objectSelector: Invalid", "values"]),
        (
            a_webhook_configuration(admissionReviewVersions=["1"]),
            ["webhooks[0].admissionReviewVersions: Invalid", "v1"],
        ),
        (a_webhook_configuration(clientConfig={}), ["webhooks[0].clientConfig: Required", "url", "service"]),
        (a_webhook_configuration(clientConfig={"url": "http://a"}), ["https://host"]),
        (a_webhook_configuration(clientConfig={"url": "https://a:b"}), ["https://host"]),
        (a_webhook_configuration(clientConfig={"caBundle": "-----BEGIN"}), ["base64"]),
        (a_config_map("a", ""), ["ConfigMap", "metadata.namespace"]),
        (a_config_map("a", "dev", most=3), ["data[most]: Invalid", "string"]),
        (an_object("v1", "Namespace", "a", "dev"), ["Namespace", "metadata.namespace"]),
        (a_profile(), ["CloudProfile", "params", "server"]),
        ("text", ["document 2", "apiVersion", "kind"]),
    ],
)
def test_an_invalid_object_is_refused(obj, facts) -> None:
    with pytest.raises(ManifestError) as refused:
        parse(a_policy(), obj)

    assert mentions(str(refused.value), "a.yaml", *facts)


def test_a_forgotten_document_separator_is_refused() -> None:
    text = yaml.safe_dump(a_policy("a")) + yaml.safe_dump(a_policy("b"))

    with pytest.raises(ManifestError, match='duplicate field "kind"'):
        parse_manifests({"a.yaml": text.encode()}, RESOURCES)


@pytest.mark.parametrize(
    ("objects", "facts"),
    [
        ([a_policy()], ["policy", "no binding"]),
        ([a_policy(paramKind=LIMIT), a_policy_binding()], ["spec.paramKind"]),
        ([a_webhook_configuration(rules=[])], ["webhooks[0]", "no rules"]),
        ([a_webhook_configuration(rules=[a_rule(resources=["quotas", "shot"])])], ["webhooks[0].rules[0]", "shot"]),
        ([a_webhook_configuration(rules=[a_rule(apiVersions=["v1"])])], ["webhooks[0].rules[0]", "apiVersions"]),
    ],
)
def test_what_has_no_effect_is_a_warning(objects, facts) -> None:
    (warning,) = parse(*objects).warnings

    assert mentions(warning, *facts)
