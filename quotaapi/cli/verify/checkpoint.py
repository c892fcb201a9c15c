"""Stores the revision from which `quotaapi verify --continue` resumes."""

import logging
from typing import Final

from apis.meta.encoding.codec import decode_json, encode
from apis.meta.storage.keys import INTERNAL
from storage.etcd.store import EtcdStore
from storage.interface import Expired

_CHECKPOINT: Final = INTERNAL + "verified"
"""The key that stores the revision at which the last `quotaapi verify --continue` ended.

Because it is kept in etcd, it stays correct after a restore, and a CronJob doesn't need a volume for it.
"""

_log = logging.getLogger(__name__)


async def load_checkpoint(store: EtcdStore) -> int:
    """Returns the stored revision from which to resume. Raises Unavailable.

    Returns 0 if no revision is stored, or if etcd has compacted that revision.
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
