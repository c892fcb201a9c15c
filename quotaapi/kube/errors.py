"""The errors of requests to an API server, with a class for each status that callers tell apart.

    KubeError
      KubeUnavailable     no response, or a 5xx: trying again may help
        Unauthorized        401. Credentials rotate, so this can pass too
        TooManyRequests     429
      Refused             any other status: the server has decided
        Forbidden           403
        NotFound            404
          NotServed           the Status names no object: the resource itself is missing
        Conflict            409
          AlreadyExists
        Invalid             422

Callers decide by the class, `details` and `causes`, and never by the text.
"""

from collections.abc import Mapping, Sequence
from typing import Any, Final

from apis.meta.unstructured import dict_at, list_at, text_at
from apis.meta.values import Object
from quotaapi.kube.kube_api import KubeResponse

_PROXY_FAILED: Final = "error trying to reach service"
"""Only these words tell that kube-apiserver's 503 is about a request that it has passed on (NewProxyTransport)."""


class KubeError(Exception):
    """A request has failed. `status` and `body` are the response's, or 0 and None without one.

    `response_lost` is true if an attempt may have reached the server without its response coming back. A write may
    then be stored whatever the class says: a second attempt gets "already exists" because of the first.
    """

    def __init__(
        self, text: str, response: KubeResponse | None = None, *, response_lost: bool = False
    ) -> None:
        super().__init__(text)
        self.status = response.status if response else 0
        self.body = response.body if response else None
        self.response_lost = response_lost

    @property
    def message(self) -> str:
        """The server's sentence for people. Unlike the exception's text, it lacks the status code."""
        return text_at(self.body, "message") or str(self)

    @property
    def details(self) -> Mapping[str, Any]:
        """The Status's `details`, such as the `kind` and `name` of the object that was not found."""
        return dict_at(self.body, "details")

    @property
    def causes(self) -> Sequence[Object]:
        return [each for each in list_at(self.details, "causes") if isinstance(each, dict)]


class KubeUnavailable(KubeError):
    """The server did not respond, or only with a temporary error."""


class Unauthorized(KubeUnavailable):
    """The server does not accept the credentials, although they were loaded again."""


class TooManyRequests(KubeUnavailable):
    """The server is busy, and has not processed the request."""


class Refused(KubeError):
    """The server has refused the request."""


class Forbidden(Refused):
    """Authorization or admission has refused the request."""


class NotFound(Refused):
    """An object does not exist. `details` names it: for a create, it is the namespace."""


class NotServed(NotFound):
    """The server has no such resource, or a proxy has no backend for it."""


class Conflict(Refused):
    """The object has changed since it was read."""


class AlreadyExists(Conflict):
    """The name of a new object is taken."""


class Invalid(Refused):
    """The object is invalid, or a patch does not apply. `causes` names the fields."""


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
