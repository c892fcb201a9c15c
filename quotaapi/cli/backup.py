"""The `quotaapi backup` and `quotaapi restore` commands."""

import argparse
import asyncio
import os
import sys
from collections.abc import Sequence
from datetime import UTC, datetime
from pathlib import Path
from typing import Final

from apis.meta.storage.transaction import Unavailable
from quotaapi.cli.etcd_flags import add_etcd_flags, check_etcd_flags, etcd_client
from quotaapi.cli.parser import CommandParser, positive
from storage.etcd import snapshot
from storage.etcd.releases import EmbeddedEtcdError

_ABOUT_BACKUP: Final = (
    "Save a snapshot of all data in etcd to a file, in the same format as `etcdctl snapshot "
    "save`. You can do this while the servers are running."
)
_ABOUT_RESTORE: Final = (
    "Restore a backup into a new data directory, for a server with an embedded etcd. Afterwards, "
    "start the server with that directory. Backups do not contain certificates, so the server "
    "generates new ones."
)

_DATED_NAME: Final = "quotaapi-%Y%m%dT%H%M%SZ.db"
_DATED_PATTERN: Final = "quotaapi-????????T??????Z.db"


def run(command: str, arguments: Sequence[str]) -> int:
    """Runs `backup` or `restore`, and returns the exit code."""
    try:
        if command == "backup":
            _backup(_backup_options(arguments))
        else:
            _restore(_restore_options(arguments))
    except (snapshot.SnapshotError, EmbeddedEtcdError, Unavailable, OSError) as error:
        print(f"quotaapi {command}: {error}", file=sys.stderr)
        return 1
    return 0


def _backup_options(arguments: Sequence[str]) -> argparse.Namespace:
    parser = CommandParser("quotaapi backup", description=_ABOUT_BACKUP)
    parser.add_argument("path", type=Path, metavar="PATH", help="the file to write or replace")
    parser.add_argument(
        "--keep", type=positive, metavar="N",
        help="treat PATH as a directory: add a backup with a timestamp in its name, then delete "
        "all but the newest N",
    )  # fmt: skip
    add_etcd_flags(parser)
    options = parser.parse_args(arguments)
    check_etcd_flags(parser, options)
    return options


def _backup(options: argparse.Namespace) -> None:
    file = options.path / datetime.now(UTC).strftime(_DATED_NAME) if options.keep else options.path
    size = asyncio.run(_save(options, file))
    print(f"saved {options.etcd_servers or options.data_dir} to {file} ({size:,} bytes)")
    if options.keep:
        _delete_old(options.path, options.keep)


async def _save(options: argparse.Namespace, file: Path) -> int:
    async with etcd_client(options) as client:
        return await snapshot.save(client, file)


def _delete_old(directory: Path, keep: int) -> None:
    """Deletes all but the newest `keep` backups.

    An interrupted run can leave a partial file behind. Such a file is deleted too, if it is older than every
    remaining backup.
    """
    oldest_kept = sorted(directory.glob(_DATED_PATTERN))[-keep:][0]
    for pattern in (_DATED_PATTERN, f"{_DATED_PATTERN}.*.partial"):
        for file in sorted(directory.glob(pattern)):
            if file < oldest_kept:
                file.unlink()
                print(f"deleted {file}")


def _restore_options(arguments: Sequence[str]) -> argparse.Namespace:
    parser = CommandParser("quotaapi restore", description=_ABOUT_RESTORE)
    parser.add_argument("file", type=Path, metavar="FILE", help="the backup file to restore")
    parser.add_argument(
        "--data-dir", type=Path, metavar="DIR", default=Path("quotaapi.data"),
        help="the server's data directory (default quotaapi.data)",
    )  # fmt: skip
    return parser.parse_args(arguments)


def _restore(options: argparse.Namespace) -> None:
    snapshot.restore(options.file, options.data_dir / "etcd", os.environ)
    print(f"restored {options.file}; start the server with --data-dir {options.data_dir}")
