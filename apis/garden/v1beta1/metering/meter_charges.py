"""The schema of the Meter fields that define an object's cost. `admission.meter_pricing` compiles their expressions."""

from collections.abc import Iterator
from typing import Final

from apis.meta import field_errors
from apis.meta.field_errors import FieldError
from apis.meta.schema.structural import Boolean, Format, ListOf, String, Struct
from apis.meta.unstructured import list_at, text_at
from apis.meta.values import Object

_IDENTIFIER: Final = r"^[_a-zA-Z][_a-zA-Z0-9]*$"

_NO_EXPRESSION: Final = "give an expression, or omit the field"
_NO_ENTRIES: Final = "list the entries, or use [] for none"

_RESOURCE = Struct(
    doc="A resource that the meter lists and watches. If a cluster doesn't have this resource, it is treated as empty.",
    fields={
        "apiVersion": String(
            doc="The group and version, such as `core.gardener.cloud/v1beta1`, or `v1`.",
            pattern=r"^([a-z0-9][-.a-z0-9]*/)?[a-z][-a-z0-9]*$",
            max_length=317,
        ),
        "resource": String(doc="The plural in lower case, such as `cloudprofiles`.", format=Format.DNS_LABEL),
        "kind": String(
            doc="This resource is selected when `objectKind` evaluates to this kind.",
            max_length=63,
            instead_of_null="name the kind, or omit the field",
        ),
    },
    required=("apiVersion", "resource"),
)

_REFERENCE = Struct(
    doc="A reference to another object in the same cluster. Its expressions may use `object` and earlier references.",
    fields={
        "name": String(
            doc="The name of the reference. Expressions access the object as `references.<name>`.",
            pattern=_IDENTIFIER,
            max_length=63,
        ),
        "resources": ListOf(
            doc="The resource of the referenced object. If you list several, `objectKind` selects one of them.",
            items=_RESOURCE,
            min_items=1,
            max_items=16,
        ),
        "objectKind": String(
            doc="A CEL expression that returns the `kind` of one of the resources.", instead_of_null=_NO_EXPRESSION
        ),
        "objectNamespace": String(
            doc="A CEL expression that returns the namespace. Defaults to the namespace of the "
            "metered object. Ignored for cluster-scoped resources.",
            instead_of_null=_NO_EXPRESSION,
        ),
        "objectName": String(
            doc="A CEL expression that returns the name. If it returns no name, the reference is "
            "null. If it returns a list of names, the reference is a map from names to objects.",
            min_length=1,
        ),
        "optional": Boolean(
            doc="If true, a missing object or an unlisted kind makes the reference null. Otherwise the "
            "metered object cannot be priced."
        ),
    },
    required=("name", "resources", "objectName"),
)

_VARIABLE = Struct(
    doc="A named value, such as a table of prices. It may use `object`, references and earlier variables.",
    fields={
        "name": String(
            doc="The name of the variable. Expressions access its value as `variables.<name>`.",
            pattern=_IDENTIFIER,
            max_length=63,
        ),
        "expression": String(doc="A CEL expression that returns the value.", min_length=1),
    },
    required=("name", "expression"),
)

_CHARGE = Struct(
    fields={
        "forEach": String(
            doc="A CEL expression that returns a list or a map. The entry is evaluated once for "
            "each element, which is available as `item`. The items of a map have a `key` and a "
            "`value`.",
            instead_of_null=_NO_EXPRESSION,
        ),
        "times": String(
            doc="A CEL expression that returns a number to multiply the amounts by.", instead_of_null=_NO_EXPRESSION
        ),
        "metrics": String(
            doc="A CEL expression that returns a map from metric names to amounts. An amount is a "
            "number, a quantity, or a string such as `10Gi`.",
            min_length=1,
        ),
    },
    required=("metrics",),
)

REFERENCES: Final = ListOf(
    doc="Other objects that the expressions need.", items=_REFERENCE, max_items=8, instead_of_null=_NO_ENTRIES
)
VARIABLES: Final = ListOf(
    doc="Named values that can be used in `charges`.", items=_VARIABLE, max_items=32, instead_of_null=_NO_ENTRIES
)
CHARGES: Final = ListOf(
    doc="Defines how much quota an object uses, as the sum of all entries. In addition, every "
    "object counts as 1 in count/<name of the Meter>.",
    items=_CHARGE,
    max_items=32,
    instead_of_null=_NO_ENTRIES,
)

PAUSED_IF: Final = String(
    doc="A CEL expression that is true while an object is paused, like a hibernated cluster. A paused object "
    "counts toward limits, but spends nothing. A spent budget refuses to resume it. Requires `charges`."
)


def charge_errors(meter: Object) -> Iterator[FieldError]:
    """Validates a Meter's references and variables, and yields the errors.

    It only covers the rules that the schema and the CEL compiler can't check, such as unique names.
    """
    if text_at(meter, "spec", "pausedIf") and not list_at(meter, "spec", "charges"):
        yield field_errors.required("spec.charges", "must be set if pausedIf is set")
    for key in ("references", "variables"):
        entries = list_at(meter, "spec", key)
        if entries and not list_at(meter, "spec", "charges"):
            yield field_errors.required("spec.charges", f"must be set, because {key} can only be used by charges")
        yield from _duplicates(f"spec.{key}", entries, "name")
    for index, reference in enumerate(list_at(meter, "spec", "references")):
        path = f"spec.references[{index}]"
        resources = list_at(reference, "resources")
        if text_at(reference, "objectKind"):
            yield from _duplicates(f"{path}.resources", resources, "kind")
            for position, resource in enumerate(resources):
                if not text_at(resource, "kind"):
                    field = f"{path}.resources[{position}].kind"
                    yield field_errors.required(field, "needed so that objectKind can select this resource")
        elif len(resources) > 1:
            yield field_errors.required(f"{path}.objectKind", "needed to select one of the resources")


def _duplicates(path: str, entries: list[Object], key: str) -> Iterator[FieldError]:
    seen = set()
    for index, entry in enumerate(entries):
        if (value := text_at(entry, key)) and value in seen:
            yield field_errors.duplicate(f"{path}[{index}].{key}", value)
        seen.add(value)
