"""The guide for Terraform names every kind whose amounts the server rewrites."""

import re
from pathlib import Path

from apis.garden.v1beta1.register import RESOURCES
from apis.meta.schema.structural import ListOf, MapOf, QuantityText, SchemaNode, Struct

GUIDE = Path(__file__).parents[4] / "docs/gardener.md"


def is_rewritten(node: SchemaNode | None) -> bool:
    match node:
        case Struct():
            return any(map(is_rewritten, node.fields.values()))
        case MapOf():
            return is_rewritten(node.values)
        case ListOf():
            return is_rewritten(node.items)
        case _:
            return isinstance(node, QuantityText) and node.canonical


def test_the_guide_names_the_kinds_whose_amounts_are_stored_in_canonical_form() -> None:
    (named,) = re.findall(
        r"Write the amounts of (.*?) in\s+canonical", GUIDE.read_text(), re.DOTALL
    )

    assert set(re.findall(r"([A-Z]\w+)s\b", named)) == {
        resource.kind
        for resource in RESOURCES
        if "update" in resource.verbs
        and is_rewritten(resource.schema.declaration.fields.get("spec"))
    }
