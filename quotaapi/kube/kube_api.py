"""Requests to kube-apiserver as the rest of the server sees them: responses, and the Protocol `KubeApi`.

This module does not load the `kubernetes` library, which a stand-alone server does not need.
"""

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any, Final, Protocol

from apis.meta import errors
from apis.meta.values import Object

METADATA_ONLY: Final = "application/json;as=PartialObjectMetadata;g=meta.k8s.io;v=v1"

BATCH: Final = "batch"
"""The subresource that takes several requests as one. Only this project's server has it."""
MAX_BATCH_ITEMS: Final = 100

TIMEOUT_SECONDS: Final = 10.0
RETRY_SECONDS: Final = 1
UNAVAILABLE: Final = "this request depends on kube-apiserver, which is unavailable"
"""Clients do not get the cause, which may contain host names. The log and /readyz have it."""


class ClusterAccessError(ValueError):
    """A kubeconfig or a pod's service account that cannot be used."""


@dataclass(frozen=True, slots=True)
class KubeResponse:
    """A response of kube-apiserver, with its decoded JSON and the texts of its Warning headers.

    `repeated` is true if the response to an earlier attempt was lost. `date` is the Date header, and `size` the
    bytes of the body.
    """

    status: int
    body: Any
    warnings: tuple[str, ...] = ()
    repeated: bool = False
    date: str = field(default="", compare=False)
    size: int = field(default=0, compare=False)

    @property
    def message(self) -> str:
        """The status code and the message of a Status, for logs."""
        text = self.body.get("message", "") if isinstance(self.body, Mapping) else ""
        return f"HTTP {self.status}: {text}"


class ClusterUnavailable(errors.StatusError):
    """A 503: kube-apiserver did not respond, or responded that it is unavailable."""

    def __init__(self) -> None:
        super().__init__(503, "ServiceUnavailable", UNAVAILABLE, retry_after_seconds=RETRY_SECONDS)


class KubeApi(Protocol):
    """The requests to kube-apiserver that a client's request waits for.

    Both methods raise a StatusError 503 if they get no answer: ClusterUnavailable if kube-apiserver does not
    respond, and a plain one if it refuses, usually because this server lacks a permission.
    """

    async def find(self, path: str, *, accept: str = "application/json") -> Object | None:
        """Returns the object at `path`, or None if it does not exist."""

    async def review(self, path: str, body: Object) -> Object:
        """Creates a review, such as a TokenReview, and returns its `status`."""
