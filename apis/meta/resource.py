"""`Resource`: the declaration of a kind, from which everything that the server does with it follows."""

from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from typing import Any, Final, Literal

from apis.meta.field_errors import FieldError
from apis.meta.schema.schema import Schema
from apis.meta.values import GroupVersion, Object

Readers = Literal["authenticated", "view"]
"""Every authenticated user, or the holders of the cluster's ClusterRole `view`."""

ALL_VERBS: Final = (
    "create", "delete", "deletecollection", "get", "list", "patch", "update", "watch",
)  # fmt: skip

Writers = Literal["edit", "admin", "operator"]
"""The holders of the cluster's ClusterRoles `edit` and `admin`, or only those of this server's own role."""


@dataclass(frozen=True, slots=True)
class Column:
    """A column of `kubectl get`.

    `cell`: from the object and its stored header to the value.
    `type`: an OpenAPI type (string, integer) or `date`, whose value is an RFC 3339 time, shown as an age.
    `priority`: columns with 0 are always shown, others only with `-o wide`.
    """

    name: str
    cell: Callable[[Object, Any], object]
    type: str = "string"
    format: str = ""
    description: str = ""
    priority: int = 0


def _no_rules(_new: Object, _old: Object | None) -> list[FieldError]:
    return []


def _no_warnings(_new: Object, _old: Object | None) -> list[str]:
    return []


def _no_defaults(_obj: Object) -> None:
    return None


@dataclass(frozen=True, slots=True)
class Resource:
    """A kind and how it is served.

    `singular`: the singular name in discovery; empty if another group's kind is known by that word.
    `schema`: fields, with their defaults and validation.
    `has_status`: whether there is a /status subresource.
    `max_content_bytes`: the maximum JSON size without metadata, which has its own limits; 0: no limit but
    the store's.
    `verbs`: what clients may do, as discovery lists it.
    `readers`, `writers`: the least privileged users who may read and write the kind. `quotaapi register`
    derives the RBAC roles from them.
    `server_status`: top-level fields of `status` that only the server writes.
    `stable_part`: for a kind whose status changes with the writes of other objects: an object without those
    fields. Every write computes them anew.
    `defaults`: defaults that depend on other fields, filled in in place.
    `rules`: validation that a schema cannot express, of a new object (`old` is None) or an update.
    `warnings`: warnings about a valid object, as a strategy's WarningsOnCreate and WarningsOnUpdate.
    `selectable_fields`: field selector -> getter, in addition to metadata.name and metadata.namespace.
    `indexes`: index name -> the keys under which the watch cache finds an object.
    """

    group_version: GroupVersion
    kind: str
    plural: str
    singular: str
    schema: Schema
    namespaced: bool = True
    short_names: tuple[str, ...] = ()
    categories: tuple[str, ...] = ()
    columns: tuple[Column, ...] = ()
    has_status: bool = False
    max_content_bytes: int = 0
    verbs: tuple[str, ...] = ALL_VERBS
    readers: Readers = "view"
    writers: Writers = "operator"
    server_status: frozenset[str] = frozenset()
    stable_part: Callable[[Object], Object] | None = None
    defaults: Callable[[Object], None] = _no_defaults
    rules: Callable[[Object, Object | None], list[FieldError]] = _no_rules
    warnings: Callable[[Object, Object | None], list[str]] = _no_warnings
    selectable_fields: Mapping[str, Callable[[Object], str]] = field(default_factory=dict)
    indexes: Mapping[str, Callable[[Object], tuple[str, ...]]] = field(default_factory=dict)

    @property
    def group(self) -> str:
        return self.group_version.group

    @property
    def version(self) -> str:
        return self.group_version.version

    @property
    def api_version(self) -> str:
        return f"{self.group}/{self.version}"

    @property
    def list_kind(self) -> str:
        return f"{self.kind}List"

    @property
    def group_resource(self) -> str:
        """The name in messages: `deployments.apps`."""
        return f"{self.plural}.{self.group}"

    @property
    def is_stored(self) -> bool:
        """Whether there are objects in etcd. Other kinds are computed for each request."""
        return "watch" in self.verbs
