"""Reads and writes an etcd directly. Keys are relative to `/registry/`, in both kube-apiserver's and quotaapi's."""

import asyncio
from base64 import b64decode, b64encode
from collections.abc import Iterable
from itertools import islice

from hack.bench import clients
from hack.bench.servers import Etcd
from hack.bench.workloads import Object

_ROOT = "/registry/"
_PUTS_PER_TXN = 100
"""By default, etcd limits a transaction to 128 operations."""


def call(etcd: Etcd, path: str, body: Object) -> Object:
    return asyncio.run(clients.request(etcd, "POST", f"/v3/{path}", body))


def revision(etcd: Etcd) -> int:
    return int(call(etcd, "maintenance/status", {})["header"]["revision"])


def put(key: str, value: bytes) -> Object:
    """Returns the operation of a transaction that stores a value."""
    return {"request_put": {"key": _encoded(key), "value": b64encode(value).decode()}}


def put_all(etcd: Etcd, pairs: Iterable[tuple[str, bytes]]) -> None:
    puts = (put(key, value) for key, value in pairs)
    while batch := list(islice(puts, _PUTS_PER_TXN)):
        call(etcd, "kv/txn", {"success": batch})


def values(etcd: Etcd, prefix: str, **options: object) -> dict[str, bytes]:
    """Returns the values under a prefix, by key. `options` are further fields of etcd's RangeRequest."""
    found = call(etcd, "kv/range", {"key": _encoded(prefix), "range_end": _encoded(f"{prefix}\x7f"), **options})
    return {
        b64decode(pair["key"]).decode().removeprefix(_ROOT): b64decode(pair.get("value", ""))
        for pair in found.get("kvs", ())
    }


def _encoded(key: str) -> str:
    return b64encode(f"{_ROOT}{key}".encode()).decode()
