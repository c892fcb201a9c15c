"""Marks an embedded etcd's data as outdated once its server has moved to an external etcd.

That copy has the same ID as the live store, so nothing in it shows that it is old. A scheduled `backup --keep` with the
old flags would replace the good backups with it. The mark is a file among etcd's own, so it is copied and deleted
along with the data.
"""

import logging
import os
from collections.abc import Sequence
from pathlib import Path

from storage.etcd.embedded import data_directory
from storage.etcd.releases import EmbeddedEtcdError

_log = logging.getLogger(__name__)


def note_etcd_in_use(data_dir: Path, etcd_servers: Sequence[str]) -> None:
    """Records which etcd a server has loaded its data from. `etcd_servers` is empty for the embedded one."""
    mark = _mark(data_dir)
    if not os.path.isdir(mark.parent):  # Unlike `is_dir`, this tolerates a pod's lack of access to the directory.
        return
    try:
        if etcd_servers:
            mark.write_text(",".join(etcd_servers))
        elif mark.exists():
            _log.warning(
                "the data in %s may be outdated, because the previous server ran with --etcd-servers=%s",
                data_dir,
                mark.read_text(),
            )
            mark.unlink()
    except OSError as error:
        _log.warning("cannot record in %s which etcd is in use: %s", data_dir, error)


def require_current(data_dir: Path) -> None:
    """Raises EmbeddedEtcdError if the directory's last server used an external etcd. Also raises OSError."""
    mark = _mark(data_dir)
    if mark.exists():
        raise EmbeddedEtcdError(
            f"the data in {data_dir} is outdated, because its server has moved to an external etcd. Pass "
            f"--etcd-servers={mark.read_text()} instead of --data-dir. To use the old data anyway, delete {mark}"
        )


def _mark(data_dir: Path) -> Path:
    return data_directory(data_dir / "etcd") / "moved-to"
