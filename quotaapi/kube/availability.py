"""Tracks whether kube-apiserver is responding, based on the outcome of every request. /readyz reports the result."""

import logging
from collections.abc import Awaitable
from typing import Final

from apis.meta import errors
from apis.meta.values import Object
from quotaapi.kube.api_client import KubeClient
from quotaapi.kube.errors import Forbidden, KubeUnavailable, NotFound, Refused, Unauthorized
from quotaapi.kube.kube_api import (
    ADMISSION_TIMEOUT_SECONDS,
    RETRY_SECONDS,
    UNAVAILABLE,
    ClusterUnavailable,
    CredentialRefused,
    KubeResponse,
    ReadForbidden,
)

_log = logging.getLogger(__name__)

TOLERATED_FAILURES: Final = 2
"""The server becomes unready after this many consecutive failed requests, so a single lost request is tolerated."""


class KubeApiserverHealth:
    def __init__(self) -> None:
        self._failures = 0
        self._cause = "it has not responded yet"
        self._responded = False

    def check(self) -> str:
        """Returns the reason why /readyz should fail, or an empty string if kube-apiserver is healthy."""
        if self._responded and self._failures < TOLERATED_FAILURES:
            return ""
        return self._cause

    def succeeded(self) -> None:
        self._responded = True
        self._failures = 0

    def failed(self, cause: str) -> None:
        self._failures += 1
        self._cause = cause


class MonitoredKubeApi:
    """A `KubeApi` that records the outcome of each request in `health`."""

    def __init__(self, client: KubeClient, health: KubeApiserverHealth) -> None:
        self._client = client
        self._health = health

    async def find(self, path: str, *, accept: str = "application/json") -> Object | None:
        try:
            return await self._ask(self._client.request("GET", path, accept=accept))
        except NotFound:
            return None
        except Forbidden as error:
            raise ReadForbidden(path) from error
        except Refused as error:
            raise _undecided(str(error)) from error

    async def review(self, path: str, body: Object) -> Object:
        request = self._client.request("POST", path, body, timeout_seconds=ADMISSION_TIMEOUT_SECONDS)
        try:
            status = (await self._ask(request, passes_webhooks=True)).get("status")
        except Refused as error:
            raise _undecided(str(error)) from error
        if not isinstance(status, dict):
            raise _undecided("the review has no status")
        return status

    async def _ask(self, request: Awaitable[KubeResponse], *, passes_webhooks: bool = False) -> Object:
        """Awaits a request and returns the response body. Raises Refused, or a StatusError with code 503."""
        try:
            response = await request
        except KubeUnavailable as error:
            # A webhook that hangs would make all servers unready at once. Reads still notice a silent kube-apiserver.
            if not (passes_webhooks and error.response_lost):
                self._health.failed(str(error))
            if isinstance(error, Unauthorized):
                raise CredentialRefused from error
            raise ClusterUnavailable from error
        except Refused:
            self._health.succeeded()
            raise
        self._health.succeeded()
        if not isinstance(response.body, dict):
            raise _undecided("the response is not an object")
        return response.body


def _undecided(cause: str) -> errors.StatusError:
    """Returns the 503 error that the client gets if kube-apiserver's response is unusable. Also logs `cause`.

    The error is deliberately not a ClusterUnavailable. `ReviewCache` treats that class as an outage, and
    would keep using an expired authentication or authorization decision.
    """
    _log.warning("kube-apiserver did not decide: %s", cause)
    return errors.service_unavailable(UNAVAILABLE, RETRY_SECONDS)
