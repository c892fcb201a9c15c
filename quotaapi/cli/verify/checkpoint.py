"""Stores the revision from which `quotaapi verify --continue` resumes."""

from typing import Final

from apis.meta.encoding.codec import decode_json, encode
from apis.meta.storage.keys import INTERNAL
from storage.etcd.store import EtcdStore

_CHECKPOINT: Final = INTERNAL + "verified"
"""The key that stores the revision at which the last `quotaapi verify --continue` ended.

Because it is kept in etcd, it stays correct after a restore, and a CronJob doesn't need a volume for it.
"""


async def load_checkpoint(store: EtcdStore) -> int:
    """Returns the stored revision from which to resume, or 0 if there is none. Raises Unavailable."""
    _, found = await store.read([_CHECKPOINT])
    record = found[_CHECKPOINT].record
    if record is None:
        return 0
    revision: int = decode_json(record.body).value["revision"]
    return revision


async def save_checkpoint(store: EtcdStore, revision: int) -> None:
    """Stores the revision at which a verification ended. Raises Unavailable."""
    await store.put(_CHECKPOINT, encode({"revision": revision}))
