"""What webhooks respond: denials, patches, warnings, audit annotations, and failures."""

from dataclasses import replace
from typing import Final

from apis.meta.encoding.codec import encode
from apis.meta.values import Object
from tests.conformance.admission.exchange import (
    APPLY,
    CREATE,
    DELETE,
    PATCH,
    STATUS,
    UPDATE,
    ScriptedWebhook,
    create,
    create_profile,
    labelled,
    mutating,
    sets,
    shoot,
    validating,
)
from tests.conformance.admission.exchange import AdmissionExchange as Case
from tests.helpers.fakes.webhooks import RawResponse, Script, allow, deny, mutate, rule, silent


def _raw(body: bytes, status: int = 200, content_type: str = "application/json") -> Script:
    return lambda _request: RawResponse(body, status, content_type)


def _allow_in(envelope: Object, status: int = 200, content_type: str = "application/json") -> Script:
    def script(request: Object) -> RawResponse:
        review = envelope | {"response": {"uid": request["uid"], "allowed": True}}
        return RawResponse(encode(review), status, content_type)

    return script


def _removes(path: str, **fields: object) -> ScriptedWebhook:
    return mutating(mutate({"op": "remove", "path": path}), **fields)


def _on_profile(name: str) -> Object:
    """For schema errors. About a Shoot, kube-apiserver would add that it has skipped the CEL rules of its CRD."""
    return {"rules": [rule("cloudprofiles")], "objectSelector": labelled(profile=name)}


_V1: Final = {"apiVersion": "admission.k8s.io/v1", "kind": "AdmissionReview"}
_IGNORE: Final[Object] = {"failurePolicy": "Ignore"}
_WITNESS: Final = validating()
_DETAILS: Final = {"name": "x", "causes": [{"reason": "Odd", "message": "odd", "field": "spec"}]}

_DENIALS: Final = (
    Case("deny", CREATE, validating(deny("no"))),
    Case("deny-without-status", CREATE, validating(lambda _request: {"allowed": False})),
    Case("deny-by-omission", CREATE, validating(lambda _request: {})),
    Case("deny-reason-only", CREATE, validating(deny("", reason="not on Fridays"))),
    Case("deny-forbidden", CREATE, validating(deny("no", code=403, reason="Forbidden"))),
    Case("deny-success", CREATE, validating(deny("no", code=200, status="Success"))),
    Case("deny-details", CREATE, validating(deny("no", code=422, details=_DETAILS))),
    Case("deny-retry", CREATE, validating(deny("no", code=429, details={"retryAfterSeconds": 3}))),
    Case("deny-conflict", PATCH, validating(deny("no", code=409, reason="Conflict"))),
    Case("deny-not-found", PATCH, validating(deny("no", code=404, reason="NotFound"))),
    Case("deny-despite-ignore", CREATE, validating(deny("no", code=500), **_IGNORE)),
    Case("allow-with-status", CREATE, validating(allow(status={"code": 403, "message": "no"}))),
)

_PURPOSE: Final = {"op": "add", "path": "/spec/purpose", "value": "demo"}
_EVERY_OPERATION: Final = mutate(
    {"op": "test", "path": "/metadata/labels/tier", "value": "dev"},
    {"op": "copy", "from": "/metadata/labels/tier", "path": "/metadata/labels/example.com~1tier"},
    {"op": "move", "from": "/metadata/labels/tier", "path": "/spec/purpose"},
    {"op": "add", "path": "/spec/cloud/aws/zones/-", "value": "eu-west-1b"},
    {"op": "remove", "path": "/spec/cloud/aws/zones/0"},
    {"op": "replace", "path": "/spec/kubernetes/version", "value": "1.15.0"},
)
_ON_STATUS: Final = [rule("shoots/status")]

_PATCHES: Final = (
    Case("mutate", CREATE, mutating(_EVERY_OPERATION), _WITNESS),
    Case("mutate-update", UPDATE, mutating(mutate(_PURPOSE)), _WITNESS),
    Case("mutate-apply", APPLY, mutating(mutate(_PURPOSE)), _WITNESS),
    Case("mutate-back", PATCH, sets("/metadata/labels/tier", "dev"), _WITNESS),
    Case("mutate-empty", CREATE, mutating(mutate())),
    Case("mutate-and-deny", CREATE, mutating(mutate(_PURPOSE, allowed=False))),
    Case("mutate-repairs", create(shoot(labels={"a": "-"})), sets("/metadata/labels/a", "b")),
    Case("mutate-adds-spec", create(shoot() | {"spec": {}}), sets("/spec", shoot()["spec"])),
    Case("mutate-default", CREATE, _removes("/spec/kubernetes/allowPrivilegedContainers"), mutating()),
    Case("mutate-unknown-field", CREATE.query("fieldValidation=Strict"), sets("/unknown", 1)),
    Case("mutate-status-on-create", CREATE, sets("/status", {"seed": "eu"}), _WITNESS),
    Case("mutate-status", STATUS, sets("/status/seed", "us", rules=_ON_STATUS)),
    Case("mutate-spec-on-status", STATUS, sets("/spec/purpose", "demo", rules=_ON_STATUS)),
    Case("mutate-delete", DELETE, mutating(mutate(_PURPOSE), **_IGNORE)),
    Case("mutate-required", create_profile("a"), _removes("/spec", **_on_profile("a"))),
    Case("mutate-wrong-type", create_profile("b"), sets("/spec/aws/constraints", 1, **_on_profile("b"))),
    Case("mutate-immutable", PATCH, sets("/spec/cloud/region", "us-east-1"), _WITNESS),
    Case("mutate-name-on-create", CREATE, sets("/metadata/name", "other"), _WITNESS),
    Case("mutate-name-to-existing", replace(CREATE, existing=(shoot("two"),)), sets("/metadata/name", "two")),
    Case("mutate-name-away", create_profile("c"), _removes("/metadata/name", **_on_profile("c"))),
    Case(
        "mutate-generate-name",
        create(shoot("", generateName="a-")),
        sets("/metadata/generateName", "generated-"),
        _WITNESS,
    ),
    Case("mutate-managed-fields-away", PATCH, _removes("/metadata/managedFields")),
    Case("mutate-name", PATCH, sets("/metadata/name", "other")),
    Case("mutate-namespace", CREATE, sets("/metadata/namespace", "params")),
    Case("mutate-namespace-away", CREATE, _removes("/metadata/namespace")),
    Case("mutate-uid", PATCH, sets("/metadata/uid", "other")),
    Case("mutate-uid-on-create", CREATE, sets("/metadata/uid", "other")),
    Case("mutate-generation", PATCH, sets("/metadata/generation", 9)),
    Case("mutate-resource-version", UPDATE, sets("/metadata/resourceVersion", "1")),
    Case("mutate-kind", CREATE, sets("/kind", "Quota")),
    Case("mutate-managed-fields", CREATE, sets("/metadata/managedFields", [{"manager": "x"}])),
    Case("mutate-missing-path", CREATE, _removes("/spec/missing", **_IGNORE)),
    Case("mutate-failed-test", CREATE, mutating(mutate(_PURPOSE | {"op": "test"}))),
    Case("mutate-replace-missing", CREATE, mutating(mutate(_PURPOSE | {"op": "replace"}))),
    Case("mutate-unknown-op", CREATE, mutating(mutate(_PURPOSE | {"op": "merge"}), **_IGNORE)),
)

_NOTES: Final = (
    Case("warnings", CREATE, mutating(allow(warnings=["b", "a"])), validating(allow(warnings=["a", "c"]))),
    Case("warnings-denied", CREATE, validating(allow(allowed=False, warnings=["a"]))),
    Case("warnings-delete", DELETE, validating(allow(warnings=["a"]))),
    Case("warnings-escaped", CREATE, validating(allow(warnings=['"a" \\ ü', "", "two\nlines"]))),
    Case("warnings-long", CREATE, validating(allow(warnings=["a" * 300]))),
    Case("warnings-too-long", CREATE, validating(allow(warnings=["a" * 300, "b" * 4000]))),
    Case("audit", CREATE, mutating(allow(auditAnnotations={"a": "1"})), validating(allow(auditAnnotations={"a": "2"}))),
    Case("audit-denied", CREATE, validating(allow(allowed=False, auditAnnotations={"a": "1"}))),
    Case("audit-bad-key", CREATE, validating(allow(auditAnnotations={"a/b": "1", "c": "2"}))),
)

_BROKEN: Final = {
    "timeout": validating(silent, timeoutSeconds=1),
    "refused": replace(mutating(), client={"url": "https://127.0.0.1:1/"}),
    "untrusted": replace(validating(), client={"caBundle": ""}),
    "http-500": mutating(_raw(b"broken", 500, "text/plain")),
    "wrong-uid": validating(allow(uid="other")),
    "patch-no-list": mutating(allow(patchType="JSONPatch", patch="e30=")),
}

_FAILURES: Final = (
    *(Case(f"fail-{name}", CREATE, hook) for name, hook in _BROKEN.items()),
    *(Case(f"ignore-{name}", CREATE, replace(hook, fields=hook.fields | _IGNORE)) for name, hook in _BROKEN.items()),
    Case("fail-no-json", CREATE, validating(_raw(b"{"))),
    Case("fail-no-response", CREATE, validating(_raw(encode(_V1)))),
    Case("fail-no-kind", CREATE, validating(_allow_in({}))),
    Case("fail-http-403", CREATE, validating(_allow_in(_V1, 403))),
    Case("fail-allowed-as-text", CREATE, validating(allow(allowed="true"))),
    Case("fail-validating-patch", CREATE, validating(mutate(_PURPOSE))),
    Case("fail-patch-without-type", CREATE, mutating(allow(patch="W10="))),
    Case("fail-type-without-patch", CREATE, mutating(allow(patchType="JSONPatch"))),
    Case("fail-patch-no-base64", CREATE, mutating(allow(patchType="JSONPatch", patch="[]"))),
    Case("response-http-201", CREATE, validating(_allow_in(_V1, 201))),
    Case("response-as-text", CREATE, validating(_allow_in(_V1, content_type="text/plain"))),
    Case("response-nulls", CREATE, mutating(allow(status=None, patch=None, warnings=None, more=1))),
    Case("response-v1beta1", CREATE, mutating(allow(uid=""), admissionReviewVersions=["v1beta1"])),
)

RESPONSE_EXCHANGES: Final = (*_DENIALS, *_PATCHES, *_NOTES, *_FAILURES)
