"""Builds the `ObjectWrite` values that the registry passes to quota admission."""

from admission.attributes import Attributes, CreateAttributes, DeleteAttributes, UpdateAttributes
from admission.interface import FencingToken, ObjectWrite
from apis.garden.storage_keys import parse_object_key
from apis.garden.v1beta1.register import BY_PLURAL
from apis.meta.storage.record import Record
from apis.meta.user import UserInfo
from apis.meta.values import Object


def object_write(
    key: str,
    obj: Object | None,
    stored: Record | None,
    *,
    dry_run: bool = False,
    fencing_token: FencingToken | None = None,
) -> ObjectWrite:
    """Returns a write that replaces `stored` with `obj` under `key`, or that deletes the key if `obj` is None."""
    parsed = parse_object_key(key)
    assert parsed is not None
    plural, namespace, name = parsed
    common = (BY_PLURAL[plural], namespace, name, UserInfo("alice"))
    attributes: Attributes
    if stored is None:
        assert obj is not None
        attributes = CreateAttributes(*common, obj, dry_run=dry_run)
    elif obj is None:
        attributes = DeleteAttributes(*common, stored.object(), dry_run=dry_run)
    else:
        attributes = UpdateAttributes(*common, obj, stored.object(), dry_run=dry_run)
    return ObjectWrite(attributes, key, stored, fencing_token)
