"""Translates storage errors into API errors. This is the only module that does so."""

from apis.meta import errors
from apis.meta.errors import StatusError
from apis.meta.resource import Resource
from apis.meta.storage.transaction import (
    Corrupt,
    NoSpace,
    OutcomeUnknown,
    TooLarge,
    TransactionConflict,
    TransactionError,
    Unavailable,
)
from storage.interface import (
    BadContinueToken,
    Expired,
    StorageError,
    TooLargeResourceVersion,
    UnreadableRecord,
    WrongStore,
)

RETRY_SECONDS = 1
"""The Retry-After value while etcd is unavailable. An etcd leader election takes about this long."""

UNREADABLE = "the stored data is in a format that this version of the server cannot read; nothing was changed"
_CORRUPT = "etcd has raised the alarm CORRUPT, and accepts no writes until an administrator repairs or restores it"

LowerError = TransactionError | StorageError
LOWER_ERRORS = (TransactionError, StorageError)


def read_error(error: LowerError) -> StatusError:
    """Returns the API error for a failed get, list or watch."""
    match error:
        case TooLargeResourceVersion():
            return errors.too_large_resource_version(error.requested, error.current)
        case Expired():
            return errors.expired(str(error) or "The provided resource version is too old.")
        case BadContinueToken():
            detail = str(error) or "continue key is not valid"
            return errors.bad_request(f"invalid continue token: {detail}")
        case UnreadableRecord():
            # The record's key is only logged: the client may not be allowed to see it.
            return errors.service_unavailable(UNREADABLE, RETRY_SECONDS)
        case WrongStore():
            return _unavailable(WrongStore.CAUSE, "the server's data is missing, and an administrator must restore it")
        case Corrupt():
            return _unavailable(Corrupt.CAUSE, _CORRUPT)
        case Unavailable():
            return errors.service_unavailable("the server's storage cannot be reached", RETRY_SECONDS)
        case _:
            return errors.internal_error(f"unexpected storage error: {error}")


def _unavailable(cause: str, message: str) -> StatusError:
    details = {"causes": [{"reason": cause, "message": message}]}
    return StatusError(503, "ServiceUnavailable", message, details=details, retry_after_seconds=RETRY_SECONDS)


def write_error(error: LowerError, resource: Resource, verb: str, name: str) -> StatusError:
    """Returns the API error for a failed create, update, patch or delete. `name` is empty for a whole collection."""
    subject = f'{resource.group_resource} "{name}"' if name else resource.group_resource
    match error:
        case OutcomeUnknown():
            return errors.timeout(
                f"the outcome of the {verb} of {subject} is unknown: it may or may not have been "
                "carried out; get the object and compare its uid, resourceVersion and content "
                "before sending the request again",
                RETRY_SECONDS,
            )
        case UnreadableRecord() | WrongStore():
            return read_error(error)
        case NoSpace():
            return errors.insufficient_storage(
                "etcd's database is full, so it accepts only reads: if this lasts for more than a "
                "few minutes, an administrator must free up space or raise its --quota-backend-bytes; "
                f"the {verb} of {subject} was not {_done(verb)}"
            )
        case Corrupt():
            return errors.service_unavailable(
                f"{_CORRUPT}; the {verb} of {subject} was not {_done(verb)}", RETRY_SECONDS
            )
        case Unavailable():
            return errors.service_unavailable(
                f"the server's storage cannot be reached; the {verb} of {subject} was not {_done(verb)}", RETRY_SECONDS
            )
        case TooLarge():
            return errors.entity_too_large(f"{subject} is too large to be stored")
        case TransactionConflict():
            return errors.conflict(resource, name)
        case _:
            return read_error(error)


def _done(verb: str) -> str:
    return "completed" if verb == "deletecollection" else "carried out"
