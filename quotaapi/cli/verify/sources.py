"""Opens the etcd that a verification reads, by its URLs or its data directory, and keeps the checkpoint."""

import logging
import ssl
from collections.abc import AsyncIterator, Sequence
from contextlib import asynccontextmanager
from pathlib import Path
from typing import Final

from apis.meta.encoding.codec import decode_json, encode
from apis.meta.storage.keys import INTERNAL
from quotaapi.cli.verify.revisions import Unreadable
from storage.etcd.client import Client
from storage.etcd.embedded import EmbeddedEtcd, running_endpoint
from storage.etcd.releases import EmbeddedEtcdError
from storage.etcd.store import EtcdStore
from storage.interface import Expired


@asynccontextmanager
async def open_backend(
    endpoints: Sequence[str], *, prefix: str = "/registry", tls: ssl.SSLContext | None = None
) -> AsyncIterator[EtcdStore]:
    client = Client(endpoints, tls=tls)
    try:
        yield EtcdStore(client, prefix=prefix)
    finally:
        await client.close()


@asynccontextmanager
async def embedded_endpoint(data_dir: Path) -> AsyncIterator[str]:
    """Yields the URL of the embedded etcd, which is started for the block if no server runs it.

    Raises Unreadable.
    """
    directory = (data_dir / "etcd").absolute()
    if (running := running_endpoint(directory)) is not None:
        yield running
        return
    if not (directory / "etcd" / "member").is_dir():
        raise Unreadable(f"{data_dir} has no data of an embedded etcd")
    etcd = EmbeddedEtcd(directory)
    try:
        await etcd.start()
    except EmbeddedEtcdError as error:
        raise Unreadable(str(error)) from error
    try:
        yield etcd.endpoint
    finally:
        await etcd.stop()


_CHECKPOINT: Final = INTERNAL + "verified"
"""Holds the revision at which the last `quotaapi verify --continue` ended. It is kept in etcd, so it
is still right after a restore, and a CronJob needs no volume."""

_log = logging.getLogger(__name__)


async def load_checkpoint(store: EtcdStore) -> int:
    """Returns the revision from which to continue, or 0 if it is absent or compacted.

    Raises Unavailable.
    """
    _, found = await store.read([_CHECKPOINT])
    record = found[_CHECKPOINT].record
    if record is None:
        return 0
    revision: int = decode_json(record.body).value["revision"]
    try:
        await store.check_not_compacted(revision)
    except Expired:
        _log.warning("some revisions after %d were compacted before they were verified", revision)
        return 0
    return revision


async def save_checkpoint(store: EtcdStore, revision: int) -> None:
    """Stores the revision at which a verification ended. Raises Unavailable."""
    await store.put(_CHECKPOINT, encode({"revision": revision}))
