"""Tracks whether kube-apiserver responds. Every request contributes, and /readyz reports the result."""

import logging
from collections.abc import Coroutine, Mapping
from typing import Any, Final

from apis.meta import errors
from quotaapi.kube.api_client import KubeClient
from quotaapi.kube.errors import KubeUnavailable, Refused
from quotaapi.kube.kube_api import ClusterUnavailable, KubeResponse, undecided

_log = logging.getLogger(__name__)

TOLERATED_FAILURES: Final = 2
"""The server is unready after this many failed requests in a row, so that one lost request does not count."""


class KubeApiserverHealth:
    def __init__(self) -> None:
        self._failures = 0
        self._cause = "it has not responded yet"
        self._responded = False

    def check(self) -> str:
        """Returns why /readyz fails, or an empty string."""
        if self._responded and self._failures < TOLERATED_FAILURES:
            return ""
        return self._cause

    def succeeded(self) -> None:
        self._responded, self._failures = True, 0

    def failed(self, cause: str) -> None:
        self._failures += 1
        self._cause = cause


class MonitoredKubeApi:
    """A `KubeApi` that records the outcome of each request in `health`."""

    def __init__(self, client: KubeClient, health: KubeApiserverHealth) -> None:
        self._client = client
        self._health = health

    async def get(self, path: str, *, accept: str = "application/json") -> KubeResponse:
        return await self._record(self._client.request("GET", path, accept=accept))

    async def post(self, path: str, body: Mapping[str, Any]) -> KubeResponse:
        return await self._record(self._client.request("POST", path, body))

    def unusable(self, response: KubeResponse) -> errors.StatusError:
        self._health.failed(response.message)
        _log.warning("kube-apiserver did not decide: %s", response.message)
        return undecided()

    async def _record(self, request: Coroutine[Any, Any, KubeResponse]) -> KubeResponse:
        try:
            response = await request
        except KubeUnavailable as error:
            self._health.failed(str(error))
            raise ClusterUnavailable from error
        except Refused as error:
            response = KubeResponse(error.status, error.body)
        self._health.succeeded()
        return response
