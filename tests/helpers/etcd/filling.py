"""Writes many objects directly to etcd, because creating them through the API would take too long."""

import base64
import uuid
from contextlib import suppress

import aiohttp

from apis.meta.encoding import codec
from storage.etcd import wire
from storage.etcd.client import Client

KEY = "/registry/garden.sapcloud.io/quotas/garden-trial"
_AT_ONCE = 100


async def fill(etcd_url: str, count: int, *, like: str = "quota", padding: int = 0) -> None:
    """Store `count` copies of a quota in garden-trial. `padding`: the size of an annotation that each one gets."""
    found = await call(etcd_url, "kv/range", {"key": _encoded(f"{KEY}/{like}".encode())})
    head, _, body = base64.b64decode(found["kvs"][0]["value"]).partition(b"\n")
    quota = codec.decode_json(body).value
    if padding:
        quota["metadata"]["annotations"] = {"padding": "x" * padding}
    for start in range(0, count, _AT_ONCE):
        puts = []
        for number in range(start, min(start + _AT_ONCE, count)):
            name = f"{like}-{number:05}"
            quota["metadata"] |= {"name": name, "uid": str(uuid.UUID(int=number))}
            value = head.replace(b'"p":"000"', b'"p":"%03d"' % (number - start), 1)
            put = {"key": _encoded(f"{KEY}/{name}".encode()), "value": _encoded(value + b"\n" + codec.encode(quota))}
            puts.append({"request_put": put})
        await call(etcd_url, "kv/txn", {"success": puts})


def _encoded(data: bytes) -> str:
    return base64.b64encode(data).decode()


async def expire_leases(etcd_url: str) -> None:
    """Revokes all leases, so that a test needn't wait for that of a killed leader."""
    for lease in (await call(etcd_url, "lease/leases", {})).get("leases", ()):
        with suppress(AssertionError):  # The lease may have just expired.
            await call(etcd_url, "lease/revoke", {"ID": lease["ID"]})


async def call(etcd_url: str, method: str, body: dict[str, object]) -> dict[str, list[dict[str, str]]]:
    async with aiohttp.ClientSession() as session, session.post(f"{etcd_url}/v3/{method}", json=body) as answer:
        found: dict[str, list[dict[str, str]]] = await answer.json(content_type=None)
        assert answer.status == 200 or "compacted" in str(found), found
        return found


async def compact(etcd_url: str, revision: int = 0) -> None:
    """Compact etcd to `revision` (0: the newest)."""
    if not revision:
        newest = await call(etcd_url, "kv/range", {"key": "AA=="})
        revision = newest["header"]["revision"]  # type: ignore[call-overload]  # an object inside
    await call(etcd_url, "kv/compaction", {"revision": revision, "physical": True})


async def set_alarm(endpoint: str, action: str, alarm: str = "CORRUPT") -> None:
    """Raises (`ACTIVATE`) or clears (`DEACTIVATE`) an alarm in an etcd with one member."""
    client = Client([endpoint])
    try:
        (member,) = (await client.read("/cluster/member/list", b"{}"))["members"]
        request = {"action": action, "memberID": member["ID"], "alarm": alarm}
        await client.call("/maintenance/alarm", wire.encode(request))
    finally:
        await client.close()
