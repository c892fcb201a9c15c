"""Manages *drafts*. A draft is the copy of an object that is shown to mutating webhooks and patched by them.

kube-apiserver computes managedFields before mutating admission. Only after admission does it set the
server-controlled fields, such as the uid, a generated name and the status. This server uses the opposite
order, because its own plugins depend on that order. Webhooks are written for kube-apiserver, so they are
given a draft that looks the way they expect:

    draft_of    builds the object as kube-apiserver would show it
    patched     applies one webhook's patch to the draft
    adopt       turns the draft back into the real object

`adopt` decodes the draft as if a client had sent it, so a webhook can't change anything that a client
couldn't.
"""

from collections.abc import Iterable
from dataclasses import replace
from typing import Any, Final

from admission.attributes import CreateAttributes, WriteAttributes
from apis.meta import errors
from apis.meta.encoding.codec import json_equal
from apis.meta.errors import StatusError
from apis.meta.field_errors import go_quote
from apis.meta.fieldmanager.managed_fields import Entries, client_entries
from apis.meta.patch.patches import Patch
from apis.meta.schema.structural import ABSENT
from apis.meta.values import Object
from quotaapi.apiserver.registry import create, decoding, metadata, object_validation, prepare
from quotaapi.apiserver.registry.metadata import generated_name

_INVALID_ENTRIES: Final = (
    ".metadata.managedFields was in an invalid state after admission; "
    "the change that a mutating webhook made to it is ignored"
)


def draft_of(attributes: WriteAttributes) -> WriteAttributes:
    """Returns the draft that mutating webhooks see, in which the object looks as it would in kube-apiserver.

    For example, a new object has no uid or generated name yet. The draft contains a shallow copy
    of the object.
    """
    obj = metadata.shallow_copy(attributes.obj)
    sent = attributes.sent or attributes.obj
    shown = obj["metadata"]
    _restore(shown, sent["metadata"], ("uid", "creationTimestamp", "generation"))
    if attributes.resource.has_status:
        _restore(obj, sent, ("spec" if attributes.subresource else prepare.STATUS,))
    if isinstance(attributes, CreateAttributes):
        metadata.wipe_system_fields(shown)
        if shown.get("name") == _generated_name(attributes, shown):
            shown.pop("name", None)
    if attributes.owners is not None:
        metadata.set_managed_fields(shown, attributes.owners.of(attributes.obj))
    return replace(attributes, name=shown.get("name", ""), obj=obj)


def _restore(fields: Object, sent: Object, keys: Iterable[str]) -> None:
    for key in keys:
        if key in sent:
            fields[key] = sent[key]
        else:
            fields.pop(key, None)


def patched(draft: WriteAttributes, patch: Patch, webhook: str) -> Object | None:
    """Applies a webhook's patch to a copy of `draft.obj`, fills in defaults, and returns the copy.

    Returns None if the patch changes nothing. Raises a 500 error if the patch is invalid.
    """

    def unusable(why: str) -> StatusError:
        who = f"admission webhook {go_quote(webhook)}"
        return errors.internal_error(f"cannot apply the patch of {who}: {why}")

    try:
        result = patch.apply(draft.obj)
    except StatusError as error:
        raise unusable(error.message) from None
    new = decoding.patched_object(result, unusable)
    entries = decoding.given_entries(new)
    try:
        metadata.canonicalise(new)
    except metadata.MalformedError as error:
        raise unusable(str(error)) from None
    if entries is not ABSENT:
        new["metadata"]["managedFields"] = entries
    if json_equal(new, draft.obj):
        return None
    draft.resource.schema.default(new)
    return new


def adopt(attributes: WriteAttributes, new: Object) -> None:
    """Replaces the contents of `attributes.obj` with `new`, the object that the webhooks have patched.

    Unknown fields and changes to server-controlled fields are dropped. Raises StatusError if a field has the
    wrong type, or if the namespace or resourceVersion was changed. Renaming an existing object is refused
    later, by validation. The caller must not use `new` afterwards.
    """
    resource = attributes.resource
    owners = attributes.owners
    _check_identity(attributes, new)
    if owners is not None:
        given = new["metadata"].get("managedFields")
        owners.final = _valid_entries(given, owners.of(attributes.obj), attributes.warnings)
    resource.schema.prune(new)
    new = _with_server_fields(attributes, new)
    object_validation.check_types(resource, new, attributes.old)
    attributes.obj.clear()
    attributes.obj.update(new)


def _check_identity(attributes: WriteAttributes, new: Object) -> None:
    create.check_namespace(new, attributes.namespace)
    if attributes.old is None:
        return
    resource = attributes.resource
    version = attributes.old["metadata"].get("resourceVersion")
    if new["metadata"].get("resourceVersion", version) != version:
        raise errors.conflict(resource, attributes.name)


def _valid_entries(given: Any, before: Entries, warnings: list[str]) -> Entries:
    if not given:
        return []
    if entries := client_entries(given, ABSENT):
        return entries
    warnings.append(_INVALID_ENTRIES)
    return before


def _with_server_fields(attributes: WriteAttributes, new: Object) -> Object:
    resource = attributes.resource
    before = attributes.obj
    if attributes.subresource:
        new = prepare.with_status(before, new)
    else:
        prepare.keep_status(resource, new, before)
        fields = new["metadata"]
        name = fields.get("name", "")
        if isinstance(attributes, CreateAttributes):
            metadata.wipe_system_fields(fields)
            name = name or _generated_name(attributes, fields)
        metadata.carry_over(fields, before["metadata"] | {"name": name})
    prepare.keep_server_status(resource, new, before)
    return new


def _generated_name(attributes: CreateAttributes, fields: Object) -> str:
    """Returns the name that the server generates, or an empty string if the client chose the name."""
    base = fields.get("generateName")
    suffix = attributes.name_suffix
    return generated_name(base, suffix) if base and suffix else ""
