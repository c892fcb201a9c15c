"""Prepares a new or updated object for storage. Some steps run before mutating admission, and some after it.

    before_admission:  empty fields -> schema defaults -> type check
    mutating admission
    after_admission:   the kind's defaults -> schema defaults -> generation -> validation -> managedFields

Types are checked first, so that plugins, defaults and validation rules can rely on them. Schema defaults and
schema validation run a second time only if admission has changed something other than metadata.

None of these functions touch shared state, so they can run in a thread.
"""

from admission.attributes import WriteAttributes
from apis.meta.encoding import codec
from apis.meta.field_errors import ErrorType, FieldError
from apis.meta.resource import Resource
from apis.meta.values import Object, valueclass
from quotaapi.apiserver.registry import empty_fields, metadata, object_validation

STATUS = "status"


@valueclass
class SchemaFindings:
    """The result of checking an object against its schema before mutating admission.

    `schema_errors` are the errors that admission may still fix. `content` is the encoded object without its
    metadata. It is kept in order to detect whether admission has changed the object.
    """

    schema_errors: list[FieldError]
    content: bytes


def before_admission(attributes: WriteAttributes, applied: Object | None = None) -> SchemaFindings:
    """Fills in the schema's defaults before mutating admission. `applied` is a server-side apply's configuration.

    Raises a StatusError if a field has the wrong type, or must not be empty.
    """
    resource = attributes.resource
    new = attributes.obj
    empty_fields.check(attributes, applied)
    resource.schema.default(new)
    return SchemaFindings(object_validation.check_types(resource, new, attributes.old), _content(new))


def after_admission(attributes: WriteAttributes, findings: SchemaFindings) -> None:
    """Applies defaults and validates the object after mutating admission.

    Raises a StatusError that lists every problem.
    """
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
        resource,
        new,
        old,
        schema_errors=schema_errors,
        defaulted=attributes.defaulted,
        left_to_defaults=attributes.left_to_defaults,
    )
    attributes.warnings.extend(resource.warnings(new, old))
    old_metadata = None if old is None else old["metadata"]
    attributes.warnings.extend(metadata.finalizer_warnings(new["metadata"], old_metadata))
    if attributes.owners is not None:
        metadata.set_managed_fields(new["metadata"], attributes.owners.of(new))


def _too_large(resource: Resource, size: int, old: Object | None) -> list[FieldError]:
    """Returns an error if the object's content exceeds its size limit.

    An object that was already over the limit can still be updated, as long as it doesn't grow.
    """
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
    """Returns a copy of the stored object `old` that has the status of `wanted`.

    This is how a status update ignores changes to any other field.
    """
    new: Object = codec.deep_copy({key: value for key, value in old.items() if key != STATUS})
    if wanted.get(STATUS) is not None:
        new[STATUS] = wanted[STATUS]
    return new


def keep_status(resource: Resource, new: Object, old: Object) -> None:
    """Copies the stored status into the new object, because updating the main resource must not change its status."""
    if not resource.has_status:
        return
    if STATUS in old:
        new[STATUS] = codec.deep_copy(old[STATUS])
    else:
        new.pop(STATUS, None)


def keep_server_status(resource: Resource, new: Object, old: Object) -> None:
    """Copies the `status` fields that only the server can set from `old` to `new`.

    A quota's `status.used` is one such field.

    This keeps clients from changing those fields, even through the status subresource.
    """
    if not resource.server_status:
        return
    stored = old.get(STATUS) or {}
    status = new.get(STATUS)
    if status is None:
        status = {}
    if not isinstance(status, dict):
        return  # Validation will refuse the wrong type.
    kept = {key: value for key, value in status.items() if key not in resource.server_status}
    kept.update((key, stored[key]) for key in resource.server_status if key in stored)
    if kept or STATUS in new:
        new[STATUS] = kept
