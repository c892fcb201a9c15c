"""Helpers for storage tests, which build objects and transactions and run a storage stack."""

import asyncio
import random
import time
from collections.abc import AsyncIterator, Mapping, Sequence
from contextlib import asynccontextmanager

from apis.garden.storage_keys import object_key, resource_prefix
from apis.meta.storage.record import Record, encode_body
from apis.meta.storage.transaction import Delete, Put, Transaction
from apis.meta.values import Object
from storage.cache.freshness import READ_TIMEOUTS, ReadTimeouts
from storage.cache.reflector import ReflectorSettings
from storage.cached_transactor import Commit
from storage.interface import Backend, Event, Extract, Facts, RawEvent, Subscription
from storage.stack import DEFAULT_LIMITS, CacheLimits, Stack, build

SHOOTS = resource_prefix("shoots")
QUOTAS = resource_prefix("quotas")
QUICK = ReflectorSettings(first_delay_seconds=0.001, longest_delay_seconds=0.01)


def facts(key: str, obj: Object) -> Facts:
    metadata = obj["metadata"]
    binding = obj.get("spec", {}).get("binding")
    return Facts(
        labels=metadata.get("labels", {}),
        fields={"metadata.name": metadata["name"], "binding": binding or ""},
        indexes={"binding": (binding,)} if binding else {},
    )


EXTRACTS: Mapping[str, Extract] = {resource_prefix(plural): facts for plural in ("shoots", "quotas", "cloudprofiles")}


def shoot_key(name: str, namespace: str = "garden-core") -> str:
    return object_key("shoots", namespace, name)


def a_body(key: str, *, labels: Mapping[str, str] | None = None, binding: str = "") -> bytes:
    metadata: Object = {"name": key.rsplit("/", 1)[-1]}
    if labels:
        metadata["labels"] = dict(labels)
    obj: Object = {"apiVersion": "v1beta1", "kind": "Shoot", "metadata": metadata}
    if binding:
        obj["spec"] = {"binding": binding}
    return encode_body(obj)


def a_record(key: str, revision: int, position: int = 0, **of_body: object) -> Record:
    return Record(key, revision, position, a_body(key, **of_body))  # type: ignore[arg-type]


def a_put(key: str, **of_body: object) -> Put:
    return Put(key, a_body(key, **of_body))  # type: ignore[arg-type]


def creating(*keys: str) -> Transaction:
    return Transaction(dict.fromkeys(keys, 0), [a_put(key) for key in keys])


def deleting(key: str, mod_revision: int) -> Transaction:
    return Transaction({key: mod_revision}, [Delete(key)])


def put_event(key: str, revision: int, position: int = 0, **of_body: object) -> RawEvent:
    return RawEvent(key, a_record(key, revision, position, **of_body), revision, position)


def removal(key: str, revision: int, position: int = 0) -> RawEvent:
    return RawEvent(key, None, revision, position)


def versions(events: Sequence[Event]) -> list[int]:
    return [event.resource_version for event in events]


async def take(subscription: Subscription, count: int, timeout_seconds: float = 5.0) -> list[Event]:
    """Returns the next `count` events of a subscription, or fewer if it times out."""
    events: list[Event] = []
    while len(events) < count:
        more = await subscription.next(timeout_seconds)
        if not more:
            break
        events += more
    return events


def a_stack(
    backend: Backend,
    commit: Commit,
    *,
    settings: ReflectorSettings = QUICK,
    limits: CacheLimits = DEFAULT_LIMITS,
    timeouts: ReadTimeouts = READ_TIMEOUTS,
) -> Stack:
    return build(
        backend=backend,
        commit=commit,
        max_operations=128,
        extracts=EXTRACTS,
        monotonic=time.monotonic,
        jitter=random.Random(7).random,
        limits=limits,
        settings=settings,
        timeouts=timeouts,
    )


@asynccontextmanager
async def running(
    backend: Backend,
    commit: Commit,
    *,
    settings: ReflectorSettings = QUICK,
    limits: CacheLimits = DEFAULT_LIMITS,
    timeouts: ReadTimeouts = READ_TIMEOUTS,
) -> AsyncIterator[Stack]:
    """Yields a storage stack once its reflector is running and its cache is loaded."""
    stack = a_stack(backend, commit, settings=settings, limits=limits, timeouts=timeouts)
    # A TaskGroup isn't used here, because it would wrap the test's failed assertions in an exception group.
    reflecting = asyncio.ensure_future(stack.reflector.run())
    try:
        assert await stack.reflector.wait_until_synced(10.0)
        yield stack
    finally:
        reflecting.cancel()
        await asyncio.wait([reflecting])
    assert reflecting.cancelled(), reflecting.exception()
