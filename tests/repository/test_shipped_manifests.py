"""The manifests that we ship or document match the schemas that the server publishes.

The server accepts more, because it fills in some required fields. Clients that validate a manifest don't do that.
"""

import textwrap
from collections.abc import Iterator
from pathlib import Path

import yaml

from apis.garden.v1beta1.register import RESOURCES
from apis.group import GROUP
from apis.meta.values import Object
from tests.helpers.documented import CODE_BLOCK, PAGES
from tests.helpers.server.process import ROOT

SCHEMAS = {(resource.api_version, resource.kind): resource.schema for resource in RESOURCES}
FILES = sorted(
    path for folder in ("hack", "quotaapi") for path in (ROOT / folder).rglob("*.yaml") if "templates" not in path.parts
)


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
