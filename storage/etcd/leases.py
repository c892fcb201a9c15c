"""etcd leases, which keep a key alive for as long as its owner keeps renewing the lease.

The key acts as a lock that is released automatically if its owner disappears. However, an owner that was
paused may not have noticed that its lease has expired. To be safe, each of the owner's writes requires that
the key still has its original mod_revision. The write then fails if the key is gone or belongs
to somebody else.
"""

from apis.meta.storage.transaction import Unavailable
from storage.etcd import records, wire
from storage.etcd.errors import Unanswered
from storage.etcd.store import EtcdStore


class EtcdLeases:
    """A client for etcd's lease API. A lost response requires no cleanup, because leases expire on their own."""

    def __init__(self, store: EtcdStore, *, timeout_seconds: float = 3.0) -> None:
        self._store = store
        self._timeout_seconds = timeout_seconds

    async def grant(self, ttl_seconds: int) -> str:
        """Creates a lease and returns its ID. Raises Unavailable."""
        answer = await self._call("/lease/grant", {"TTL": str(ttl_seconds)})
        return str(answer["ID"])

    async def keep_alive(self, lease: str) -> float:
        """Renews a lease and returns its time to live in seconds, or 0 if it has expired. Raises Unavailable."""
        answer = await self._call("/lease/keepalive", {"ID": lease})
        return float(wire.number(answer.get("result", {}), "TTL"))

    async def revoke(self, lease: str) -> None:
        """Revokes a lease and deletes its keys. Raises Unavailable on failure, or if the lease has already expired."""
        await self._call("/lease/revoke", {"ID": lease})

    async def holder(self, key: str) -> int:
        """Returns the mod_revision of `key`, or 0 if nobody holds the key. Raises Unavailable.

        The mod_revision identifies the current holder. It is the number that `take` returned to that holder.
        """
        _, found = await self._store.read([key])
        return found[key].mod_revision

    async def take(self, key: str, lease: str, body: bytes) -> int:
        """Creates `key` and attaches it to a lease.

        Returns the key's mod_revision, or 0 if somebody else holds the key.

        If this raises Unavailable, the key may still have been created, so `lease` must not be used again.
        """
        name = wire.b64(self._store.full_key(key))
        value = wire.b64(records.write_id(0, records.new_txn_id()) + b"}\n" + body)
        request = (
            b'{"compare":[{"key":"%b","target":"MOD","result":"EQUAL","mod_revision":"0"}],'
            b'"success":[{"request_put":{"key":"%b","value":"%b","lease":"%b"}}],'
            b'"failure":[{"request_range":{"key":"%b"}}]}' % (name, name, value, lease.encode(), name)
        )
        answer = await self._send("/kv/txn", request)
        if answer.get("succeeded"):
            return wire.revision_of(answer)
        # If a proxy sent the request twice, the key exists with this lease.
        for found in answer["responses"][0]["response_range"].get("kvs", ()):
            if found.get("lease") == lease:
                return wire.number(found, "mod_revision")
        return 0

    async def _call(self, method: str, message: wire.Message) -> wire.Message:
        return await self._send(method, wire.encode(message))

    async def _send(self, method: str, body: bytes) -> wire.Message:
        try:
            answer = await self._store.client.call(method, body, timeout_seconds=self._timeout_seconds)
        except Unanswered as error:
            raise Unavailable(str(error)) from error
        self._store.observe(answer.get("result", answer))
        return answer
