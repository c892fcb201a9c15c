"""Reads a bill's records of past days from etcd, and can pass a month's on to the next stretch of pages.

One record has a whole month of an account, but one day of a large bill fills a stretch (see `pages.py`). So each
stretch needs the same records again. They are kept compressed, because their amounts mostly repeat from day to day.
`KeptStretch` drops them when the history changes.
"""

import zlib
from collections.abc import Callable, Mapping, Sequence
from dataclasses import replace
from itertools import batched
from typing import Final

from apis.meta.storage.record import Record
from quotaapi.apiserver.pacing import pause
from storage.interface import Backend
from storage.paging import read_pages

_KEYS_PER_READ: Final = 100
"""The number of records to read at once. They usually take 400 KB."""

_ENTRY_BYTES: Final = 400
"""The memory for a kept record or key, without the record's body."""

type PackedMonth = Mapping[str, Sequence[Record]]
"""The result of reading each key or prefix. The records' bodies are compressed."""


class HistoryReader:
    """Reads whatever `packed` lacks from etcd. Its coroutines raise storage errors."""

    def __init__(self, backend: Backend, packed: PackedMonth | None = None) -> None:
        self._backend = backend
        self._packed = packed or {}
        self._of_month: dict[str, Sequence[Record]] = {}

    def begin_month(self) -> None:
        """Forgets what has been read so far."""
        self._of_month = {}

    async def range(self, prefix: str, is_wanted: Callable[[Record], bool] | None = None) -> list[Record]:
        """Returns the wanted records under a prefix. All of a bill's readers must want the same ones."""
        records = await self._unpacked(prefix)
        if prefix not in self._packed:
            async for page in read_pages(self._backend, prefix, revision=0):
                records += filter(is_wanted, page)
                await pause()
        self._of_month[prefix] = tuple(records)
        return records

    async def read(self, keys: Sequence[str]) -> list[Record]:
        """Returns the records of those keys that exist."""
        for key in keys:
            self._of_month[key] = await self._unpacked(key)
        for some in batched((key for key in keys if key not in self._packed), _KEYS_PER_READ, strict=False):
            _, snapshots = await self._backend.read(some)
            self._of_month |= {key: [found.record] for key, found in snapshots.items() if found.record is not None}
            await pause()
        return [record for key in keys for record in self._of_month[key]]

    async def packed(self) -> PackedMonth:
        """Returns what has been read since `begin_month`, for another reader."""
        return {
            name: self._packed[name] if name in self._packed else await _compressed(records)
            for name, records in self._of_month.items()
        }

    async def _unpacked(self, name: str) -> list[Record]:
        records = []
        for record in self._packed.get(name, ()):
            records.append(replace(record, body=zlib.decompress(record.body)))
            await pause()
        return records


def footprint(month: PackedMonth) -> int:
    """Estimates the bytes of memory that a month takes."""
    bodies = [len(record.body) for records in month.values() for record in records]
    return _ENTRY_BYTES * (len(month) + len(bodies)) + sum(bodies)


async def _compressed(records: Sequence[Record]) -> list[Record]:
    compressed = []
    for record in records:
        compressed.append(replace(record, body=zlib.compress(record.body, zlib.Z_BEST_SPEED)))
        await pause()
    return compressed
