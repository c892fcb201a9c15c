"""ValidatingAdmissionPolicies and their bindings."""

from typing import Final

from apis.meta.values import Object
from tests.conformance.admission.exchange import (
    CREATE,
    DELETE,
    DELETE_ALL,
    DRY_RUN,
    PATCH,
    STATUS,
    PolicyWithBindings,
    conditions,
    create_profile,
    labelled,
    policy,
)
from tests.conformance.admission.exchange import AdmissionExchange as Case
from tests.helpers.fakes.webhooks import rule

PARAMS: Final[list[Object]] = [
    {
        "apiVersion": "v1",
        "kind": "ConfigMap",
        "metadata": {"namespace": namespace, "name": tier, "labels": {"of": "tiers"}},
        "data": {"tier": tier},
    }
    for namespace, tier in (("params", "dev"), ("params", "prod"), ("params-own-namespace", "own"))
]


def _false(**fields: str) -> Object:
    return {"expression": "false", **fields}


def _says(expression: str, **spec: object) -> PolicyWithBindings:
    """Denies with the value of `expression`."""
    return policy(_false(messageExpression=expression), **spec)


def _actions(*actions: str) -> Object:
    return {"validationActions": list(actions)}


def _variables(**expressions: str) -> list[Object]:
    return [{"name": name, "expression": expression} for name, expression in expressions.items()]


def _annotates(expression: str, **spec: object) -> PolicyWithBindings:
    return policy(auditAnnotations=[{"key": "note", "valueExpression": expression}], **spec)


def _ref(missing: str = "Deny", **fields: object) -> Object:
    return {"paramRef": {"namespace": "params", "parameterNotFoundAction": missing, **fields}}


def _only(**match: object) -> PolicyWithBindings:
    return _NEVER.bound({"matchResources": match})


_NEVER: Final = policy("false")
_TWO: Final = policy("true", _false(message="first"), _false(message="second"))
_TIER: Final = "string(object.metadata.labels.tier)"
_ERROR: Final = "object.spec.missing == 1"

_VALIDATIONS: Final = (
    Case("policy-allows", CREATE, policy("object.spec.kubernetes.allowPrivilegedContainers == true")),
    Case("policy-denies", CREATE, policy(" object.spec.cloud.aws.workers.size() > 1 ")),
    Case("policy-first-failure", CREATE, _TWO),
    Case("policy-forbidden", CREATE, policy(_false(reason="Forbidden"))),
    Case("policy-too-large", CREATE, policy(_false(reason="RequestEntityTooLarge"))),
    Case("policy-update", PATCH, _says(f"string(oldObject.metadata.labels.tier) + {_TIER}")),
    Case("policy-delete", DELETE, policy("object != null || oldObject.metadata.name != 'one'")),
    Case("policy-deletecollection", DELETE_ALL, policy("oldObject.metadata.name != 'two'")),
    Case("policy-dry-run", DRY_RUN, policy("!request.dryRun")),
    Case("policy-request", PATCH, _says("request.userInfo.groups.join(request.operation)")),
    Case("policy-system-fields", CREATE, policy("has(object.metadata.uid)", "object.metadata.generation == 1")),
    Case("policy-namespace", CREATE, _says("namespaceObject.metadata.labels.team")),
    Case("policy-authorizer", CREATE, policy("!authorizer.path('/x').check('get').allowed()")),
    Case(
        "policy-quantity",
        CREATE,
        policy("object.spec.cloud.aws.workers.all(w, quantity(w.volumeSize).isLessThan(quantity('10G')))"),
    ),
    Case("policy-optional", CREATE, _says("string(object.spec.?purpose.orValue('none'))")),
    Case("message-format", CREATE, _says(f"'%s has %d'.format([{_TIER}, 2])")),
    Case("message-error", CREATE, policy(_false(messageExpression="string(object.x)", message="static"))),
    Case("message-blank", CREATE, _says("' '")),
    Case("message-lines", CREATE, _says(r"'two\nlines'")),
    Case("message-trimmed", CREATE, _says("' padded '")),
    Case("variables", CREATE, _says("variables.b", variables=_variables(a=_TIER, b="variables.a + '!'"))),
    Case("variables-lazy", CREATE, policy("true", variables=_variables(a=_ERROR))),
    Case("variables-error", CREATE, policy("variables.a", variables=_variables(a=_ERROR))),
)

_ERRORS: Final = (
    Case("error-missing-key", CREATE, policy(_ERROR)),
    Case("error-ignored", CREATE, policy(_ERROR, failurePolicy="Ignore")),
    Case("error-ignored-then-false", CREATE, policy(_ERROR, "false", failurePolicy="Ignore")),
    Case("error-absorbed", CREATE, policy(f"{_ERROR} || true")),
    Case("error-type", CREATE, policy("object.metadata.name > 1")),
    Case("error-null", CREATE, policy("oldObject.metadata.name == 'one'")),
    Case("error-division", CREATE, policy("object.metadata.generation / 0 == 1")),
    Case("error-warns", CREATE, policy(_ERROR).bound(_actions("Warn"))),
    Case("error-syntax", CREATE, policy("1 +"), unchecked=True),
    Case("error-syntax-ignored", CREATE, policy("1 +", failurePolicy="Ignore"), unchecked=True),
    Case("error-undeclared", CREATE, policy("true || unknown"), unchecked=True),
    Case("error-no-boolean", CREATE, policy("'text'"), unchecked=True),
)

_ACTIONS: Final = (
    Case("action-warn", CREATE, _TWO.bound(_actions("Warn"))),
    Case("action-audit", CREATE, _TWO.bound(_actions("Audit"))),
    Case("action-deny-and-audit", CREATE, _NEVER.bound(_actions("Deny", "Audit"))),
    Case("action-per-binding", CREATE, _NEVER.bound(_actions("Deny"), _actions("Warn"))),
    Case("action-per-policy", CREATE, _NEVER, _NEVER.bound(_actions("Warn"))),
    Case("annotation", CREATE, _annotates(_TIER)),
    Case("annotation-null", CREATE, _annotates("null"), _annotates("''")),
    Case("annotation-two-bindings", CREATE, _annotates(_TIER).bound({}, {})),
    Case("annotation-error", CREATE, _annotates("string(object.x)").bound(_actions("Warn"))),
    Case("annotation-ignored", CREATE, _annotates("string(object.x)", failurePolicy="Ignore")),
)

_ON_STATUS: Final = {"resourceRules": [rule("shoots/status")]}
_ON_PROFILE: Final = {"resourceRules": [rule("cloudprofiles", resourceNames=["judged"])]}

_MATCHING: Final = (
    Case("policy-unbound", CREATE, _NEVER.bound()),
    Case("policy-not-for-status", STATUS, _NEVER),
    Case("policy-status", STATUS, _says("request.subResource", matchConstraints=_ON_STATUS)),
    Case(
        "policy-cluster-scope",
        create_profile("judged"),
        policy("namespaceObject != null", matchConstraints=_ON_PROFILE),
    ),
    Case("policy-condition-false", CREATE, policy("false", matchConditions=conditions(_ERROR, "false"))),
    Case("policy-condition-error", CREATE, policy("true", matchConditions=conditions(_ERROR))),
    Case(
        "policy-condition-ignored", CREATE, policy("false", matchConditions=conditions(_ERROR), failurePolicy="Ignore")
    ),
    Case("binding-old-object", PATCH, _only(objectSelector=labelled(tier="dev"))),
    Case("binding-other-namespace", CREATE, _only(namespaceSelector=labelled(team="red"))),
    Case("binding-other-name", CREATE, _only(resourceRules=[rule("*", resourceNames=["two"])])),
    Case("binding-excluded", CREATE, _only(excludeResourceRules=[rule("shoots")])),
)

_CONFIG_MAP: Final = {"apiVersion": "v1", "kind": "ConfigMap"}
_SAME_TIER: Final = policy(
    {
        "expression": f"{_TIER} == params.data.tier",
        "messageExpression": "'%s wants %s'.format([params.kind, params.data.tier])",
    },
    paramKind=_CONFIG_MAP,
)

_PARAMS: Final = (
    Case("params-allow", CREATE, _SAME_TIER.bound(_ref(name="dev"))),
    Case("params-deny", CREATE, _SAME_TIER.bound(_ref(name="prod"))),
    Case("params-selector", CREATE, _SAME_TIER.bound(_ref(selector=labelled(of="tiers")))),
    Case("params-own-namespace", CREATE, _SAME_TIER.bound(_ref(name="own", namespace=""))),
    Case("params-missing-deny", CREATE, _SAME_TIER.bound(_ref(name="missing"))),
    Case("params-missing-allow", CREATE, _SAME_TIER.bound(_ref("Allow", name="missing"))),
    Case("params-missing-warn", CREATE, _SAME_TIER.bound(_ref(name="missing") | _actions("Warn"))),
    Case(
        "params-missing-ignored",
        CREATE,
        policy("false", paramKind=_CONFIG_MAP, failurePolicy="Ignore").bound(_ref(name="missing")),
    ),
    Case("params-none-selected", CREATE, _SAME_TIER.bound(_ref(selector=labelled(a="b")))),
    Case("params-without-ref", CREATE, policy("params != null", paramKind=_CONFIG_MAP)),
    Case("params-without-kind", CREATE, _NEVER.bound(_ref(name="missing"))),
    Case(
        "params-unknown-kind",
        CREATE,
        policy("true", paramKind={"apiVersion": "example.com/v1", "kind": "Unknown"}).bound(_ref(name="dev")),
    ),
)

POLICY_EXCHANGES: Final = (*_VALIDATIONS, *_ERRORS, *_ACTIONS, *_MATCHING, *_PARAMS)
