"""The attributes of one operation on one object, as admission sees them, with a type per operation."""

from collections.abc import Callable
from dataclasses import dataclass, field
from typing import ClassVar, Protocol

from apis.meta import errors
from apis.meta.field_errors import FieldError, explain_defaults
from apis.meta.resource import Resource
from apis.meta.user import UserInfo
from apis.meta.values import Object, valueclass


class OperationOptions(Protocol):
    """The options of a request."""

    def to_object(self, operation: str) -> Object:
        """Returns them as CreateOptions, UpdateOptions or DeleteOptions of `meta.k8s.io/v1`."""


@dataclass(slots=True)
class FieldOwners:
    """The managedFields of a write.

    They become `final` once a webhook has changed the object, since what a webhook sets has no owner.
    """

    compute: Callable[[Object], list[Object]]
    final: list[Object] | None = None

    def of(self, obj: Object) -> list[Object]:
        return self.compute(obj) if self.final is None else self.final


@valueclass
class _Common:
    """The attributes that all operations have.

    `subresource` is "", "status" or the name of another one. A `dry_run` is decided, but not stored.

    `obj` is the object as it would be stored, `old` the stored one. Only mutating plugins change
    `obj`, in place; nothing changes `old`.
    `warnings` are sent to the client also if the write is refused, one sentence each. Plugins may run
    several times for one request, so duplicates count once.
    `defaulted` maps field paths to the source of a value that admission filled in, so that refusals
    do not blame the client for it.
    `relied_on` has what a plugin read of other objects before they were guarded, under a key that the
    plugin defines. The final admission compares it with what is stored when it decides.
    `sent` is a shallow copy of the client's object, from before the server overwrote the fields that
    it controls. Only mutating webhooks see it.
    `owners` is None for a write that leaves managedFields as they are.
    `options` is None for a write that no client has asked for.
    """

    resource: Resource
    namespace: str
    name: str
    user: UserInfo
    obj: Object | None
    old: Object | None
    subresource: str = ""
    dry_run: bool = False
    warnings: list[str] = field(default_factory=list, compare=False)
    defaulted: dict[str, str] = field(default_factory=dict, compare=False)
    relied_on: dict[str, object] = field(default_factory=dict, compare=False)
    sent: Object | None = field(default=None, compare=False)
    owners: FieldOwners | None = field(default=None, compare=False)
    options: OperationOptions | None = None

    def forbidden(self, why: str) -> errors.StatusError:
        return errors.forbidden(self.resource, self.name, why)

    def invalid(self, *causes: FieldError) -> errors.StatusError:
        """Returns a 422 that also tells which of the refused values are defaults."""
        faults = explain_defaults(causes, self.defaulted)
        return errors.invalid(self.resource.kind, self.resource.group, self.name, faults)


@valueclass
class CreateAttributes(_Common):
    """A create. `name_suffix` is the random part of a generated name, and otherwise empty."""

    operation: ClassVar[str] = "CREATE"
    obj: Object
    old: None = field(default=None, init=False)
    name_suffix: str = ""


@valueclass
class UpdateAttributes(_Common):
    operation: ClassVar[str] = "UPDATE"
    obj: Object
    old: Object

    def as_delete(self) -> "DeleteAttributes":
        """Returns the delete that follows when the last finalizer of a terminating object is removed."""
        return DeleteAttributes(
            self.resource,
            self.namespace,
            self.name,
            self.user,
            self.old,
            dry_run=self.dry_run,
            warnings=self.warnings,
        )


@valueclass
class DeleteAttributes(_Common):
    operation: ClassVar[str] = "DELETE"
    obj: None = field(default=None, init=False)
    old: Object

    def as_update(self, obj: Object) -> UpdateAttributes:
        """Returns the update that marks an object as terminating, if finalizers keep it."""
        return UpdateAttributes(
            self.resource,
            self.namespace,
            self.name,
            self.user,
            obj,
            self.old,
            dry_run=self.dry_run,
            warnings=self.warnings,
        )


WriteAttributes = CreateAttributes | UpdateAttributes
Attributes = CreateAttributes | UpdateAttributes | DeleteAttributes


def is_terminating(obj: Object | None) -> bool:
    """Returns whether the object is marked for deletion, and only kept by finalizers."""
    return obj is not None and "deletionTimestamp" in obj["metadata"]


def admission_request(attributes: Attributes) -> Object:
    """Returns an AdmissionRequest of `admission.k8s.io/v1` without `uid`, `object` and `oldObject`.

    Webhooks receive it, and CEL expressions see it as `request`. Each kind has one version, so `requestKind` and
    `requestResource` always equal `kind` and `resource`.
    """
    resource = attributes.resource
    group_version = {"group": resource.group, "version": resource.version}
    kind = {**group_version, "kind": resource.kind}
    named = {**group_version, "resource": resource.plural}
    options = attributes.options
    fields = {
        "kind": kind,
        "resource": named,
        "subResource": attributes.subresource,
        "requestKind": kind,
        "requestResource": named,
        "requestSubResource": attributes.subresource,
        "name": attributes.name,
        "namespace": attributes.namespace,
        "operation": attributes.operation,
        "userInfo": _user(attributes.user),
    }
    return {
        **{name: value for name, value in fields.items() if value},
        "dryRun": attributes.dry_run,
        "options": None if options is None else options.to_object(attributes.operation),
    }


def _user(user: UserInfo) -> Object:
    extra = {key: list(values) for key, values in user.extra.items()}
    fields = {"username": user.name, "uid": user.uid, "groups": list(user.groups), "extra": extra}
    return {name: value for name, value in fields.items() if value}
