"""Caches kube-apiserver's authentication and authorization decisions, as other aggregated API servers do.

Concurrent requests that need the same decision share one review (a TokenReview or SubjectAccessReview).
Errors aren't cached.

While kube-apiserver is unavailable, a cached decision stays valid for up to `UNAVAILABLE_TTL_SECONDS`. If
there is no cached decision, the client gets a 503, so that it retries. A 401 or 403 would make it give up,
even though its request may be perfectly valid.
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
"""How long a decision is cached, whether it allows or denies. This is the default in k8s.io/apiserver
(`NewDelegatingAuthorizationOptions`, `NewDelegatingAuthenticationOptions`).
"""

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
    """A cache for kube-apiserver's decisions, which keeps each one for `ttl_of(key)` seconds.

    With a TTL of 0, nothing is stored, but concurrent requests still share one review.

    The cache has `size` slots. Each decision takes up `weight_of(key)` slots, and that number must not exceed
    `size`. When the cache is full, the least recently used decision is evicted.

    `spawn` runs each review in a separate task. If the request that started a review is cancelled, the review
    continues for any other requests that are waiting for it.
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
        """Returns the cached decision, or calls `review` to get a new one. Exceptions from `review` are propagated."""
        entry = self._entries.get(key)
        if entry is not None and self._monotonic() < entry.expires:
            return entry.value
        running = self._reviews.get(key)
        if running is None:
            running = asyncio.get_running_loop().create_future()
            # Register the future only after `spawn` succeeds, so that nobody waits for a review that never
            # started.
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
        # Pass any error on to the waiting requests. Raising it here would end the server.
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
        """Keeps a cached decision valid for another TTL. This is used if kube-apiserver is unavailable.

        Without this extension, every request would try to renew the decision, and might have to wait
        for a timeout.
        """
        expires = min(self._monotonic() + self._ttl_of(key), entry.expires_if_unavailable)
        self._entries[key] = replace(entry, expires=expires)


def _fail(running: "asyncio.Future[Any]", error: Exception) -> None:
    running.set_exception(error)
    running.exception()  # Marks the exception as retrieved, in case all waiters were cancelled.
