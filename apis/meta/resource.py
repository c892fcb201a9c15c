"""The declaration of a kind, from which the server derives everything that it does with the kind."""

from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from datetime import datetime
from typing import Any, Final, Literal

from apis.meta.field_errors import FieldError
from apis.meta.schema.schema import Schema
from apis.meta.values import GroupVersion, Object

Readers = Literal["authenticated", "view"]
"""Every authenticated user, or the holders of the cluster's ClusterRole `view`."""

ALL_VERBS: Final = (
    "create", "delete", "deletecollection", "get", "list", "patch", "update", "watch",
)  # fmt: skip

Writers = Literal["edit", "admin", "claimant", "operator"]
"""The holders of the cluster's ClusterRoles `edit` and `admin`, or only those of one of this server's own roles."""


@dataclass(frozen=True, slots=True)
class Column:
    """A column of `kubectl get`.

    `cell` computes the value from the object and its stored header. `type` is an OpenAPI type, or `date` for an RFC
    3339 time that is shown as an age. Columns with a `priority` above 0 are only shown with `-o wide`.
    If a value changes with time, `as_of` computes it from the result of `cell` and the present time.
    """

    name: str
    cell: Callable[[Object, Any], object]
    type: str = "string"
    format: str = ""
    description: str = ""
    priority: int = 0
    as_of: Callable[[Any, datetime], object] | None = None


@dataclass(frozen=True, slots=True)
class Resource:
    """A kind and how it is served.

    * `singular` is the singular name in discovery. It is empty if another group's kind is known by that word.
    * `has_status` adds the subresource /status.
    * `max_bytes` limits the size as JSON, without status. Project members get a part of it
      (`admission.plugins.storage_limits`).
    * `max_content_bytes` limits the size as JSON, without metadata. With 0, only the store's limit applies.
    * `verbs` are what clients may do, as discovery lists it.
    * `readers` and `writers` are the least privileged users with that access. The RBAC roles are derived from them.
    * `server_status` names the top-level fields of `status` that only the server writes.
    * `initial_status` returns the status of a new object, given its creator's name and its creationTimestamp.
    * `in_use_finalizer` keeps a deleted object for as long as the final admission raises `InUseError` for it.
    * `released_finalizer` is removed by a delete with the query parameter `releaseFinalizer=true`, so that the
      controller that owns the finalizer can delete an object in one write.
    * `watch_instead` tells a client what to watch if the kind can be listed but not watched.
    * `list_parameters` has the OpenAPI type and the description of each query parameter that only this kind's lists take.
    * `stable_part` returns an object without the fields that change when other objects are written. Every write
      computes those fields anew.
    * `defaults` fills in, in place, the defaults that depend on other fields.
    * `rules` checks what a schema cannot express. It gets the new object, and the old one or None.
    * `warnings` returns warnings about a valid object, like a strategy's WarningsOnCreate and WarningsOnUpdate.
    * `selectable_fields` has a getter for each field selector other than metadata.name and metadata.namespace.
    * `indexes` has, for each index of the watch cache, a function that returns the keys of an object.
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
    max_bytes: int = 1024 * 1024
    max_content_bytes: int = 0
    verbs: tuple[str, ...] = ALL_VERBS
    readers: Readers = "view"
    writers: Writers = "operator"
    server_status: frozenset[str] = frozenset()
    initial_status: Callable[[str, str], Object] | None = None
    in_use_finalizer: str = ""
    released_finalizer: str = ""
    watch_instead: str = ""
    list_parameters: Mapping[str, tuple[str, str]] = field(default_factory=dict)
    stable_part: Callable[[Object], Object] | None = None
    defaults: Callable[[Object], None] = lambda _obj: None
    rules: Callable[[Object, Object | None], list[FieldError]] = lambda _new, _old: []
    warnings: Callable[[Object, Object | None], list[str]] = lambda _new, _old: []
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
        """Reports whether there are objects in etcd. Other kinds are computed for each request."""
        return "watch" in self.verbs
