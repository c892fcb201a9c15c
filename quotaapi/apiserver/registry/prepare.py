"""Prepares the object of a create or update for storage, before and after mutating admission.

    before_admission:  schema defaults -> types
    mutating admission
    after_admission:   the kind's defaults -> schema defaults -> generation -> validation -> managedFields

Types are checked first, so that plugins, defaults and rules can rely on them. Schema defaults and schema validation
run a second time only if admission has changed more than metadata.

All functions are pure, so they may run in a thread.
"""

from admission.attributes import WriteAttributes
from apis.meta.encoding import codec
from apis.meta.field_errors import ErrorType, FieldError
from apis.meta.resource import Resource
from apis.meta.values import Object, valueclass
from quotaapi.apiserver.registry import metadata, object_validation

STATUS = "status"


@valueclass
class SchemaFindings:
    """The schema's errors before admission, which may still resolve them, and the object's content at that time."""

    schema_errors: list[FieldError]
    content: bytes


def before_admission(attributes: WriteAttributes) -> SchemaFindings:
    """Fills in the schema's defaults. Raises 422 for an object with fields of wrong types."""
    resource = attributes.resource
    new = attributes.obj
    resource.schema.default(new)
    return SchemaFindings(
        object_validation.check_types(resource, new, attributes.old), _content(new)
    )


def after_admission(attributes: WriteAttributes, findings: SchemaFindings) -> None:
    """Makes the object ready to be stored. Raises 422 with every fault."""
    resource = attributes.resource
    new = attributes.obj
    old = attributes.old
    resource.defaults(new)
    schema_errors = findings.schema_errors
    content = _content(new)
    if content != findings.content:
        resource.schema.default(new)
        schema_errors = resource.schema.validate(new)
    schema_errors = schema_errors + _too_large(resource, len(content), old)
    if old is not None:
        metadata.advance_generation(new, old)
    object_validation.check(
        resource, new, old, schema_errors=schema_errors, defaulted=attributes.defaulted
    )
    attributes.warnings.extend(resource.warnings(new, old))
    old_metadata = None if old is None else old["metadata"]
    attributes.warnings.extend(metadata.finalizer_warnings(new["metadata"], old_metadata))
    if attributes.owners is not None:
        metadata.set_managed_fields(new["metadata"], attributes.owners.of(new))


def _too_large(resource: Resource, size: int, old: Object | None) -> list[FieldError]:
    """Returns an error if the content exceeds its limit. An object that already did may shrink or keep its size."""
    limit = resource.max_content_bytes
    if not limit or size <= limit or (old is not None and size <= len(_content(old))):
        return []
    return [
        FieldError(
            ErrorType.TOO_LONG,
            "spec",
            f"Too long: spec and status have {size} bytes as JSON, and may have at most {limit}",
        )
    ]


def _content(obj: Object) -> bytes:
    content = obj.copy()
    del content["metadata"]
    return codec.encode(content)


def with_status(old: Object, wanted: Object) -> Object:
    """Returns the stored object with the wanted status: a write of the status changes nothing else."""
    new: Object = codec.deep_copy({key: value for key, value in old.items() if key != STATUS})
    if wanted.get(STATUS) is not None:
        new[STATUS] = wanted[STATUS]
    return new


def keep_status(resource: Resource, new: Object, old: Object) -> None:
    """Restores the stored status: a write of the object does not change it."""
    if not resource.has_status:
        return
    if STATUS in old:
        new[STATUS] = codec.deep_copy(old[STATUS])
    else:
        new.pop(STATUS, None)


def keep_server_status(resource: Resource, new: Object, old: Object) -> None:
    """Restores the keys of `status` that only the server sets."""
    if not resource.server_status:
        return
    stored = old.get(STATUS) or {}
    status = new.get(STATUS)
    if status is None:
        status = {}
    if not isinstance(status, dict):
        return  # validation refuses the wrong type
    kept = {key: value for key, value in status.items() if key not in resource.server_status}
    kept.update((key, stored[key]) for key in resource.server_status if key in stored)
    if kept or STATUS in new:
        new[STATUS] = kept
