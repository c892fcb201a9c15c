"""Runs the program in `set_clock`, but the first server to backdate gets stuck after it has stopped one claim.

That server writes its process ID to the file `stuck`, next to the clock's file.
"""

import asyncio
import os
import sys
from collections.abc import Awaitable, Callable, Sequence
from pathlib import Path
from unittest.mock import patch

from quotaapi.controllers.metering import silent_clusters
from tests.helpers.server.set_clock import serve


async def _for_each(items: Sequence[object], work: Callable[[object], Awaitable[None]], **_options: int) -> None:
    stuck = Path(sys.argv[1]).with_name("stuck")
    for item in items:
        await work(item)
        if not stuck.exists():
            stuck.write_text(str(os.getpid()))
            await asyncio.Event().wait()


if __name__ == "__main__":
    with patch.object(silent_clusters, "for_each", _for_each):
        sys.exit(serve(*sys.argv[1:]))
