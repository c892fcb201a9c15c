"""The interfaces of admission: plugins, and the final admission that commits a write."""

from typing import Protocol, runtime_checkable

from admission.attributes import Attributes, WriteAttributes
from apis.meta import errors
from apis.meta.resource import Resource
from apis.meta.storage.record import Record
from apis.meta.storage.transaction import Committed
from apis.meta.values import valueclass


class MutatingPlugin(Protocol):
    """Fills in what a request left open. Runs before schema validation, in the chain's order."""

    async def admit(self, attributes: WriteAttributes) -> None:
        """Changes `attributes.obj` in place, if necessary. Raises StatusError to refuse.

        May run several times for one request (after a conflict everything runs again on the fresh
        object), so it keeps no state between calls. May add to `attributes.warnings`.
        """


class DeletePlugin(Protocol):
    """A mutating plugin that also sees deletes. It has nothing to change in them, but can refuse them."""

    async def admit(self, attributes: Attributes) -> None: ...


class ValidatingPlugin(Protocol):
    """Checks the object as it would be stored. Runs after schema validation."""

    async def validate(self, attributes: Attributes) -> None:
        """Changes nothing, but may add to `attributes.warnings`. Raises StatusError to refuse.

        May run several times for one request.
        """


@runtime_checkable
class ScopedPlugin(Protocol):
    """A plugin that is not called, and not measured, for requests that do not concern it."""

    def handles(self, resource: Resource, operation: str, /) -> bool:
        """Returns whether the plugin applies, like kube-apiserver's `Handles`. The answer is kept."""


@valueclass
class FencingToken:
    """The leader's key at the revision at which this replica took it.

    A write with a token is guarded by `key` at `mod_revision`. So a replica whose lease has ended,
    and which does not know it yet, cannot commit anything as the leader.
    """

    key: str
    mod_revision: int


@valueclass
class ObjectWrite:
    """A write of one object, ready to be admitted and committed.

    `attributes.obj` is stored under `key`; for a delete, the key is removed. `stored` is the record
    that the caller read while it held the lock of `key`, or None if the key must not exist.
    Writes of controllers have a `fencing_token`.
    """

    attributes: Attributes
    key: str
    stored: Record | None
    fencing_token: FencingToken | None = None


class InUseError(errors.StatusError):
    """A 409 for a write that would give up an object in use. `warning` is the answer to a DELETE."""

    def __init__(self, attributes: Attributes, used_by: str, *, meanwhile: str) -> None:
        """Takes the users in words, and what the object does until they are gone, such as "stays in force"."""
        finalizer = attributes.resource.in_use_finalizer
        why = (
            f"it is used by {used_by}; the server removes the finalizer {finalizer} once it is no "
            "longer in use"
        )
        conflict = errors.conflict(attributes.resource, attributes.name, why)
        super().__init__(conflict.code, conflict.reason, conflict.message, details=conflict.details)
        kind = attributes.resource.kind
        self.warning = (
            f"{kind} {attributes.namespace}/{attributes.name} {meanwhile}, and will be removed "
            f"once it is no longer in use: it is used by {used_by}"
        )


class FinalAdmission(Protocol):
    """The last step of admission, which also commits the write. `admission.quota.evaluator` implements it."""

    async def admit(self, write: ObjectWrite) -> Committed | None:
        """Decides, and stores the object in one transaction with all that the decision changes.

        The caller has locked the object and has done everything else: metadata,
        defaults, schema, plugins. Returns None for a dry run that would succeed.

        Raises StatusError (refused, or 504 after ten seconds), TransactionConflict if the object itself was
        written by another replica (the caller starts over on the fresh one), Unavailable,
        OutcomeUnknown, TooLarge. Must not be cancelled: callers run in a task of the server's own.
        """
