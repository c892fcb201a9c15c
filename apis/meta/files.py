"""Checks whether a file exists, without hiding errors.

Since Python 3.14, the methods of `Path` with the same names return False for a file that can't be reached, for example
in another user's directory. Use these functions wherever a missing file is skipped, replaced or reported as missing.
They follow links, and raise OSError unless they can tell.
"""

import stat
from pathlib import Path


def exists(path: Path) -> bool:
    return _mode(path) is not None


def is_dir(path: Path) -> bool:
    return stat.S_ISDIR(_mode(path) or 0)


def is_file(path: Path) -> bool:
    return stat.S_ISREG(_mode(path) or 0)


def may_exist(path: Path) -> bool:
    """Like `exists`, but returns True instead of raising an error. Use it if reading the file reports that error."""
    try:
        return exists(path)
    except OSError:
        return True


def _mode(path: Path) -> int | None:
    try:
        return path.stat().st_mode
    except FileNotFoundError:
        return None
