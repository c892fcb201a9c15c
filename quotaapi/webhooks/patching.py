"""Applies a webhook's patch. The result is decoded like a client's object, and has no more rights than one."""

from admission.attributes import WriteAttributes
from apis.meta import errors
from apis.meta.errors import StatusError
from apis.meta.field_errors import go_quote
from apis.meta.patch.patches import Patch
from apis.meta.values import Object
from quotaapi.registry import decoding, metadata, object_validation, status
from quotaapi.registry.json_equality import json_equal


def patched(attributes: WriteAttributes, patch: Patch, webhook: str) -> Object | None:
    """A patched copy of `attributes.obj`; None if nothing changes.

    Unknown fields, and changes to what only the server sets, are dropped. Raises StatusError: 500 if the patch does not
    apply, 400 if it changes which object this is, 422 for fields of wrong types.
    """
    resource, before = attributes.resource, attributes.obj
    who = f"admission webhook {go_quote(webhook)}"

    def unusable(why: str) -> StatusError:
        return errors.internal_error(f"cannot apply the patch of {who}: {why}")

    try:
        result = patch.apply(before)
    except StatusError as error:
        raise unusable(error.message) from None
    new = decoding.patched_object(result, unusable)
    decoding.shape(resource, new, duplicates=(), field_validation="Ignore", refusal=unusable)
    for field, value in _identity(new).items():
        if value not in (None, _identity(before)[field]):
            raise errors.bad_request(f"{who} attempted to change {field}, which is not supported")
    new = _with_server_fields(attributes, new)
    resource.schema.default(new)
    object_validation.check_types(resource, new, attributes.old)
    return None if json_equal(new, before) else new


def _identity(obj: Object) -> Object:
    names = {f"metadata.{key}": obj["metadata"].get(key) for key in ("name", "namespace")}
    return {"apiVersion": obj.get("apiVersion"), "kind": obj["kind"], **names}


def _with_server_fields(attributes: WriteAttributes, new: Object) -> Object:
    resource, before = attributes.resource, attributes.obj
    if attributes.subresource:
        new = status.with_status(before, new)
    else:
        status.keep_status(resource, new, before)
        if attributes.old is None:
            metadata.wipe_system_fields(new["metadata"])
        metadata.carry_over(new["metadata"], before["metadata"])
    status.keep_server_status(resource, new, before)
    return new
