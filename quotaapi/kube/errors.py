"""Exceptions for failed API requests, with one class for each status that callers need to distinguish.

    KubeError
      KubeUnavailable     no response, or a 5xx; retrying may help
        Unauthorized        401; this can also be temporary, because credentials rotate
        TooManyRequests     429
      Refused             any other status; the server's answer is final
        Forbidden           403
        NotFound            404
          NotServed           the Status names no object, so the resource type itself is missing
        Conflict            409
          AlreadyExists
        Invalid             422

Callers should look at the class, `details` and `causes`, and never parse the message.
"""

from collections.abc import Mapping, Sequence
from typing import Any, Final

from apis.meta.unstructured import dict_at, list_at, text_at
from apis.meta.values import Object
from quotaapi.kube.kube_api import KubeResponse

_PROXY_FAILED: Final = "error trying to reach service"
"""The phrase that kube-apiserver puts in a 503 when it fails to proxy a request (see NewProxyTransport).

Such a request may have reached its target, and the message is the only way to tell it from other 503s.
"""


class KubeError(Exception):
    """An API request failed. `status`, `body`, `date` and `warnings` come from the response, if there is one.

    `response_lost` is true if an attempt may have reached the server but its response never arrived. In that
    case the change may have been stored, regardless of the exception's class. For example, a retry can fail
    with "already exists" because the first attempt succeeded.
    """

    def __init__(self, text: str, response: KubeResponse | None = None, *, response_lost: bool = False) -> None:
        super().__init__(text)
        self.status = response.status if response else 0
        self.body = response.body if response else None
        self.date = response.date if response else ""
        self.warnings = response.warnings if response else ()
        self.response_lost = response_lost

    @property
    def message(self) -> str:
        """The server's human-readable message. Unlike `str(error)`, it doesn't include the status code."""
        return text_at(self.body, "message") or str(self)

    @property
    def details(self) -> Mapping[str, Any]:
        """The Status's `details`, such as the `kind` and `name` of the object that was not found."""
        return dict_at(self.body, "details")

    @property
    def causes(self) -> Sequence[Object]:
        return [cause for cause in list_at(self.details, "causes") if isinstance(cause, dict)]


class KubeUnavailable(KubeError):
    """The server didn't respond, or responded with a temporary error."""


class Unauthorized(KubeUnavailable):
    """The server rejected the credentials, even after they were reloaded."""


class TooManyRequests(KubeUnavailable):
    """The server is busy, and has not processed the request."""


class Refused(KubeError):
    """The server has refused the request."""


class Forbidden(Refused):
    """Authorization or admission has refused the request."""


class NotFound(Refused):
    """An object doesn't exist, and `details` says which one.

    If the request tried to create an object, the missing object is its namespace.
    """


class NotServed(NotFound):
    """The server has no such resource, or a proxy has no backend for it."""


class Conflict(Refused):
    """The object has changed since it was read."""


class AlreadyExists(Conflict):
    """An object with the same name already exists."""


class Invalid(Refused):
    """The object is invalid, or a patch can't be applied. `causes` names the offending fields."""


_BY_STATUS: Final[Mapping[int, type[KubeError]]] = {
    401: Unauthorized,
    403: Forbidden,
    404: NotFound,
    409: Conflict,
    422: Invalid,
    429: TooManyRequests,
}


def error_of(response: KubeResponse) -> KubeError:
    """Returns the error for an unsuccessful response."""
    status = response.status
    body = response.body
    kind = _BY_STATUS.get(status, KubeUnavailable if status >= 500 else Refused)
    if kind is NotFound and not text_at(body, "details", "name"):
        kind = NotServed
    elif kind is Conflict and text_at(body, "reason") == "AlreadyExists":
        kind = AlreadyExists
    is_lost = status in (502, 504) or (status == 503 and _PROXY_FAILED in response.message)
    return kind(response.message, response, response_lost=response.repeated or is_lost)
