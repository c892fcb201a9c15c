"""When webhooks are called, and what they receive."""

from dataclasses import replace
from typing import Final

from apis.meta.values import Object
from tests.conformance.admission.exchange import (
    APPLY,
    CREATE,
    DELETE,
    DELETE_ALL,
    DRY_RUN,
    PATCH,
    STATUS,
    UPDATE,
    ScriptedWebhook,
    Write,
    conditions,
    create,
    create_profile,
    labelled,
    mutating,
    patch,
    policy,
    sets,
    shoot,
    validating,
)
from tests.conformance.admission.exchange import AdmissionExchange as Case
from tests.helpers.fakes.webhooks import deny, mutate, rule


def _both(**fields: object) -> tuple[ScriptedWebhook, ScriptedWebhook]:
    return mutating(None, **fields), validating(None, **fields)


def _per_rule(*rules: Object) -> list[ScriptedWebhook]:
    return [validating(rules=[{"scope": "Namespaced"} | fields]) for fields in rules]


def _per_selector(field: str, key: str, value: str) -> list[ScriptedWebhook]:
    requirements = (
        {"key": key, "operator": "In", "values": [value]},
        {"key": key, "operator": "NotIn", "values": [value]},
        {"key": key, "operator": "Exists"},
        {"key": key, "operator": "DoesNotExist"},
    )
    return [validating(None, **{field: {"matchExpressions": [requirement]}}) for requirement in requirements]


def _if(*expressions: str, **fields: object) -> tuple[ScriptedWebhook, ScriptedWebhook]:
    return _both(matchConditions=conditions(*expressions), **fields)


def _lengthen_tier(request: Object) -> Object:
    tier = request["object"]["metadata"]["labels"]["tier"]
    response = mutate({"op": "add", "path": _TIER, "value": f"{tier}x"})(request)
    assert isinstance(response, dict)
    return response


def _keep_two(request: Object) -> Object:
    return {"allowed": request["oldObject"]["metadata"]["name"] != "two"}


_TIER: Final = "/metadata/labels/tier"
_PROMOTE: Final = sets(_TIER, "prod")
_AGAIN: Final = mutating(reinvocationPolicy="IfNeeded")
_RESTLESS: Final = mutating(_lengthen_tier, reinvocationPolicy="IfNeeded")
_BOTH: Final = _both(rules=[rule("shoots", "shoots/status")])
_NO: Final = deny("no")
_HELD: Final = (shoot(finalizers=["example.com/hold"]),)
_JSON_PATCH: Final = Write(
    "PATCH", "shoots/one", [{"op": "add", "path": "/spec/purpose", "value": "demo"}], "application/json-patch+json"
)

_REVIEWS: Final = (
    Case("create", CREATE, *_BOTH),
    Case("create-options", CREATE.query("fieldManager=me&fieldValidation=Strict"), *_BOTH),
    Case("create-generate-name", create(shoot("", generateName="generated-")), *_BOTH),
    Case("create-with-status", create(shoot() | {"status": {"seed": "eu"}}), *_BOTH),
    Case("create-with-system-fields", create(shoot(uid="mine", generation=7)), *_BOTH),
    Case("create-unknown-field", create(shoot() | {"unknown": 1}), *_BOTH),
    Case("create-invalid", create(shoot(labels={"tier": "-"})), *_BOTH),
    Case("create-existing", replace(CREATE, existing=(shoot(),)), *_BOTH),
    Case("update", UPDATE, *_BOTH),
    Case("update-missing", replace(UPDATE, existing=()), *_BOTH),
    Case("update-stale", replace(UPDATE, body=shoot(resourceVersion="1")), *_BOTH),
    Case("update-conflict", replace(UPDATE, conflicts=True), *_both()),
    Case("patch", PATCH.query("fieldManager=me"), *_BOTH),
    Case("patch-json", _JSON_PATCH, *_BOTH),
    Case("patch-nothing", patch({}), *_BOTH),
    Case("patch-missing", replace(PATCH, existing=()), *_BOTH),
    Case("patch-conflict", replace(PATCH, conflicts=True), *_both()),
    Case("apply-creates", replace(APPLY, existing=()), *_BOTH),
    Case("apply-updates", APPLY, *_BOTH),
    Case("status", STATUS, *_BOTH),
    Case("status-with-spec", replace(STATUS, body={"spec": {"a": 1}, "status": {"a": 1}}), *_BOTH),
    Case("status-denied", STATUS, validating(_NO, rules=[rule("shoots/status")])),
    Case("delete", DELETE, *_BOTH),
    Case("delete-options", replace(DELETE, body={"propagationPolicy": "Background"}), *_BOTH),
    Case("delete-finalizer", replace(DELETE, existing=_HELD), *_BOTH),
    Case("delete-missing", replace(DELETE, existing=()), *_BOTH),
    Case("delete-precondition", replace(DELETE, body={"preconditions": {"uid": "x"}}), *_BOTH),
    Case("delete-conflict", replace(DELETE, conflicts=True), *_both()),
    Case("delete-denied", DELETE, validating(_NO)),
    Case("deletecollection", DELETE_ALL, *_BOTH),
    Case("deletecollection-empty", replace(DELETE_ALL, existing=()), *_BOTH),
    Case("deletecollection-denied", DELETE_ALL, validating(_keep_two)),
    Case("review-v1beta1", CREATE, *_both(admissionReviewVersions=["v1beta1", "v1"])),
    Case("review-first-known-version", CREATE, *_both(admissionReviewVersions=["v9", "v1"])),
    Case("timeout-in-url", CREATE, *_both(timeoutSeconds=25)),
)

_DRY_RUNS: Final = (
    Case("dry-run", DRY_RUN, _PROMOTE, validating()),
    Case("dry-run-patch", PATCH.query("dryRun=All"), *_BOTH),
    Case("dry-run-delete", DELETE.query("dryRun=All"), *_BOTH),
    Case("side-effects-none-on-dry-run", DRY_RUN, *_both(sideEffects="NoneOnDryRun")),
    Case("side-effects-some", DRY_RUN, mutating(sideEffects="Some"), unchecked=True),
    Case("side-effects-unknown", DRY_RUN, validating(sideEffects="Unknown", failurePolicy="Ignore"), unchecked=True),
    Case("side-effects-real-run", CREATE, *_both(sideEffects="Some"), unchecked=True),
)

_ORDER: Final = (
    Case("order-in-configuration", CREATE, validating(), _PROMOTE, sets(_TIER, "last")),
    Case("order-of-configurations", CREATE, replace(_PROMOTE, group="b"), sets(_TIER, "first")),
    Case("order-mutating-denial", CREATE, mutating(_NO), *_BOTH),
    Case("order-validating-denial", CREATE, validating(_NO), validating()),
    Case("order-policy", CREATE, validating(), policy("object.metadata.labels.tier == 'dev'"), _PROMOTE),
    Case("order-denial-of-existing", replace(CREATE, existing=(shoot(),)), validating(_NO)),
    Case("reinvoke", CREATE, _AGAIN, _PROMOTE, validating()),
    Case("reinvoke-update", PATCH, _AGAIN, sets(_TIER, "test")),
    Case("reinvoke-never", CREATE, mutating(reinvocationPolicy="Never"), _PROMOTE),
    Case("reinvoke-earlier-change", CREATE, _PROMOTE, _AGAIN),
    Case("reinvoke-own-change", CREATE, _RESTLESS),
    Case("reinvoke-no-change", CREATE, _AGAIN, sets(_TIER, "dev")),
    Case("reinvoke-only-once", CREATE, _RESTLESS, _RESTLESS),
    Case(
        "reinvoke-newly-matching",
        CREATE,
        mutating(reinvocationPolicy="IfNeeded", objectSelector=labelled(tier="prod")),
        _PROMOTE,
    ),
    Case(
        "reinvoke-no-longer-matching",
        CREATE,
        mutating(reinvocationPolicy="IfNeeded", objectSelector=labelled(tier="dev")),
        _PROMOTE,
    ),
)

_RESOURCES: Final = _per_rule(*map(rule, ("*", "*/*", "shoots/*", "*/status", "shoots", "quotas")))
_OPERATIONS: Final = _per_rule(
    *(rule("shoots", operations=(operation,)) for operation in ("CREATE", "UPDATE", "DELETE", "CONNECT"))
)
_VERSIONS: Final = [[rule("shoots", apiVersions=[version])] for version in ("v1beta1", "v1")]
_SCOPES: Final = [
    validating(rules=[rule("cloudprofiles", scope=scope)], objectSelector=labelled(profile="hooked"))
    for scope in ("Cluster", "Namespaced", "*")
]
_TIERS: Final = _per_selector("objectSelector", "tier", "dev")
_ERROR: Final = "object.spec.missing == 1"

_MATCHING: Final = (
    Case("rules-resource", CREATE, *_RESOURCES),
    Case("rules-subresource", STATUS, *_RESOURCES),
    Case("rules-operation", PATCH, *_OPERATIONS),
    Case("rules-group", CREATE, *_per_rule(*(rule("shoots", apiGroups=[g]) for g in ("*", "")))),
    Case("rules-scope", create_profile("hooked"), *_SCOPES),
    Case("rules-none", CREATE, validating(_NO, rules=[])),
    Case("match-exact", CREATE, *(validating(rules=r, matchPolicy="Exact") for r in _VERSIONS)),
    Case("match-equivalent", CREATE, *(validating(rules=r, matchPolicy="Equivalent") for r in _VERSIONS)),
    Case("namespace-selector", CREATE, *_per_selector("namespaceSelector", "team", "blue")),
    Case("namespace-selector-no-label", CREATE, *_per_selector("namespaceSelector", "a", "b")),
    Case("object-selector-create", CREATE, *_TIERS),
    Case("object-selector-old-or-new", PATCH, *_TIERS),
    Case("object-selector-delete", DELETE, *_TIERS),
    Case("object-selector-mutated", CREATE, _PROMOTE, *_both(objectSelector=labelled(tier="prod"))),
    Case("condition-true", CREATE, *_if("oldObject == null", "request.userInfo.uid == 'alice'")),
    Case("condition-false", CREATE, *_if("true", "request.operation == 'DELETE'")),
    Case("condition-mutated", CREATE, _PROMOTE, *_if("object.metadata.labels.tier == 'prod'")),
    Case("condition-authorizer", CREATE, *_if("authorizer.requestResource.check('x').allowed()")),
    Case("condition-error", CREATE, *_if(_ERROR)),
    Case("condition-errors", CREATE, *_if(_ERROR, "object.spec.absent == 1")),
    Case("condition-error-ignored", CREATE, *_if(_ERROR, failurePolicy="Ignore")),
    Case("condition-error-and-false", CREATE, *_if(_ERROR, "false")),
)

WEBHOOK_EXCHANGES: Final = (*_REVIEWS, *_DRY_RUNS, *_ORDER, *_MATCHING)
