"""Converts a kind's schema to the merge types that server-side apply uses, like kube-openapi's schemaconv."""

from typing import Any, Final

from apis.meta.resource import Resource
from apis.meta.schema.defaulting import coerce_integer, quote_quantity
from apis.meta.schema.object_meta import OBJECT_META, SYSTEM_FIELDS
from apis.meta.schema.structural import (
    ABSENT,
    Anything,
    Boolean,
    Integer,
    ListOf,
    ListType,
    MapOf,
    QuantityText,
    SchemaNode,
    String,
    Struct,
)
from apis.meta.structured_merge.list_types import AtomicListType, LenientListType, MapListType, SetListType
from apis.meta.structured_merge.merge_types import (
    AtomicType,
    LeafType,
    MergeType,
    boolean_error,
    number_error,
    scalar_error,
    text_error,
)
from apis.meta.structured_merge.object_types import DEDUCED, ObjectType

STATUS: Final = "status"


def object_type(resource: Resource, subresource: str = "") -> ObjectType:
    """Returns the merge type for requests that modify an object of this kind, or its /status subresource.

    Fields that the request can't change are marked as ignored, so that nobody comes to own them. A request
    for the main resource can't change the status, and a request for /status can't change anything else.
    Neither can change the metadata and status fields that only the server writes.
    """
    declared = {name: compile_type(node) for name, node in resource.schema.declaration.fields.items()}
    status = resource.schema.declaration.fields.get(STATUS)
    if isinstance(status, Struct) and resource.server_status:
        declared[STATUS] = _fields(status, ignored=resource.server_status)
    declared |= {"apiVersion": _TEXT, "kind": _TEXT, "metadata": METADATA}
    ignored = {"apiVersion", "kind"}
    if subresource == STATUS:
        ignored = declared.keys() - {STATUS}
    elif resource.has_status:
        ignored.add(STATUS)
    return ObjectType(declared, ignored=frozenset(ignored))


def compile_type(node: SchemaNode) -> MergeType:
    match node:
        case Struct():
            return AtomicType(_fields(node)) if node.atomic else _fields(node)
        case MapOf():
            return ObjectType({}, compile_type(node.values))
        case ListOf():
            return _list(node)
        case String():
            return _TEXT
        case Integer():
            return _INTEGER
        case Boolean():
            return _BOOLEAN
        case QuantityText(keeps_numbers=False):
            return _QUANTITY
        case Anything():
            return DEDUCED
        case _:
            return _SCALAR


def _fields(node: Struct, ignored: frozenset[str] = frozenset()) -> ObjectType:
    declared = {name: compile_type(child) for name, child in node.fields.items()}
    declared |= {name: LenientListType(DEDUCED, key) for name, key in node.merge_keys.items()}
    others = DEDUCED if node.preserve_unknown else None
    return ObjectType(declared, others, ignored=ignored)


def _list(node: ListOf) -> MergeType:
    item = compile_type(node.items)
    match node.semantics:
        case ListType.SET:
            return SetListType(item)
        case ListType.MAP:
            return MapListType(item, node.keys, _key_defaults(node))
        case _:
            return AtomicListType(item)


def _key_defaults(node: ListOf) -> dict[str, Any]:
    items = node.items
    if not isinstance(items, Struct):
        raise TypeError("the items of a list of type map must be structs")
    defaults = ((key, items.fields[key].default) for key in node.keys)
    return {key: default for key, default in defaults if default is not ABSENT}


def _owner_references() -> MergeType:
    """Returns the merge type of `ownerReferences`, in which each reference is atomic."""
    node = OBJECT_META.fields["ownerReferences"]
    if not isinstance(node, ListOf):
        raise TypeError("ownerReferences must be a list")
    return MapListType(AtomicType(compile_type(node.items)), node.keys, {})


_TEXT: Final = LeafType(text_error)
_INTEGER: Final = LeafType(number_error, coerce_integer)
_BOOLEAN: Final = LeafType(boolean_error)
_SCALAR: Final = LeafType(scalar_error)
_QUANTITY: Final = LeafType(scalar_error, quote_quantity)

METADATA: Final = ObjectType(
    {**{name: compile_type(node) for name, node in OBJECT_META.fields.items()}, "ownerReferences": _owner_references()},
    ignored=SYSTEM_FIELDS,
)
