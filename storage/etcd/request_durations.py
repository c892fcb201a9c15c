"""Metrics for the number and duration of etcd requests, by operation and resource."""

import time
from collections.abc import Awaitable, Iterable
from functools import lru_cache

from prometheus_client import Counter, Histogram

from apis.meta import metrics
from apis.meta.storage.keys import group_resource_of
from apis.meta.storage.transaction import Put, Transaction

_REQUESTS = metrics.counter(
    "etcd_requests_total",
    "Number of objects read or written by requests to etcd. A list counts as one.",
    ("operation", "group", "resource"),
)
_DURATION = metrics.histogram(
    "etcd_request_duration_seconds",
    "Duration of requests to etcd in seconds, recorded once for each object that a request reads or writes.",
    ("operation", "group", "resource"),
    buckets=metrics.REQUEST_SECONDS,
)


async def timed[T](operation: str, keys: Iterable[str], reading: Awaitable[T]) -> T:
    """Awaits an etcd read, and records its duration once for each key or prefix in `keys`."""
    started = time.monotonic()
    try:
        return await reading
    finally:
        seconds = time.monotonic() - started
        for key in keys:
            observe(operation, key, seconds)


def observe_writes(transaction: Transaction, seconds: float) -> None:
    for write in transaction.writes:
        operation = "delete"
        if isinstance(write, Put):
            operation = "update" if transaction.guards[write.key] else "create"
        observe(operation, write.key, seconds)


def observe(operation: str, key: str, seconds: float) -> None:
    requests, duration = _series(operation, *group_resource_of(key))
    requests.inc()
    duration.observe(seconds)


@lru_cache
def _series(*labels: str) -> tuple[Counter, Histogram]:
    return _REQUESTS.labels(*labels), _DURATION.labels(*labels)
