"""Lets a test keep new selectors from being applied, which otherwise takes a moment. It extends `set_clock`."""

import sys
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import Any
from unittest.mock import patch

from tests.helpers.server import set_clock

_RETRY_SECONDS = 0.1


class HeldSelection:
    """`program` runs a server with the given clock. Its controller pauses while the file `path` exists."""

    def __init__(self, path: Path, clock: set_clock.SetClock) -> None:
        self._path = path
        self.program: Sequence[str] = ("-m", __name__, str(path), *clock.program()[2:])

    @contextmanager
    def held(self) -> Iterator[None]:
        self._path.touch()
        try:
            yield
        finally:
            self._path.unlink()


def _serve(path: str, *arguments: str) -> int:
    from quotaapi.controllers.quotas.namespace_selection import _Selections

    reconcile = _Selections.reconcile
    is_held = Path(path).exists

    async def unless_held(selections: Any, key: str) -> object:
        return _RETRY_SECONDS if is_held() else await reconcile(selections, key)

    with patch.object(_Selections, "reconcile", unless_held):
        return set_clock.serve(*arguments)


if __name__ == "__main__":
    sys.exit(_serve(*sys.argv[1:]))
