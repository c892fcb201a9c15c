"""Classifies failed requests to etcd: either nothing was done, or something may have been.

Every failure is one of these:

* An exception of `apis.meta.storage.transaction` or `storage.interface`: etcd gave a definite
  answer, or was never reached. Nothing was written. (`NoSpace` is the exception: etcd also sends it
  for the write that filled its database, and that write is applied.)
* `Unanswered`: the request was sent and no definite answer came. A write may have been applied.
"""

from collections.abc import Mapping
from http import HTTPStatus

import aiohttp
from etcd3 import errors as etcd3_errors
from etcd3.errors.go_grpc_codes import GRPCCode

from apis.meta.storage.transaction import NoSpace, TooLarge, TransactionError, Unavailable
from storage.etcd import wire
from storage.interface import Expired, StorageError


class Unanswered(TransactionError):
    """The request was sent, but got no definite answer. It may or may not have been carried out."""


class Disconnected(Unanswered):
    """The connection ended before the answer."""


class TooManyOperations(TooLarge):
    """A transaction has more operations than etcd's --max-txn-ops."""


class FutureRevision(StorageError):
    """The requested revision does not exist yet."""


class Unreachable(Unavailable):
    """No connection could be opened, so nothing was sent."""


_UNCERTAIN = frozenset(
    {
        GRPCCode.Canceled,
        GRPCCode.Unknown,
        GRPCCode.DeadlineExceeded,
        GRPCCode.ResourceExhausted,
        GRPCCode.Aborted,
        GRPCCode.Internal,
        GRPCCode.Unavailable,
    }
)
"""With these codes a write may have been applied, unless the message says more."""

_MEANINGS: Mapping[type[Exception], type[Exception]] = {
    etcd3_errors.ErrCompacted: Expired,
    etcd3_errors.ErrFutureRev: FutureRevision,
    etcd3_errors.ErrRequestTooLarge: TooLarge,
    etcd3_errors.ErrTooManyOps: TooManyOperations,
    etcd3_errors.ErrNoSpace: NoSpace,
    etcd3_errors.ErrTooManyRequests: Unavailable,
}

_TOO_LARGE_FOR_GRPC = "message larger than max"


def decode_answer(status: int, data: bytes | bytearray) -> wire.Message:
    """Decodes a response, or one line of a stream. Raises Unanswered and the errors of `response_error`."""
    if status != HTTPStatus.OK:
        raise response_error(status, data)
    try:
        message = wire.decode(data)
    except ValueError:
        message = None
    if not isinstance(message, dict):
        # Also the renewal of a lease, which is a stream, if an error follows its result.
        raise Unanswered(f"etcd's answer cannot be read: {_beginning(data)}")
    if "error" in message:
        raise response_error(HTTPStatus.INTERNAL_SERVER_ERROR, wire.encode(message["error"]))
    return message


def response_error(status: int, data: bytes | bytearray) -> Exception:
    """Returns the exception for a response whose status is not 200."""
    try:
        error = wire.decode(data)
        message = str(error.get("error") or error.get("message"))
        code = int(error.get("code") or error.get("grpc_code") or GRPCCode.Unknown)
    except (ValueError, AttributeError, TypeError):
        text = _beginning(data)
        if status >= HTTPStatus.INTERNAL_SERVER_ERROR:
            # A proxy also answers this if it has passed the request on and lost etcd's answer.
            return Unanswered(f"a proxy in front of etcd answers {status}: {text}")
        return Unavailable(
            f"not an etcd gateway of version 3.4 or newer; it responded with {status}: {text}"
        )
    # The message may have a prefix such as "rpc error: code = OutOfRange desc = ".
    known = etcd3_errors.get_client_error(message.rpartition("desc = ")[2], code, status)
    meaning = _MEANINGS.get(type(known))
    if meaning is None and _TOO_LARGE_FOR_GRPC in message:
        meaning = TooLarge
    if meaning is None:
        meaning = Unanswered if code in _UNCERTAIN else Unavailable
    return meaning(f"etcd: {message}")


def _beginning(data: bytes | bytearray) -> str:
    return data[:200].decode(errors="replace").strip()


def connection_error(url: str, error: Exception) -> TransactionError:
    """Translates an error of aiohttp. Only if no connection was opened is it certain that nothing was sent."""
    text = f"etcd at {url}: {describe(error)}"
    if isinstance(error, aiohttp.ClientConnectorError | aiohttp.ConnectionTimeoutError):
        return Unreachable(text)
    if isinstance(error, aiohttp.ServerDisconnectedError | aiohttp.ClientOSError | ConnectionError):
        return Disconnected(text)
    return Unanswered(text)


def describe(error: Exception) -> str:
    """Returns the text of a connection error for messages."""
    if isinstance(error, aiohttp.ClientPayloadError):  # its own text reads like a 400 from etcd
        return "the connection ended in the middle of a response"
    if isinstance(error, TimeoutError):
        return str(error) or "no answer in time"
    return str(error) or type(error).__name__
