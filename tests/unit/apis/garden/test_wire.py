"""The TypedDicts of the kinds agree with their schemas."""

from collections.abc import Iterator
from typing import Any, get_args, get_origin, get_type_hints, is_typeddict

import pytest

from apis.garden.v1beta1.register import BY_KIND
from apis.garden.v1beta1.wire.bill import RawBill
from apis.garden.v1beta1.wire.common import RawMetadata, RawObject
from apis.garden.v1beta1.wire.meter import RawMeter, RawMeterEntry
from apis.garden.v1beta1.wire.meteredcluster import RawMemberNamespace
from apis.garden.v1beta1.wire.quota import RawAppliedQuota, RawQuota
from apis.garden.v1beta1.wire.quotaclaim import RawQuotaClaim
from apis.garden.v1beta1.wire.quotarequest import RawQuotaRequest
from apis.garden.v1beta1.wire.refusal import RawRefusal
from apis.garden.v1beta1.wire.usagereport import RawUsageReport
from apis.meta.schema.structural import (
    ABSENT,
    Boolean,
    Integer,
    ListOf,
    MapOf,
    QuantityText,
    SchemaNode,
    String,
    Struct,
)

KINDS: dict[str, Any] = {
    "AppliedQuota": RawAppliedQuota,
    "Bill": RawBill,
    "Meter": RawMeter,
    "Quota": RawQuota,
    "QuotaClaim": RawQuotaClaim,
    "QuotaRequest": RawQuotaRequest,
    "Refusal": RawRefusal,
    "UsageReport": RawUsageReport,
}
SCALARS = {String: str, QuantityText: str, Integer: int, Boolean: bool}


def differences(node: SchemaNode, hint: Any, path: str) -> Iterator[str]:
    """Yields a line for each field whose name, type or optionality differs between a schema and a type."""
    if isinstance(node, Struct) and is_typeddict(hint):
        yield from struct_differences(node, hint, path)
    elif isinstance(node, ListOf) and get_origin(hint) is list:
        yield from differences(node.items, get_args(hint)[0], f"{path}[]")
    elif isinstance(node, MapOf) and get_origin(hint) is dict:
        yield from differences(node.values, get_args(hint)[1], f"{path}[]")
    elif SCALARS.get(type(node)) is not hint:
        yield f"{path} is a {type(node).__name__} in the schema, but has the type {hint}"


def struct_differences(node: Struct, hint: Any, path: str) -> Iterator[str]:
    hints = get_type_hints(hint)
    undeclared = hints.keys() - node.fields.keys()
    # The schemas leave out the fields that every kind has, and declare only part of the metadata.
    if hint is not RawMetadata:
        for name in sorted(undeclared - get_type_hints(RawObject).keys()):
            yield f"{path}.{name} is missing from the schema"
    for name, field in node.fields.items():
        if name not in hints:
            yield f"{path}.{name} is missing from {hint.__name__}"
            continue
        is_always_set = name in node.required or field.default is not ABSENT
        # A UsageReport embeds whole objects, and doesn't repeat that they have a spec.
        is_embedded_spec = name == "spec" and "metadata" in node.fields and hint in KINDS.values()
        if is_always_set != (name in hint.__required_keys__) and not is_embedded_spec:
            yield f"{path}.{name} must be {'required' if is_always_set else 'optional'}"
        yield from differences(field, hints[name], f"{path}.{name}")


@pytest.mark.parametrize("kind", KINDS)
def test_the_type_of_a_kind_matches_its_schema(kind: str) -> None:
    declared = BY_KIND[kind].schema.declaration

    assert list(differences(declared, KINDS[kind], kind)) == []


@pytest.mark.parametrize(("name", "hint"), [("meters", list[RawMeterEntry]), ("namespaces", list[RawMemberNamespace])])
def test_the_types_in_a_clusters_status_match_its_schema(name: str, hint: Any) -> None:
    status = BY_KIND["MeteredCluster"].schema.declaration.fields["status"]

    assert list(differences(status.fields[name], hint, name)) == []
