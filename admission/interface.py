"""The interfaces for admission plugins and for the final admission step. That step commits the request."""

from typing import Protocol, runtime_checkable

from admission.attributes import Attributes, WriteAttributes
from apis.meta import errors
from apis.meta.resource import Resource
from apis.meta.storage.record import Record
from apis.meta.storage.transaction import Committed
from apis.meta.values import valueclass


class MutatingPlugin(Protocol):
    """A plugin that fills in an object's unset fields. Such plugins run in order, before schema validation."""

    async def admit(self, attributes: WriteAttributes) -> None:
        """Changes `attributes.obj` in place if necessary, or raises StatusError to refuse the request.

        It may add to `attributes.warnings`. It must not keep state between calls, because it can run several
        times for one request: after a conflict, everything runs again on the updated object.
        """


class DeletePlugin(Protocol):
    """A mutating plugin that is also called for deletes.

    A delete has no object to change, but the plugin can refuse it.
    """

    async def admit(self, attributes: Attributes) -> None: ...


class ValidatingPlugin(Protocol):
    """A plugin that checks the object as it would be stored. It runs after schema validation."""

    async def validate(self, attributes: Attributes) -> None:
        """Checks the request, and raises StatusError to refuse it.

        It must not change the object, but may add to `attributes.warnings`. It can run several times for one
        request.
        """


@runtime_checkable
class ScopedPlugin(Protocol):
    """A plugin that only applies to some resources or operations.

    For other requests, it is neither called nor timed.
    """

    def handles(self, resource: Resource, operation: str, /) -> bool:
        """Returns whether the plugin applies to a resource and operation, like kube-apiserver's `Handles`.

        The caller caches the result, so it must always be the same for the same arguments.
        """


@valueclass
class FencingToken:
    """Proof of leadership: the leader election key, and the revision at which this replica acquired it.

    A write with a token only succeeds if `key` is still at `mod_revision`. So a replica whose lease has ended
    cannot commit anything as the leader, even if it hasn't noticed yet.
    """

    key: str
    mod_revision: int


@valueclass
class ObjectWrite:
    """A create, update or delete of one object, ready to be admitted and committed.

    `attributes.obj` will be stored under `key`, or for a delete, the key will be removed. `stored` is the
    key's current record, which the caller read after locking the key. It is None if the key must not exist
    yet. Writes by controllers have a `fencing_token`.
    """

    attributes: Attributes
    key: str
    stored: Record | None
    fencing_token: FencingToken | None = None


class InUseError(errors.StatusError):
    """A 409 error that says that an object is still in use.

    It is raised if a request would remove such an object, or would remove the object's protective finalizer.

    A DELETE request doesn't fail with this error. It marks the object as terminating instead, and the client
    receives the text in `warning`.
    """

    def __init__(self, attributes: Attributes, used_by: str, *, meanwhile: str) -> None:
        """Builds the error and the warning.

        `used_by` describes the objects that use this one. `meanwhile` says how the object behaves until they
        are gone, for example "stays in effect".
        """
        finalizer = attributes.resource.in_use_finalizer
        why = f"it is used by {used_by}; the server removes the finalizer {finalizer} once it is no longer in use"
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
        """Decides whether to admit a request.

        If the request is admitted, the object and all related changes are stored in one transaction.

        The caller must have locked the object, and must have handled metadata, defaults, the schema and the
        plugins. Returns None for a dry run that would succeed. This method must not be cancelled, so callers
        run it in a task that the server owns.

        Raises StatusError if the request is refused, or if it times out after ten seconds (504). Raises
        TransactionConflict if another replica has changed the object, in which case the caller starts over
        with the updated object. May also raise Unavailable, OutcomeUnknown or TooLarge.
        """
