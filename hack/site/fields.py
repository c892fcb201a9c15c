"""Generates a page for each kind, from the OpenAPI document that the server serves."""

from collections.abc import Iterator, Mapping
from typing import Final

from apis.meta.api_group import ApiGroup
from apis.meta.encoding.codec import encode
from apis.meta.openapi.builder import OpenAPIConfig, build_v3
from apis.meta.openapi.operations import definition_name
from apis.meta.openapi.schemas import PASSED_DOC
from apis.meta.resource import Resource
from apis.meta.values import Object
from hack.site.markup import code_list, entry, prose, section
from quotaapi import __version__

_STANDARD_FIELDS: Final = ("apiVersion", "kind", "metadata")
_MAX_REPEATED_FIELDS: Final = 3
_LIMITS: Final = {
    "minimum": "Minimum: {:,}.",
    "maximum": "Maximum: {:,}.",
    "minLength": "Minimum length: {:,}.",
    "maxLength": "Maximum length: {:,}.",
    "minItems": "Minimum items: {:,}.",
    "maxItems": "Maximum items: {:,}.",
    "maxProperties": "Maximum entries: {:,}.",
    "pattern": "Pattern: `{}`.",
}


def kind_pages(group: ApiGroup) -> dict[str, str]:
    """Returns each kind's page by its title, in alphabetical order. That includes the kinds of subresources."""
    schemas = build_v3(OpenAPIConfig(group.resources, __version__, (), group.subresources))["components"]["schemas"]
    pages = {}
    for resource in group.resources:
        schema = schemas[definition_name(resource, resource.kind)]
        pages[resource.kind] = _page(resource.kind, schema, _facts(group, resource), resource.list_parameters)
        for subresource in group.subresources_of(resource):
            if subresource.declaration:
                schema = schemas[definition_name(resource, subresource.kind)]
                facts = {
                    "Subresource": f"`{resource.plural}/{subresource.name}`",
                    "Verbs": code_list(subresource.verbs),
                }
                pages[subresource.kind] = _page(subresource.kind, schema, facts, subresource.query)
    return dict(sorted(pages.items()))


def _facts(group: ApiGroup, resource: Resource) -> dict[str, str]:
    subresources = [subresource.name for subresource in group.subresources_of(resource)]
    return {
        "API version": f"`{resource.api_version}`",
        "Scope": "Namespaced" if resource.namespaced else "Cluster",
        "Names in kubectl": code_list(filter(None, (resource.plural, resource.singular, *resource.short_names))),
        "Verbs": code_list(resource.verbs),
        "Subresources": code_list([*subresources, "status"] if resource.has_status else subresources),
        "Field selectors": code_list(resource.selectable_fields),
    }


def _page(kind: str, schema: Object, facts: Mapping[str, str], query: Mapping[str, tuple[str, str]]) -> str:
    sections: dict[str, list[str]] = {"Fields": [], "Spec": [], "Status": []}
    listed: dict[str, str] = {}
    for name in schema["properties"]:
        if name not in _STANDARD_FIELDS:
            sections.get(name.capitalize(), sections["Fields"]).extend(_entries(schema, name, "", listed))
    sections["Query parameters"] = [
        entry(f"`{name}` *{type_name}*", prose(about)) for name, (type_name, about) in query.items()
    ]
    blocks = [
        f"# {kind}",
        prose(schema["description"]),
        "\n".join(f"* **{label}:** {value}" for label, value in facts.items() if value),
        *(block for title, entries in sections.items() for block in section(title, entries)),
    ]
    return "\n\n".join(blocks) + "\n"


def _entries(parent: Object, name: str, prefix: str, listed: dict[str, str]) -> Iterator[str]:
    """Yields the entry of one field, followed by those of the fields in it.

    Fields that the server doesn't validate are only named, in the entry of the object that has them.
    Large objects are only listed once. `listed` maps the fields of those seen so far, as JSON, to their path.
    """
    schema = parent["properties"][name]
    path = prefix + name
    required = ", required" if name in parent.get("required", ()) else ""
    term = f"`{path}` *{_type(schema)}{required}*"
    paragraphs = [_description(schema)]
    while element := schema.get("items") or schema.get("additionalProperties"):
        noun, step = ("item", "[]") if "items" in schema else ("value", ".*")
        if about := _description(element):
            paragraphs.append(f"*Each {noun}:* {about}")
        path += step
        schema = element
    properties = schema.get("properties", {})
    fields = {name: child for name, child in properties.items() if child.get("description") != PASSED_DOC}
    if passed := sorted(properties.keys() - fields.keys()):
        paragraphs.append(f"*Stored without validation:* {code_list(passed)}.")
    if "spec" in fields:
        kind = name[0].upper() + name[1:]
        yield entry(term, *paragraphs, f'See [{kind}](../fields.md "{kind}") for its fields.')
    elif len(fields) > _MAX_REPEATED_FIELDS and (first := listed.setdefault(_literal(fields), path)) != path:
        yield entry(term, *paragraphs, f"See `{first}` for its {'other ' if passed else ''}fields.")
    else:
        yield entry(term, *paragraphs)
        for child in fields:
            yield from _entries(schema, child, f"{path}.", listed)


def _type(schema: Object) -> str:
    match schema:
        case {"$ref": str(name)} | {"allOf": [{"$ref": str(name)}]}:
            return name.rpartition(".")[2]
        case {"items": items}:
            return f"list of {_type(items)}"
        case {"additionalProperties": values}:
            return f"map of {_type(values)}"
        case {"format": "date-time"}:
            return "Time"
    return str(schema.get("type", "any"))


def _description(schema: Object) -> str:
    """Returns a schema's description, followed by its allowed values, default and limits."""
    sentences = [prose(schema.get("description", ""))]
    if "enum" in schema:
        sentences.append(f"Allowed values: {code_list(map(_literal, schema['enum']))}.")
    if "default" in schema:
        sentences.append(f"Default: `{_literal(schema['default'])}`.")
    sentences += [template.format(schema[key]) for key, template in _LIMITS.items() if key in schema]
    return " ".join(filter(None, sentences))


def _literal(value: object) -> str:
    return value if isinstance(value, str) and value else encode(value).decode()
