"""Naive quota admission, for comparison: every create charges the quota on its own.

Works like kube-apiserver before it batched: read the quota from a watch cache, add the charge, and write the quota's
status if its version has not changed. Otherwise wait, read the quota again and retry. Then write the object in a
separate transaction. A crash between the two writes leaves a charge without an object; this code does not repair it.
"""

import asyncio
import base64
import random
from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from typing import Any, Final

import aiohttp

from apis.meta.encoding.codec import decode_json, encode

PAUSE_SECONDS: Final = (0.070, 0.100)
"""Range of the random pause between two attempts. It is random so that requests do not collide again."""

_QUOTA: Final = "/naive/quotas/one"


class QuotaExceededError(Exception):
    """The limit is reached."""


@dataclass(slots=True)
class Costs:
    """`updates`: attempts to write the quota, of which `conflicts` failed. `transactions`: all etcd transactions."""

    updates: int = 0
    conflicts: int = 0
    transactions: int = 0
    reads: int = 0


@dataclass(frozen=True, slots=True)
class Seen:
    used: int
    mod_revision: int


class Naive:
    """Admission, cache and store on a real etcd, through its JSON gateway. `run` updates the cache."""

    def __init__(self, session: aiohttp.ClientSession, *, limit: int, rng: random.Random) -> None:
        self.costs = Costs()
        self._session = session
        self._limit = limit
        self._rng = rng
        self._cached = Seen(0, 0)
        self._filled = asyncio.Event()

    async def prepare(self) -> None:
        await self._call("kv/put", {"key": _key(_QUOTA), "value": _value(0)})

    async def run(self) -> None:
        """Watch the quota until cancelled."""
        self._cached = await self._read()
        self._filled.set()
        request = {"create_request": {"key": _key(_QUOTA)}}
        async with self._session.post("/v3/watch", data=encode(request)) as stream:
            async for line in stream.content:
                for event in decode_json(line).value["result"].get("events", ()):
                    self._cached = _seen(event["kv"])

    async def ready(self) -> None:
        await self._filled.wait()

    async def create(self, name: str, obj: Mapping[str, Any]) -> None:
        """Raises QuotaExceededError."""
        await self._charge()
        # Revision 0: the object must not exist yet.
        await self._compare_and_put(f"/naive/objects/{name}", 0, encode(obj))

    async def _charge(self) -> None:
        seen = self._cached
        # No limit on attempts: each conflict means that another create has succeeded.
        while seen.used < self._limit:
            self.costs.updates += 1
            value = str(seen.used + 1).encode()
            if await self._compare_and_put(_QUOTA, seen.mod_revision, value):
                return
            self.costs.conflicts += 1
            await asyncio.sleep(self._rng.uniform(*PAUSE_SECONDS))
            seen = await self._read()
        raise QuotaExceededError("exceeded quota")

    async def _read(self) -> Seen:
        self.costs.reads += 1
        answer = await self._call("kv/range", {"key": _key(_QUOTA)})
        return _seen(answer["kvs"][0])

    async def _compare_and_put(self, key: str, mod_revision: int, value: bytes) -> bool:
        self.costs.transactions += 1
        answer = await self._call(
            "kv/txn",
            {
                "compare": [{"key": _key(key), "target": "MOD", "mod_revision": str(mod_revision)}],
                "success": [
                    {"request_put": {"key": _key(key), "value": base64.b64encode(value).decode()}}
                ],
            },
        )
        return bool(answer.get("succeeded"))

    async def _call(self, method: str, request: Mapping[str, Any]) -> dict[str, Any]:
        async with self._session.post(f"/v3/{method}", data=encode(request)) as response:
            response.raise_for_status()
            answer: dict[str, Any] = decode_json(await response.read()).value
            return answer


async def burst(
    etcd_url: str, objects: Sequence[tuple[str, Mapping[str, Any]]], *, seed: int
) -> tuple[Costs, float]:
    """Create all objects at the same time. Returns the costs and the seconds until the last one is created."""
    async with aiohttp.ClientSession(etcd_url) as session:
        naive = Naive(session, limit=1_000_000, rng=random.Random(seed))  # noqa: S311 -- keeps no secret
        await naive.prepare()
        watching = asyncio.ensure_future(naive.run())
        try:
            await naive.ready()
            naive.costs = Costs()
            begin = asyncio.get_running_loop().time()
            await asyncio.gather(*(naive.create(name, obj) for name, obj in objects))
            return naive.costs, asyncio.get_running_loop().time() - begin
        finally:
            watching.cancel()
            with suppress(asyncio.CancelledError):
                await watching


def _seen(kv: Mapping[str, str]) -> Seen:
    return Seen(int(base64.b64decode(kv["value"])), int(kv["mod_revision"]))


def _key(key: str) -> str:
    return base64.b64encode(key.encode()).decode()


def _value(used: int) -> str:
    return base64.b64encode(str(used).encode()).decode()
