"""Caches decisions of kube-apiserver for as long as every aggregated API server does.

Concurrent requests for one decision share one review. Errors are not cached. While kube-apiserver is
unavailable, its last decision stays valid for up to `UNAVAILABLE_TTL_SECONDS`. Without one the answer is a 503,
since clients give up on a 401 or 403, and nothing is known about the client.
"""

import asyncio
from collections.abc import Awaitable, Callable, Coroutine, Hashable
from dataclasses import replace
from operator import attrgetter
from typing import Any, Final, Generic, TypeVar

from cachetools import LRUCache

from apis.meta.values import valueclass
from quotaapi.kube.kube_api import ClusterUnavailable

TTL_SECONDS: Final = 10.0
"""k8s.io/apiserver's default for delegated decisions, both allowed and denied
(`NewDelegatingAuthorizationOptions`, `NewDelegatingAuthenticationOptions`)."""

UNAVAILABLE_TTL_SECONDS: Final = 300.0
"""Maximum age of a decision that is used while kube-apiserver is unavailable."""

K = TypeVar("K", bound=Hashable)
V = TypeVar("V")


@valueclass
class _CachedDecision(Generic[V]):
    """A decision with its expiry times, which are on the `monotonic` clock."""

    value: V
    weight: int
    expires: float
    expires_if_unavailable: float


class ReviewCache(Generic[K, V]):
    """Keeps each decision for `ttl_of(key)` seconds. If that is 0, only concurrent requests share it.

    The weights of the cached decisions add up to at most `size`, which `weight_of(key)` must not exceed.
    The least recently used decision is evicted. `spawn` runs a review as a task of its own, so that it
    survives the request that started it: others may wait for it.
    """

    def __init__(
        self,
        ttl_of: Callable[[K], float],
        *,
        size: int,
        monotonic: Callable[[], float],
        spawn: Callable[[Coroutine[Any, Any, None]], object],
        weight_of: Callable[[K], int] = lambda _key: 1,
    ) -> None:
        self._ttl_of = ttl_of
        self._weight_of = weight_of
        self._monotonic = monotonic
        self._spawn = spawn
        self._entries: LRUCache[K, _CachedDecision[V]] = LRUCache(size, attrgetter("weight"))
        self._reviews: dict[K, asyncio.Future[V]] = {}

    def __len__(self) -> int:
        return len(self._entries)

    async def get(self, key: K, review: Callable[[], Awaitable[V]]) -> V:
        """Returns the cached decision, or the result of `review`. Raises what `review` raises."""
        entry = self._entries.get(key)
        if entry is not None and self._monotonic() < entry.expires:
            return entry.value
        running = self._reviews.get(key)
        if running is None:
            running = asyncio.get_running_loop().create_future()
            # `spawn` may raise. The future is registered afterwards, so that nobody waits for it then.
            self._spawn(self._run(key, review, running))
            self._reviews[key] = running
        return await asyncio.shield(running)

    async def _run(
        self, key: K, review: Callable[[], Awaitable[V]], running: "asyncio.Future[V]"
    ) -> None:
        try:
            value = await review()
        except asyncio.CancelledError:
            running.cancel()
            raise
        except ClusterUnavailable as error:
            entry = self._entries.get(key)
            if entry is not None and self._monotonic() < entry.expires_if_unavailable:
                self._extend(key, entry)
                running.set_result(entry.value)
            else:
                _fail(running, error)
        # The waiting requests handle the error, whatever it is. Raised here, it would end the server.
        except Exception as error:  # noqa: BLE001 -- see above
            _fail(running, error)
        else:
            self._store(key, value)
            running.set_result(value)
        finally:
            del self._reviews[key]

    def _store(self, key: K, value: V) -> None:
        ttl_seconds = self._ttl_of(key)
        instant = self._monotonic()
        if ttl_seconds > 0:
            self._entries[key] = _CachedDecision(
                value,
                self._weight_of(key),
                instant + ttl_seconds,
                instant + UNAVAILABLE_TTL_SECONDS,
            )

    def _extend(self, key: K, entry: _CachedDecision[V]) -> None:
        """Keeps a decision valid for another TTL, since each attempt to renew it may run into its
        timeout."""
        expires = min(self._monotonic() + self._ttl_of(key), entry.expires_if_unavailable)
        self._entries[key] = replace(entry, expires=expires)


def _fail(running: "asyncio.Future[Any]", error: Exception) -> None:
    running.set_exception(error)
    running.exception()  # marks it as retrieved, in case every waiting request has been cancelled
