"""Direct access to a server's records in etcd."""

from collections.abc import AsyncIterator, Sequence
from contextlib import asynccontextmanager

from storage.etcd.client import Client
from storage.etcd.store import EtcdStore


@asynccontextmanager
async def open_backend(endpoints: Sequence[str], *, prefix: str = "/registry") -> AsyncIterator[EtcdStore]:
    client = Client(endpoints)
    try:
        yield EtcdStore(client, prefix=prefix)
    finally:
        await client.close()
