"""What is read from the cluster again and again, while the cluster does not let it be read."""

import asyncio
import logging
from collections.abc import AsyncGenerator, Awaitable, Callable, Mapping
from typing import Any

import pytest

from quotaapi.apiserver.auth.cluster_authentication_info import ClusterAuthenticationWatcher
from quotaapi.kube.availability import KubeApiserverHealth
from quotaapi.kube.errors import KubeUnavailable
from quotaapi.kube.informer import Informer, RetryPauses
from quotaapi.kube.kube_api import KubeResponse

UNAUTHORIZED = "HTTP 401: Unauthorized"


class Enough(Exception):
    """The loop has shown what it does."""


class Sleeper:
    """Notes the pauses and ends the loop after some of them."""

    def __init__(self, pauses: int) -> None:
        self.seconds: list[float] = []
        self._left = pauses

    async def __call__(self, seconds: float) -> None:
        self.seconds.append(seconds)
        if len(self.seconds) == self._left:
            raise Enough


class Refusing:
    """A client of a cluster that knows its service account no more."""

    async def request(self, *_what: object, **_how: object) -> KubeResponse:
        raise KubeUnavailable(UNAUTHORIZED)


class ListingOnly:
    """A client that may list and not watch."""

    async def request(self, *_what: object, **_how: object) -> KubeResponse:
        return KubeResponse(200, {"items": [], "metadata": {"resourceVersion": "1"}})

    async def watch(self, *_what: object, **_how: object) -> AsyncGenerator[Mapping[str, Any]]:
        for event in list[Mapping[str, Any]]():
            yield event
        raise KubeUnavailable(UNAUTHORIZED)


def the_config(sleep: Callable[[float], Awaitable[None]]) -> Awaitable[None]:
    client: Any = Refusing()
    return ClusterAuthenticationWatcher(client, KubeApiserverHealth(), lambda _trust: None).informer.run(sleep)


def the_namespaces(sleep: Callable[[float], Awaitable[None]]) -> Awaitable[None]:
    client: Any = Refusing()
    return Informer(client, "/api/v1/namespaces", bool).run(sleep)


def the_namespaces_that_may_be_listed(sleep: Callable[[float], Awaitable[None]]) -> Awaitable[None]:
    client: Any = ListingOnly()
    return Informer(client, "/api/v1/namespaces", bool).run(sleep)


@pytest.mark.parametrize("what", [the_config, the_namespaces, the_namespaces_that_may_be_listed])
async def test_failed_reads_are_retried_with_growing_pauses_and_logged_once(what, caplog) -> None:
    sleep = Sleeper(6)

    with pytest.raises(Enough):
        await asyncio.wait_for(what(sleep), 5)

    assert sleep.seconds == [1, 2, 4, 8, 10, 10]
    assert [UNAUTHORIZED in record.getMessage() for record in caplog.records] == [True]


def test_each_new_cause_and_the_recovery_are_logged(caplog) -> None:
    caplog.set_level(logging.INFO, logger="quotaapi.kube")
    retry = RetryPauses("it")

    pauses = [retry.failed(KubeUnavailable(why)) for why in ("away", "away", "refused")]
    retry.succeeded()
    retry.succeeded()

    assert (pauses, retry.failed(KubeUnavailable("away"))) == ([1, 2, 4], 1)
    assert [record.levelname for record in caplog.records] == ["WARNING", "WARNING", "INFO", "WARNING"]
