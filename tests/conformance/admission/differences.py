"""Intended differences to kube-apiserver, by exchange.

The replay fails on every other difference, and on an entry without a difference.
"""

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Final

_MUTATING: Final = 'failed calling webhook "mutating-0.example.com": '
_VALIDATING: Final = 'failed calling webhook "validating-0.example.com": '

WORDING: Final[Mapping[str, str]] = {
    "mutate-managed-fields": "managedFields was in an invalid state after admission",
    "mutate-missing-path": "/spec/missing",
    "mutate-failed-test": "/spec/purpose",
    "mutate-unknown-op": "merge",
    "fail-refused": f"{_MUTATING}failed to call webhook: Post",
    "fail-untrusted": "certificate",
    "fail-http-500": '"broken"',
    "fail-http-403": f"{_VALIDATING}failed to call webhook",
    "fail-patch-no-list": f"{_MUTATING}received undecodable patch",
    "fail-patch-no-base64": "base64",
    "fail-no-json": "unexpected end of JSON input",
    "fail-allowed-as-text": "of type bool",
    "error-syntax": "Syntax error",
    "error-undeclared": "undeclared reference to 'unknown'",
    "error-no-boolean": "must evaluate to bool but got string",
}
"""Only a message or a warning differs, mostly where kube-apiserver quotes a Go library. Both contain this text."""


@dataclass(frozen=True, slots=True)
class AdmissionDeviation:
    """This server responds with `code`. The outcomes differ only at or below `paths`."""

    reason: str
    code: int
    paths: tuple[str, ...]


_TAKEN: Final = (
    "a name that exists is a 409 even if validating admission refuses, so that a repeated create is recognised"
)
_STALE: Final = "no webhook is called for an update whose resourceVersion is outdated"
_NAMED: Final = (
    "admission gets the object's real name, so that a rule with resourceNames cannot be bypassed; kube-apiserver "
    "gives none in a deletecollection, and the old one after a webhook has renamed the object"
)
_NAMES: Final = tuple(f"/calls/{i}/request/name" for i in range(4))
_AS_WRITTEN: Final = "a Shoot's spec has no defaults, so the request has the fields that the recorded CRD filled in"
_OWNERS: Final = tuple(
    f"{obj}/metadata/managedFields/git/Apply/fieldsV1/f:spec"
    for obj in ("/body", "/stored/0", "/calls/0/request/object", "/calls/1/request/object")
)

DEVIATIONS: Final = {
    "apply-creates": AdmissionDeviation(_AS_WRITTEN, 201, _OWNERS),
    "apply-updates": AdmissionDeviation(_AS_WRITTEN, 200, _OWNERS),
    "mutate-apply": AdmissionDeviation(_AS_WRITTEN, 200, _OWNERS),
    "mutate-adds-spec": AdmissionDeviation(_AS_WRITTEN, 201, ("/audit/patch.webhook",)),
    "mutate-default": AdmissionDeviation(_AS_WRITTEN, 201, ("/body", "/calls/1/request/object", "/stored")),
    "order-denial-of-existing": AdmissionDeviation(_TAKEN, 409, ("/code", "/body")),
    "update-stale": AdmissionDeviation(_STALE, 409, ("/calls", "/audit")),
    "update-conflict": AdmissionDeviation(_STALE, 409, ("/calls/2",)),
    "deletecollection": AdmissionDeviation(_NAMED, 200, _NAMES),
    "deletecollection-denied": AdmissionDeviation(_NAMED, 400, _NAMES),
    "policy-deletecollection": AdmissionDeviation(_NAMED, 422, ("/body/message", "/body/details/name")),
    "mutate-name-on-create": AdmissionDeviation(_NAMED, 201, ("/calls/1/request/name",)),
}
