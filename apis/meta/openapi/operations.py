"""Describes the HTTP operations of a kind, independently of the OpenAPI version."""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from typing import Final, NamedTuple

from apis.meta.api_group import Subresource
from apis.meta.openapi.parameters import PATH
from apis.meta.openapi.schemas import META
from apis.meta.resource import Resource

JSON: Final = "application/json"
YAML: Final = "application/yaml"
STREAM: Final = "application/json;stream=watch"


class _Action(NamedTuple):
    method: str
    verb: str
    id_prefix: str
    description: str


_ACTIONS: Final = {
    "list": _Action("get", "list", "list", "List or watch objects of kind {kind}."),
    "get": _Action("get", "get", "read", "Read the specified {kind}."),
    "post": _Action("post", "create", "create", "Create a {kind}."),
    "put": _Action("put", "update", "replace", "Replace the specified {kind}."),
    "patch": _Action("patch", "patch", "patch", "Partially update the specified {kind}."),
    "delete": _Action("delete", "delete", "delete", "Delete a {kind}."),
    "deletecollection": _Action("delete", "deletecollection", "deleteCollection", "Delete a collection of {kind}."),
}
"""The operations, keyed by their `x-kubernetes-action`. `verb` is the name that discovery uses."""


@dataclass(frozen=True, slots=True, kw_only=True)
class OpenAPIOperation:
    """One HTTP method on one path. `body` and the values of `responses` are the names of OpenAPI definitions."""

    path: str
    method: str
    action: str
    id: str
    description: str
    responses: dict[int, str]
    produces: tuple[str, ...] = (JSON, YAML)
    consumes: tuple[str, ...] = (JSON, YAML)
    body: str = ""
    body_required: bool = True
    resource: Resource | None = None
    subresource: Subresource | None = None

    @property
    def group_version_kind(self) -> tuple[str, str, str]:
        """The group, version and kind of the object in the request or response."""
        if self.resource is None:
            return "", "", ""
        return self.resource.group, self.resource.version, (self.subresource or self.resource).kind

    @property
    def path_parameters(self) -> list[str]:
        return [name for name in PATH if f"{{{name}}}" in self.path]


def definition_name(resource: Resource, kind: str) -> str:
    """Returns the OpenAPI definition name of a kind, such as `io.k8s.networking.v1.Ingress`.

    The parts of the group's name appear in reverse order.
    """
    reverse = ".".join(reversed(resource.group.split(".")))
    return f"{reverse}.{resource.version}.{kind}"


def group_words(group: str) -> str:
    """Returns an API group's name in the form that operation IDs use, such as `NetworkingK8sIo`."""
    return "".join(part.capitalize() for part in group.replace("-", ".").split("."))


def operations_of(resource: Resource, patch_types: Sequence[str]) -> Iterator[OpenAPIOperation]:
    """Yields an operation for every verb of every path of the kind."""
    root = f"/apis/{resource.api_version}"
    collection = resource.plural
    scope = ""
    if resource.namespaced:
        if "list" in resource.verbs:
            path = f"{root}/{collection}"
            yield _operation(resource, "list", path, id_suffix="{}ForAllNamespaces")
        collection = f"namespaces/{{namespace}}/{collection}"
        scope = "Namespaced"
    patches = tuple(patch_types)
    for action in ("list", "post", "deletecollection"):
        if _ACTIONS[action].verb in resource.verbs:
            yield _operation(resource, action, f"{root}/{collection}", id_suffix=f"{scope}{{}}")
    for action in ("get", "put", "patch", "delete"):
        if _ACTIONS[action].verb in resource.verbs:
            path = f"{root}/{collection}/{{name}}"
            yield _operation(resource, action, path, id_suffix=f"{scope}{{}}", patches=patches)
    for action in ("get", "put", "patch"):
        if _ACTIONS[action].verb in resource.status_verbs:
            path = f"{root}/{collection}/{{name}}/status"
            yield _operation(resource, action, path, id_suffix=f"{scope}{{}}Status", patches=patches)


def subresource_operations(resource: Resource, subresource: Subresource) -> Iterator[OpenAPIOperation]:
    """Yields an operation for every verb of the subresource."""
    scope = "namespaces/{namespace}/" if resource.namespaced else ""
    word = f"{'Namespaced' if scope else ''}{resource.kind}{subresource.name.capitalize()}"
    kind = definition_name(resource, subresource.kind)
    updated = definition_name(resource, resource.kind) if subresource.returns_parent else kind
    for action in ("get", "put", "patch"):
        if _ACTIONS[action].verb not in subresource.verbs:
            continue
        reads = action == "get"
        verb = "Read" if reads else "Set"
        yield OpenAPIOperation(
            path=f"/apis/{resource.api_version}/{scope}{resource.plural}/{{name}}/{subresource.name}",
            method=_ACTIONS[action].method,
            action=action,
            id=f"{_ACTIONS[action].id_prefix}{_prefix(resource)}{word}",
            description=f"{verb} the {subresource.name} of the specified {resource.kind}.",
            responses={200: kind if reads else updated},
            body="" if reads else kind,
            resource=resource,
            subresource=subresource,
        )


def _prefix(resource: Resource) -> str:
    return f"{group_words(resource.group)}{resource.version.capitalize()}"


def _operation(
    resource: Resource, action: str, path: str, *, id_suffix: str, patches: tuple[str, ...] = ()
) -> OpenAPIOperation:
    kind = definition_name(resource, resource.kind)
    body = {
        "post": kind,
        "put": kind,
        "patch": f"{META}Patch",
        "delete": f"{META}DeleteOptions",
        "deletecollection": f"{META}DeleteOptions",
    }.get(action, "")
    return OpenAPIOperation(
        path=path,
        method=_ACTIONS[action].method,
        action=action,
        id=f"{_ACTIONS[action].id_prefix}{_prefix(resource)}{id_suffix.format(resource.kind)}",
        description=_describe(resource, action, path),
        responses=_responses(resource, action),
        produces=(JSON, YAML, STREAM) if action == "list" else (JSON, YAML),
        consumes=patches if action == "patch" else (JSON, YAML),
        body=body,
        body_required=not action.startswith("delete"),
        resource=resource,
    )


def _describe(resource: Resource, action: str, path: str) -> str:
    description = _ACTIONS[action].description.format(kind=resource.kind)
    if "watch" not in resource.verbs:
        description = description.replace("List or watch", "List")
    if path.endswith("/status"):
        return description.replace("the specified", "the status of the specified")
    if action == "list" and "{namespace}" not in path and resource.namespaced:
        return description.replace(".", " in all namespaces.")
    return description


def _responses(resource: Resource, action: str) -> dict[int, str]:
    kind = definition_name(resource, resource.kind)
    match action:
        case "list":
            return {200: definition_name(resource, resource.list_kind)}
        case "post":
            return {200: kind, 201: kind, 202: kind}
        case "put" | "patch":
            return {200: kind, 201: kind}
        case "delete":
            return {200: f"{META}Status", 202: f"{META}Status"}
        case "deletecollection":
            return {200: f"{META}Status"}
        case _:
            return {200: kind}
