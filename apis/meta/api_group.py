"""The declaration of an API group, from which routes, discovery, OpenAPI and RBAC roles are derived."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field

from apis.meta.resource import Resource
from apis.meta.schema.structural import Struct
from apis.meta.values import GroupVersion


@dataclass(frozen=True, slots=True)
class Subresource:
    """A subresource other than /status. It has a kind of its own, in the group of its resource.

    Of its `verbs`, `get` returns this kind. `update` and `patch` take it as the body, and return the resource.
    `query` has the OpenAPI type and the description of each query parameter of its own.
    """

    name: str
    kind: str
    declaration: Struct
    verbs: tuple[str, ...] = ("get",)
    query: Mapping[str, tuple[str, str]] = field(default_factory=dict)


@dataclass(frozen=True, slots=True)
class ApiGroup:
    """The kinds of one group and version, in the order of discovery.

    `subresources` is keyed by plural. So is `tables`, which replaces the declaration of a kind when it is shown as a Table.
    That lets columns depend on the server's configuration.
    """

    resources: Sequence[Resource]
    subresources: Mapping[str, Sequence[Subresource]] = field(default_factory=dict)
    tables: Mapping[str, Resource] = field(default_factory=dict)

    @property
    def group_version(self) -> GroupVersion:
        return self.resources[0].group_version

    def for_tables(self, resource: Resource) -> Resource:
        return self.tables.get(resource.plural, resource)

    def subresources_of(self, resource: Resource) -> Sequence[Subresource]:
        return self.subresources.get(resource.plural, ())
