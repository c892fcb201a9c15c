"""The manifests that we ship or document match the schemas that the server publishes.

The server accepts more, because it fills in some required fields. Clients that validate a manifest don't do that.
"""

import re
import textwrap
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path

import yaml

from apis.garden.v1beta1.register import RESOURCES
from apis.group import GROUP
from apis.meta.schema.structural import ListOf, MapOf, QuantityText, SchemaNode, Struct
from apis.meta.values import Object
from tests.helpers.documented import CODE_BLOCK, PAGES
from tests.helpers.server.process import ROOT

SCHEMAS = {(resource.api_version, resource.kind): resource.schema for resource in RESOURCES}
FILES = sorted(
    path for folder in ("hack", "quotaapi") for path in (ROOT / folder).rglob("*.yaml") if "templates" not in path.parts
)
HEREDOC = re.compile(r"<<-?'?(\w+)[^\n]*\n(.*?)^ *\1$", re.MULTILINE | re.DOTALL)
PRINTED_FILE = re.compile(r"\$ cat \S+\n([^$]*)")
JSON_ARGUMENT = re.compile(r"'(\{[^']*\})'")
YAML_ARGUMENT = re.compile(r'"\n( *apiVersion: [^"]*)"')
INLINE_YAML = re.compile(r"`([^`\s]+: [^`\n]+)`")


def manifests_in(path: Path) -> Iterator[Object]:
    """Yields the objects of our API group in a YAML file, or in a page's YAML blocks."""
    texts = [path.read_text()]
    if path.suffix == ".md":
        texts = [textwrap.dedent(block) for language, block in CODE_BLOCK.findall(texts[0]) if language == "yaml"]
    for text in texts:
        if f"apiVersion: {GROUP}/" in text:
            yield from (obj for obj in yaml.safe_load_all(text) if obj.get("apiVersion", "").startswith(f"{GROUP}/"))


def test_the_manifests_match_the_published_schemas() -> None:
    manifests = [(path, manifest) for path in (*FILES, *PAGES) for manifest in manifests_in(path)]
    errors = []
    for path, manifest in manifests:
        schema = SCHEMAS[manifest["apiVersion"], manifest["kind"]]
        unknown_fields = schema.prune(manifest)
        schema.default(manifest)
        errors += [f"{path.relative_to(ROOT)}: {error}" for error in (*unknown_fields, *schema.validate(manifest))]

    assert {path.parent.name for path, _ in manifests} >= {"meter-catalog", "examples", "tasks"}
    assert errors == []


def has_null(value: object) -> bool:
    if isinstance(value, dict):
        return any(map(has_null, value.values()))
    return any(map(has_null, value)) if isinstance(value, list) else value is None


def test_no_manifest_has_an_empty_field() -> None:
    """The server refuses most of them, although the schemas would drop them."""
    assert [path for path in (*FILES, *PAGES) if any(map(has_null, manifests_in(path)))] == []


def amount_fields(node: SchemaNode, name: str = "") -> Iterator[str]:
    """Yields the names of a schema's fields that hold a quantity, or a map of quantities."""
    match node:
        case QuantityText():
            yield name
        case ListOf(items=child) | MapOf(values=child):
            yield from amount_fields(child, name)
        case Struct():
            for field, child in node.fields.items():
                yield from amount_fields(child, field)


def snippets_in(path: Path) -> Iterator[str]:
    """Yields the parts of a file that may be a manifest, an excerpt from one, or a patch."""
    text = path.read_text()
    if path.suffix != ".md":
        yield text
        return
    yield from INLINE_YAML.findall(text)
    yield from JSON_ARGUMENT.findall(text)
    yield from YAML_ARGUMENT.findall(text)
    for language, block in CODE_BLOCK.findall(text):
        if language in ("yaml", "json"):
            yield block
        yield from PRINTED_FILE.findall(block)
        yield from (body for _, body in HEREDOC.findall(block))


def unquoted_amounts(value: object, fields: set[str], parent: str = "") -> Iterator[str]:
    """Yields the numbers in the given fields. It matches them by name, because excerpts and patches have no kind."""
    if isinstance(value, list):
        for item in value:
            yield from unquoted_amounts(item, fields, parent)
    elif isinstance(value, dict) and (value.get("apiVersion") or GROUP).startswith(GROUP):
        for key, item in value.items():
            if type(item) in (int, float) and fields & {parent, key}:
                yield f"{key}: {item}"
            yield from unquoted_amounts(item, fields, key)


def test_every_amount_is_quoted() -> None:
    """The server returns `10` as `"10"`, which Argo CD reports as a difference that no sync removes."""
    fields = {name for schema in SCHEMAS.values() for name in amount_fields(schema.declaration)}
    unquoted: list[str] = []
    for path in (*FILES, *PAGES):
        for snippet in snippets_in(path):
            with suppress(yaml.YAMLError):  # Some snippets only resemble YAML, such as jq's filters.
                documents = list(yaml.safe_load_all(textwrap.dedent(snippet)))
                unquoted += [f"{path.relative_to(ROOT)}: {amount}" for amount in unquoted_amounts(documents, fields)]

    assert fields >= {"metrics", "perHour", "pricePerHour", "max"}
    assert unquoted == []
