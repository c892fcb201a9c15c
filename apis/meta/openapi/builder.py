"""Builds the OpenAPI v2 and v3 documents from the declarations of the kinds."""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any, Final

from apis.meta.api_group import Subresource
from apis.meta.openapi import metav1, operations, parameters
from apis.meta.openapi.operations import JSON, YAML, OpenAPIOperation, definition_name
from apis.meta.openapi.schemas import META, V2, V3, OpenApiVersion, Ref, preserves_unknown, schema_of
from apis.meta.resource import Resource
from apis.meta.schema.structural import ListOf, Struct
from apis.meta.values import Object

_GVK: Final = "x-kubernetes-group-version-kind"
_STRATEGIC: Final = "application/strategic-merge-patch+json"
_TITLE: Final = "quotaapi"

_SHARED_KINDS: Final = ("DeleteOptions", "WatchEvent")
"""The metav1 kinds that Kubernetes also registers in every API group, with the same schema."""


@dataclass(frozen=True, slots=True)
class OpenAPIConfig:
    """The input from which the OpenAPI documents are built.

    `version` is the server's version, and `patch_types` lists the media types of the supported patches.
    `subresources` maps a resource's plural name to its subresources other than /status.
    """

    resources: Sequence[Resource]
    version: str
    patch_types: Sequence[str]
    subresources: Mapping[str, Sequence[Subresource]] = field(default_factory=dict)


def build_v2(config: OpenAPIConfig) -> Object:
    """Builds the OpenAPI v2 (Swagger) document, which kube-apiserver merges into the cluster's own document.

    When both documents define the same name, kube-apiserver keeps one definition if they are identical, and
    renames one otherwise.

    Our document gives shared types, such as ObjectMeta, the same names as Kubernetes does. It must not set
    x-kubernetes-group-version-kind on them, because Kubernetes' own definitions already declare these kinds.
    """
    paths: Object = {}
    for operation in _operations(config):
        paths.setdefault(operation.path, {})[operation.method] = _swagger_operation(operation)
    return {
        "swagger": "2.0",
        "info": {"title": _TITLE, "version": config.version},
        "paths": paths,
        "definitions": _reachable(paths, _schemas(config, V2)),
    }


def build_v3(config: OpenAPIConfig) -> Object:
    """Builds the OpenAPI v3 document for the API group and version of the resources."""
    paths: Object = {}
    for operation in _operations(config):
        paths.setdefault(operation.path, {})[operation.method] = _operation(operation)
    schemas = _schemas(config, V3)
    schemas[f"{META}Status"][_GVK] = [{"group": "", "version": "v1", "kind": "Status"}]
    group_versions = sorted({(resource.group, resource.version) for resource in config.resources})
    for kind in _SHARED_KINDS:
        schemas[f"{META}{kind}"][_GVK] = [
            {"group": group, "version": version, "kind": kind} for group, version in group_versions
        ]
    return {
        "openapi": "3.0.0",
        "info": {"title": _TITLE, "version": config.version},
        "paths": paths,
        "components": {"schemas": schemas},
    }


# Schemas


def _schemas(config: OpenAPIConfig, dialect: OpenApiVersion) -> dict[str, Object]:
    schemas = metav1.definitions(dialect)
    for resource in config.resources:
        for subresource in config.subresources.get(resource.plural, ()):
            if subresource.declaration is not None:
                name = definition_name(resource, subresource.kind)
                schemas[name] = schema_of(_with_metadata(subresource.declaration), dialect)
        schemas[definition_name(resource, resource.kind)] = _kind(resource, dialect)
        if "list" in resource.verbs:
            schemas[definition_name(resource, resource.list_kind)] = _list(resource, dialect)
    return dict(sorted(schemas.items()))


def _reachable(paths: Object, definitions: Mapping[str, Object]) -> dict[str, Object]:
    """Returns the definitions that `paths` refers to, directly or indirectly."""
    used: dict[str, Object] = {}
    waiting = list(_references(paths))
    while waiting:
        name = waiting.pop()
        if name not in used:
            used[name] = definitions[name]
            waiting.extend(_references(definitions[name]))
    return dict(sorted(used.items()))


def _references(value: Any) -> Iterator[str]:
    if isinstance(value, list):
        for child in value:
            yield from _references(child)
    elif isinstance(value, dict):
        for key, child in value.items():
            if key == "$ref":
                yield child.rpartition("/")[2]
            else:
                yield from _references(child)


def _kind(resource: Resource, dialect: OpenApiVersion) -> Object:
    whole = _with_metadata(resource.schema.declaration)
    return _with_group_version_kind(schema_of(whole, dialect), resource, resource.kind)


def _with_metadata(declared: Struct) -> Struct:
    return Struct(
        doc=declared.doc,
        fields={
            "apiVersion": metav1.API_VERSION,
            "kind": metav1.KIND,
            "metadata": Ref(doc="Standard metadata of an object.", name=f"{META}ObjectMeta"),
            **declared.fields,
        },
        required=declared.required,
        preserve_unknown=declared.preserve_unknown,
    )


def _list(resource: Resource, dialect: OpenApiVersion) -> Object:
    item = Ref(name=definition_name(resource, resource.kind))
    whole = Struct(
        doc=f"A list of {resource.plural}.",
        fields={
            "apiVersion": metav1.API_VERSION,
            "kind": metav1.KIND,
            "metadata": Ref(doc="Standard metadata of a list.", name=f"{META}ListMeta"),
            "items": ListOf(doc=f"The {resource.plural}.", items=item),
        },
        required=("items",),
    )
    result = schema_of(whole, dialect)
    # Lists are only returned, never merged.
    del result["properties"]["items"]["x-kubernetes-list-type"]
    return _with_group_version_kind(result, resource, resource.list_kind)


def _with_group_version_kind(result: Object, resource: Resource, kind: str) -> Object:
    result[_GVK] = [_group_version_kind(resource.group, resource.version, kind)]
    if resource.selectable_fields:
        result["x-kubernetes-selectable-fields"] = [{"fieldPath": path} for path in resource.selectable_fields]
    return result


def _group_version_kind(group: str, version: str, kind: str) -> Object:
    return {"group": group, "version": version, "kind": kind}


# Operations


def _operations(config: OpenAPIConfig) -> Iterator[OpenAPIOperation]:
    resources = config.resources
    for group, version in sorted({(resource.group, resource.version) for resource in resources}):
        yield OpenAPIOperation(
            path=f"/apis/{group}/",
            method="get",
            action="",
            id=f"get{operations.group_words(group)}APIGroup",
            description="Get the versions of the group.",
            responses={200: f"{META}APIGroup"},
        )
        yield OpenAPIOperation(
            path=f"/apis/{group}/{version}/",
            method="get",
            action="",
            id=f"get{operations.group_words(group)}{version.capitalize()}APIResources",
            description="Get the resources of the version.",
            responses={200: f"{META}APIResourceList"},
        )
    for resource in resources:
        yield from operations.operations_of(resource, config.patch_types)
        for subresource in config.subresources.get(resource.plural, ()):
            yield from operations.subresource_operations(resource, subresource)


def _common_fields(operation: OpenAPIOperation) -> Object:
    """Returns the fields of an operation that are the same in OpenAPI v2 and v3."""
    result: Object = {"description": operation.description, "operationId": operation.id}
    resource = operation.resource
    if resource is not None:
        words = operations.group_words(resource.group)
        result["tags"] = [f"{words[:1].lower()}{words[1:]}_{resource.version}"]
        result["x-kubernetes-action"] = operation.action
        result[_GVK] = _group_version_kind(*operation.group_version_kind)
    return result


def _parameters(operation: OpenAPIOperation, dialect: OpenApiVersion) -> list[Object]:
    within = not dialect.v2
    listed = [
        parameters.described(name, parameters.PATH, place="path", type_in_schema=within)
        for name in operation.path_parameters
    ]
    if not operation.action:
        return listed
    own = operation.subresource.query if operation.subresource else {}
    if operation.action == "list" and operation.resource is not None:
        own = operation.resource.list_parameters
    query = {**parameters.PRETTY, **parameters.QUERY[operation.action], **own}
    return listed + [parameters.described(name, query, place="query", type_in_schema=within) for name in query]


def _swagger_operation(operation: OpenAPIOperation) -> Object:
    listed = _parameters(operation, V2)
    if operation.body:
        body: Object = {"name": "body", "in": "body", "schema": V2.ref(operation.body)}
        if operation.body_required:
            body["required"] = True
        listed.append(body)
    result = _common_fields(operation) | {
        "consumes": list(_swagger_consumes(operation)),
        "produces": list(operation.produces),
        "schemes": ["https"],
        "responses": {
            code: {"description": description, "schema": V2.ref(name)}
            for code, description, name in _responses(operation)
        },
    }
    return result | {"parameters": listed} if listed else result


def _swagger_consumes(operation: OpenAPIOperation) -> tuple[str, ...]:
    """Returns the media types that the OpenAPI v2 document lists for an operation's request body.

    Strategic merge patch is left out for a kind that preserves unknown fields. Our v2 schema for such a kind
    has no properties, so it doesn't say which lists are merged. kubectl would build its patches as if every
    list were replaced, but the server would merge them.

    The v3 document does list strategic merge patch for these kinds. kubectl has preferred v3
    since version 1.29.
    """
    resource = operation.resource
    if resource is None or not preserves_unknown(resource.schema.declaration):
        return operation.consumes
    return tuple(media_type for media_type in operation.consumes if media_type != _STRATEGIC)


def _operation(operation: OpenAPIOperation) -> Object:
    result = _common_fields(operation)
    if listed := _parameters(operation, V3):
        result["parameters"] = listed
    if operation.body:
        result["requestBody"] = {"content": _content(operation.consumes, operation.body)}
        if operation.body_required:
            result["requestBody"]["required"] = True
    result["responses"] = {
        code: {
            "description": description,
            "content": _content((JSON, YAML) if code == "default" else operation.produces, name),
        }
        for code, description, name in _responses(operation)
    }
    return result


def _content(media_types: Iterable[str], name: str) -> Object:
    return {media_type: {"schema": V3.ref(name)} for media_type in media_types}


_DESCRIPTIONS: Final = {200: "OK", 201: "Created", 202: "Accepted"}


def _responses(operation: OpenAPIOperation) -> Iterator[tuple[str, str, str]]:
    """Yields the status code, description and definition name of each of the operation's responses."""
    for code, name in operation.responses.items():
        yield str(code), _DESCRIPTIONS[code], name
    yield "401", "Unauthorized", f"{META}Status"
    yield "default", "Error", f"{META}Status"
