"""Builds the AdmissionReview that is sent to a webhook, and parses and validates the webhook's response."""

import base64
import re
from collections.abc import Mapping, Sequence
from itertools import islice
from typing import Any, Final

from admission.attributes import Attributes, admission_request
from apis.meta.encoding import codec
from apis.meta.errors import StatusError
from apis.meta.field_errors import go_quote
from apis.meta.patch.patches import Patch, parse_json_patch
from apis.meta.values import Object, valueclass

JSON_PATCH: Final = "JSONPatch"
_KIND: Final = "AdmissionReview"
_V1: Final = "admission.k8s.io/v1"
_MAX_REMARKS: Final = 256
"""The maximum number of warnings, and of audit annotations, that are accepted from one response."""
_CONTROL: Final = re.compile(r"[\x00-\x1f\x7f-\x9f]")
"""Control characters. As in kube-apiserver, a warning that contains one of them is dropped."""


class CallError(Exception):
    """Raised when a call to a webhook fails or its response is unusable.

    The webhook's failure policy then decides whether the request is refused. `code` is the HTTP status to
    record in metrics.
    """

    def __init__(self, why: str, code: int = 503) -> None:
        super().__init__(why)
        self.code = code


@valueclass
class AdmissionResponse:
    """A webhook's decision about a request.

    `denial` is the error to send to the client, or None if the request is allowed. `operations` are the
    webhook's JSON patch operations, and `patch` is their parsed form, or None if there are none.
    """

    denial: StatusError | None
    warnings: Sequence[str]
    audit_annotations: Mapping[str, str]
    operations: Sequence[Object] = ()
    patch: Patch | None = None


def admission_review(attributes: Attributes, uid: str, versions: Sequence[str]) -> Object:
    """Builds an AdmissionReview, using the first of the webhook's `versions` that this server supports.

    Raises CallError if it supports none of them.
    """
    version = next((name for name in versions if name in ("v1", "v1beta1")), None)
    if version is None:
        raise CallError("webhook does not accept known AdmissionReview versions (v1, v1beta1)", 400)
    objects = {"object": attributes.obj, "oldObject": attributes.old}
    request = {"uid": uid, **admission_request(attributes), **objects}
    return {"kind": _KIND, "apiVersion": f"admission.k8s.io/{version}", "request": request}


def parse_response(body: bytes, sent: Object, webhook: str, *, mutating: bool) -> AdmissionResponse:
    """Parses a webhook's response to the AdmissionReview `sent`. Raises CallError if the response is invalid."""
    try:
        review = _typed(codec.decode_json(body).value, dict, "the body")
    except codec.DecodeError as error:
        raise _invalid(f"the body is not JSON: {error}") from None
    if review.get("response") is None:
        raise _invalid("webhook response was absent")
    response = _field(review, "response", dict)
    if sent["apiVersion"] == _V1:
        _verify_v1(review, sent["request"]["uid"], mutating=mutating)
    warnings = [
        warning
        for warning in _field(response, "warnings", list)[:_MAX_REMARKS]
        if _typed(warning, str, "a warning") and not _CONTROL.search(warning)
    ]
    given = _field(response, "auditAnnotations", dict)
    annotations = {key: _field(given, key, str) for key in islice(given, _MAX_REMARKS)}
    if not _field(response, "allowed", bool):
        return AdmissionResponse(_denial(webhook, _field(response, "status", dict)), warnings, annotations)
    patch = _field(response, "patch", str) if mutating else ""
    return AdmissionResponse(None, warnings, annotations, *_decode_patch(patch))


def _verify_v1(review: Object, uid: str, *, mutating: bool) -> None:
    """Checks a webhook's response against the extra rules of AdmissionReview v1. These rules don't apply to v1beta1."""
    response = review["response"]
    if (found := _field(response, "uid", str)) != uid:
        raise _invalid(f"expected response.uid={go_quote(uid)}, got {go_quote(found[:100])}")
    version = _field(review, "apiVersion", str)
    kind = _field(review, "kind", str)
    if (version, kind) != (_V1, _KIND):
        raise _invalid(f"expected webhook response of {_V1}, Kind={_KIND}, got {version or '/':.100}, Kind={kind:.100}")
    patch = response.get("patch")
    has_type = response.get("patchType") is not None
    if not mutating and (patch or has_type):
        raise _invalid(f"validating webhook may not return response.{'patch' if patch else 'patchType'}")
    if patch and not has_type:
        raise _invalid("webhook returned response.patch but not response.patchType")
    if has_type and not patch:
        raise _invalid("webhook returned response.patchType but not response.patch")
    patch_type = _field(response, "patchType", str)
    if patch and response.get("allowed") and patch_type != JSON_PATCH:
        raise CallError(f"unsupported patch type {go_quote(patch_type[:100])}", 400)


def _decode_patch(text: str) -> tuple[Sequence[Object], Patch | None]:
    try:
        # Like Go's decoder, this one skips line breaks. Go encodes a nil slice of operations as null.
        data = base64.b64decode("".join(text.splitlines()), validate=True)
        operations = codec.decode_json(data).value if data else None
        return ((), None) if operations in (None, []) else (operations or (), parse_json_patch(data))
    except (ValueError, codec.DecodeError, StatusError) as error:
        raise CallError(f"received undecodable patch in webhook response: {error}") from None


def _denial(webhook: str, status: Object) -> StatusError:
    code = _field(status, "code", int)
    reason = _field(status, "reason", str)
    why = _field(status, "message", str) or reason
    denied = f"admission webhook {go_quote(webhook)} denied the request"
    details = _field(status, "details", dict)
    _field(details, "causes", list)
    seconds = _field(details, "retryAfterSeconds", int)
    return StatusError(
        code if 400 <= code <= 999 else 400,
        reason,
        f"{denied}: {why}" if why else f"{denied} without explanation",
        details=details or None,
        retry_after_seconds=seconds if seconds > 0 else None,
    )


def _field[T](owner: Object, name: str, wanted: type[T]) -> T:
    return _typed(owner.get(name), wanted, name)


def _typed[T](value: Any, wanted: type[T], what: str) -> T:
    """Returns a value after checking its type. As in Go, null becomes the type's zero value."""
    if value is None:
        return wanted()
    if type(value) is not wanted:
        raise _invalid(f"{what:.100} must be of type {codec.json_type(wanted())}, not {codec.json_type(value)}")
    return value


def _invalid(why: str) -> CallError:
    return CallError(f"received invalid webhook response: {why}")
