"""Watches one Meter's claims, finds them by the keys of their objects, and checks that a restore hasn't lost any.

Whenever a watch can't be resumed, as after a server's restart, the server's etcd may have been restored from a backup.
A full quota could then look empty, so the webhook waits until the cache is *verified*: it has no claim that the server
has lost. Objects whose claims are missing then show up in the backlog.

A complete list verifies the cache, but in a large cluster that takes longer than a review can wait. There is a quicker
way, because a restore only loses the most recent writes. **If one cached claim is still stored unchanged, no earlier
write was lost.** So when a watch ends, the cache sets aside the newest claims. Once the next watch has started, it
reads them again, newest first, until it finds one that is unchanged. That is usually the first. The newer ones have
just been read, so the whole cache is then verified. If none is unchanged, the webhook has to wait for the list.

The claims are only set aside from a verified cache. Any other cache may mix claims from before and after a restore,
whose resourceVersions can't be compared. For the same reason, a claim that enters an unverified cache proves nothing,
and is always read again.

A verified cache can still lack the changes between the two watches, until the list gets to them. The controller calls
`refresh` for the claims that can't wait for that.
"""

import asyncio
import heapq
from collections.abc import Callable, Iterable, Sequence
from contextlib import suppress
from itertools import batched
from typing import Final

from apis.meta.unstructured import own_namespace
from apis.meta.values import Object
from quotaapi.kube.api_client import KubeClient
from quotaapi.kube.informer import PAUSE_SECONDS, RestoreSafeInformer
from quotaapi.kube.keys import Key
from quotaapi.meter.claims.claim_format import Claim, parse_claim
from quotaapi.meter.claims.client import ClaimStore

NEWEST_CLAIMS: Final = 1024
"""The number of claims to set aside. That is more than the meters can change in the seconds between two watches."""

_READ_AT_ONCE: Final = 32


class ClaimCache:
    """Caches one Meter's claims. `values` maps the key of an object to its claim.

    While a claim moves to another namespace, the object has several claims (see `claim_moves`). `values` then
    has the one that most needs to follow the object, and `of` returns them all. `changed` is called for any of them.

    `verified` is called when `is_verified` becomes true, and again when the list is complete.
    """

    def __init__(
        self,
        server: KubeClient,
        store: ClaimStore,
        changed: Callable[[Key, Claim | None], None],
        verified: Callable[[], None],
    ) -> None:
        self.informer = RestoreSafeInformer(
            server,
            store.collection,
            parse_claim,
            self._index,
            listed=self._mark_verified,
            after_first_page=self._verify_early,
            watch_ended=self._set_aside_newest,
            selector=store.selector,
            key=self._key_of,
        )
        self.values: dict[Key, Claim] = {}
        self._store = store
        self._changed = changed
        self._verified = verified
        self._several: dict[Key, list[Claim]] = {}
        self._newest: list[tuple[Key, Claim]] = []
        self._unverified: set[Key] = set()
        """The informer's key for each claim that was cached after `_newest` was set aside."""
        self._is_awaited = asyncio.Event()
        self.is_verified = False

    async def run(self) -> None:
        """Keeps the cache up to date until it is cancelled."""
        await self.informer.run(self._pause)

    def retry_soon(self) -> None:
        """Shortens the pause before the next list. After a long outage, it is longer than a review can wait."""
        self._is_awaited.set()

    def of(self, key: Key) -> Sequence[Claim]:
        """Returns all claims of an object."""
        return self._several.get(key) or ([self.values[key]] if key in self.values else [])

    def stored_in(self, namespace: str, key: Key) -> Claim | None:
        """Returns an object's claim in one of the hub's namespaces."""
        return next((claim for claim in self.of(key) if claim.namespace == namespace), None)

    async def refresh(self, namespace: str, key: Key) -> None:
        """Reads an object's claim into the cache, if the watches may have missed a change. Raises KubeError."""
        claim_key = _claim_key(namespace, key)
        if self.informer.may_be_stale(claim_key):
            await self._read(claim_key)

    async def _pause(self, seconds: float) -> None:
        with suppress(TimeoutError):
            async with asyncio.timeout(seconds):
                await asyncio.sleep(PAUSE_SECONDS)
                await self._is_awaited.wait()
        self._is_awaited.clear()

    def _set_aside_newest(self) -> None:
        if self.is_verified:
            self.is_verified = False
            self._newest = heapq.nlargest(NEWEST_CLAIMS, self.informer.values.items(), key=_write_order)

    async def _verify_early(self) -> None:
        """Tries to verify the cache without the rest of the list. Raises KubeError."""
        stale = list(filter(self.informer.may_be_stale, self._unverified))
        for keys in batched(stale, _READ_AT_ONCE, strict=False):
            await self._read_all(keys)
        if await self._has_unchanged_claim() and self.informer.has_watch:
            self.informer.error = None
            self._mark_verified()

    async def _has_unchanged_claim(self) -> bool:
        """Reads the newest claims until one is unchanged, and reports whether there is one. Raises KubeError."""
        for cached in map(dict, batched(self._newest, _READ_AT_ONCE, strict=False)):
            stored = await self._read_all(cached)
            if any(claim in stored for claim in cached.values()):
                return True
        return False

    def _mark_verified(self) -> None:
        self._newest = []
        self._unverified.clear()
        self.is_verified = self.informer.has_watch
        self._verified()

    async def _read_all(self, claim_keys: Iterable[Key]) -> list[Claim | None]:
        """Reads claims concurrently. If a read fails, it waits for the others before it raises KubeError."""
        claims = []
        for outcome in await asyncio.gather(*map(self._read, claim_keys), return_exceptions=True):
            if isinstance(outcome, BaseException):
                raise outcome
            claims.append(outcome)
        return claims

    async def _read(self, claim_key: Key) -> Claim | None:
        namespace, key = _split(claim_key)
        claim = await self._store.get(key, namespace)
        self.informer.record_read(claim_key, claim)
        return claim

    def _key_of(self, claim: Object) -> Key | None:
        key = self._store.object_key(claim)
        return key and _claim_key(own_namespace(claim), key)

    def _index(self, claim_key: Key, _before: Claim | None) -> None:
        namespace, key = _split(claim_key)
        new = self.informer.values.get(claim_key)
        before = self.values.get(key)
        claims = [claim for claim in self.of(key) if claim.namespace != namespace]
        if new:
            claims.append(new)
        if new and self._newest:
            self._unverified.add(claim_key)
        else:
            self._unverified.discard(claim_key)
        if len(claims) > 1:
            self._several[key] = claims
        else:
            self._several.pop(key, None)
        if claims:
            self.values[key] = _main(claims)
        else:
            self.values.pop(key, None)
        self._changed(key, before)


def _write_order(entry: tuple[Key, Claim]) -> int:
    _, claim = entry
    return int(claim.resource_version)


def _claim_key(namespace: str, key: Key) -> Key:
    """Returns the informer's key, which tells an object's claims apart by their namespace on the hub."""
    return key if namespace == key.namespace else Key(f"{namespace}/{key.namespace}", key.name)


def _split(claim_key: Key) -> tuple[str, Key]:
    """Returns the hub's namespace and the object's key. This is the inverse of `_claim_key`."""
    on_hub, separator, in_cluster = claim_key.namespace.partition("/")
    return on_hub, Key(in_cluster, claim_key.name) if separator else claim_key


def _main(claims: Iterable[Claim]) -> Claim:
    """Prefers a claim that is spending, so that all spending stops with the object even if a move can't finish."""
    return max(claims, key=lambda claim: (not claim.is_released, bool(claim.state.running), claim.namespace))
