"""The schemas and default values of the `admissionregistration.k8s.io/v1` kinds, matching kube-apiserver 1.36."""

from collections.abc import Mapping
from typing import Final

from admission.policy.registration.configuration_source import (
    MUTATING_WEBHOOKS,
    POLICIES,
    POLICY_BINDINGS,
    VALIDATING_WEBHOOKS,
)
from apis.meta.schema.schema import Schema
from apis.meta.schema.structural import Anything, Format, Integer, ListOf, ListType, MapOf, SchemaNode, String, Struct


def _struct(required: Mapping[str, SchemaNode], **optional: SchemaNode) -> Struct:
    return Struct(fields={**required, **optional}, required=tuple(required))


def _by(key: str, items: Struct, max_items: int | None = None) -> ListOf:
    return ListOf(items=items, semantics=ListType.MAP, keys=(key,), max_items=max_items)


def _some(items: SchemaNode) -> ListOf:
    return ListOf(items=items, min_items=1)


def _choice(default: str, *others: str) -> String:
    return String(enum=(default, *others), default=default)


_TEXT: Final = String(pattern=r"\S")
_FAILURE_POLICY: Final = _choice("Fail", "Ignore")
_MATCH_CONDITIONS: Final = _by("name", _struct({"name": _TEXT, "expression": _TEXT}), 64)

_REQUIREMENT: Final = _struct({"key": _TEXT, "operator": _TEXT}, values=ListOf(items=String()))
_SELECTOR: Final = _struct({}, matchLabels=MapOf(values=String()), matchExpressions=ListOf(items=_REQUIREMENT))
_MATCHING: Final = {
    "namespaceSelector": Struct(fields=_SELECTOR.fields, default={}),
    "objectSelector": Struct(fields=_SELECTOR.fields, default={}),
    "matchPolicy": _choice("Equivalent", "Exact"),
}


def _rules(**more: SchemaNode) -> ListOf:
    required = {
        "operations": _some(String(enum=("*", "CONNECT", "CREATE", "DELETE", "UPDATE"))),
        "apiGroups": _some(String()),
        "apiVersions": _some(_TEXT),
        "resources": _some(_TEXT),
    }
    return ListOf(items=_struct(required, scope=_choice("*", "Cluster", "Namespaced"), **more))


_SERVICE: Final = _struct(
    {"namespace": _TEXT, "name": _TEXT},
    path=String(pattern="^(/|$)"),
    port=Integer(minimum=1, maximum=65535, default=443),
)


def _webhooks(**more: SchemaNode) -> Struct:
    webhook = _struct(
        {
            "name": String(format=Format.DNS_SUBDOMAIN),
            "clientConfig": _struct({}, url=String(), service=_SERVICE, caBundle=String()),
            "sideEffects": String(enum=("None", "NoneOnDryRun")),
            "admissionReviewVersions": _some(_TEXT),
        },
        rules=_rules(),
        failurePolicy=_FAILURE_POLICY,
        timeoutSeconds=Integer(minimum=1, maximum=30, default=10),
        matchConditions=_MATCH_CONDITIONS,
        **_MATCHING,
        **more,
    )
    return _struct({}, webhooks=_by("name", webhook))


_NAMED_RULES: Final = _rules(resourceNames=ListOf(items=_TEXT))
_MATCH_RESOURCES: Final = _struct({}, resourceRules=_NAMED_RULES, excludeResourceRules=_NAMED_RULES, **_MATCHING)
_VALIDATION: Final = _struct(
    {"expression": _TEXT},
    message=String(),
    messageExpression=String(),
    reason=String(enum=("Forbidden", "Invalid", "RequestEntityTooLarge", "Unauthorized")),
)
_VARIABLE: Final = _struct({"name": String(pattern="^[A-Za-z_][A-Za-z0-9_]*$"), "expression": _TEXT})
_POLICY: Final = _struct(
    {"matchConstraints": _MATCH_RESOURCES},
    paramKind=_struct({"apiVersion": _TEXT, "kind": _TEXT}),
    validations=ListOf(items=_VALIDATION),
    auditAnnotations=_by("key", _struct({"key": _TEXT, "valueExpression": _TEXT})),
    variables=_by("name", _VARIABLE),
    matchConditions=_MATCH_CONDITIONS,
    failurePolicy=_FAILURE_POLICY,
)
_ACTIONS: Final = ListOf(items=String(enum=("Audit", "Deny", "Warn")), semantics=ListType.SET, min_items=1)
_BINDING: Final = _struct(
    {"policyName": _TEXT, "validationActions": _ACTIONS},
    paramRef=_struct(
        {"parameterNotFoundAction": String(enum=("Allow", "Deny"))},
        name=String(),
        namespace=String(),
        selector=_SELECTOR,
    ),
    matchResources=_MATCH_RESOURCES,
)

SCHEMAS: Final[Mapping[str, Schema]] = {
    MUTATING_WEBHOOKS: Schema(_webhooks(reinvocationPolicy=_choice("Never", "IfNeeded"))),
    VALIDATING_WEBHOOKS: Schema(_webhooks()),
    POLICIES: Schema(_struct({"spec": _POLICY}, status=Anything())),
    POLICY_BINDINGS: Schema(_struct({"spec": _BINDING})),
}
"""The schema of each kind."""
