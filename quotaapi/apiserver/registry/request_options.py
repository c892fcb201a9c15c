"""The options of writes, as decoded from query parameters and bodies, and the result of a write."""

from collections.abc import Callable, Sequence
from dataclasses import field, replace

from apis.meta.errors import StatusError
from apis.meta.storage.record import Header, Record, splice_version
from apis.meta.values import Object, valueclass


@valueclass
class WriteOptions:
    """The options of a create, update or patch.

    `field_validation` is Ignore, Warn or Strict. `field_manager` owns the fields that are written; it is empty if
    the client sent neither fieldManager nor User-Agent. With `force`, an apply takes fields that others own. `sent`
    has the parameters fieldManager and fieldValidation without defaults, as admission sees them.
    """

    dry_run: bool = False
    field_manager: str = ""
    field_validation: str = "Warn"
    force: bool = False
    sent: Object = field(default_factory=dict, compare=False)

    def to_object(self, operation: str) -> Object:
        """See `admission.attributes.OperationOptions`."""
        return _options_object(operation, self.dry_run, self.sent)


@valueclass
class DeleteOptions:
    """The options of a delete.

    `propagation` is empty, Background, Foreground or Orphan. `uid`, `resource_version` and `condition` are optional
    preconditions. Only controllers set `condition`: it must hold for the object that is deleted, however often that
    is written meanwhile. `release_finalizer` also removes the resource's `released_finalizer`.
    """

    dry_run: bool = False
    uid: str | None = None
    resource_version: str | None = None
    propagation: str = ""
    condition: Callable[[Object], bool] | None = None
    release_finalizer: bool = False

    def to_object(self, operation: str) -> Object:
        """See `admission.attributes.OperationOptions`."""
        preconditions = {"uid": self.uid, "resourceVersion": self.resource_version}
        given = {name: value for name, value in preconditions.items() if value is not None}
        fields = {
            "propagationPolicy": self.propagation,
            "preconditions": given,
            "releaseFinalizer": self.release_finalizer,
        }
        return _options_object(operation, self.dry_run, fields)


def _options_object(operation: str, dry_run: bool, fields: Object) -> Object:
    kind = {"kind": f"{operation.capitalize()}Options", "apiVersion": "meta.k8s.io/v1"}
    all_fields = {"dryRun": ["All"] if dry_run else [], **fields}
    return {**kind, **{name: value for name, value in all_fields.items() if value}}


Transform = Callable[[Object], Object]
"""A patch: turns a fresh copy of the stored object into the desired one. Raises StatusError."""


@valueclass
class Written:
    """The result of a write, or of a dry run.

    `resource_version` is 0 if nothing is stored under that name. `created` asks for a 201, `warnings` become
    Warning headers, and `removed` says that the object is gone.
    """

    body: bytes
    resource_version: int
    header: Header
    created: bool = False
    removed: bool = False
    warnings: tuple[str, ...] = ()

    def json(self) -> bytes:
        if not self.resource_version:
            return self.body
        return splice_version(self.body, self.resource_version)

    def warned(self, warnings: Sequence[str]) -> "Written":
        """Returns a copy with these warnings, without duplicates."""
        return replace(self, warnings=tuple(dict.fromkeys(warnings))) if warnings else self

    @classmethod
    def of(cls, record: Record, **more: object) -> "Written":
        return cls(record.body, record.resource_version, record.header, **more)  # type: ignore[arg-type]


class WarningsOnFailure:
    """A context manager that adds the warnings so far to a StatusError that leaves its block."""

    __slots__ = ("_warnings",)

    def __init__(self, warnings: Sequence[str]) -> None:
        self._warnings = warnings

    def __enter__(self) -> None:
        pass

    def __exit__(self, _kind: object, error: BaseException | None, _traceback: object) -> None:
        if self._warnings and isinstance(error, StatusError):
            raise error.warned(self._warnings) from error.__cause__
