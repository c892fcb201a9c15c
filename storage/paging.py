"""Reads ranges in pages of about the same size in bytes.

etcd limits a range only by its number of keys, and decoding an answer takes about ten times the memory of its records.
So the number of keys follows the size of the records that were read last.
"""

from collections.abc import AsyncIterator, Sequence
from typing import Final

from apis.meta.storage.record import Record
from storage.interface import Backend

FIRST_PAGE_KEYS: Final = 16
"""The number of keys in the first range request, which shows how large the records are."""

PAGE_BYTES: Final = 4 * 1024 * 1024
"""The approximate size of the records in one range request."""


def next_page_keys(records: Sequence[Record], max_keys: int) -> int:
    """Returns how many keys to request after a page of `records`, if all are as large as its largest."""
    largest = max(len(record.body) for record in records)
    return max(1, min(max_keys, PAGE_BYTES // max(largest, 1)))


async def read_pages(
    backend: Backend, prefix: str, *, revision: int, max_keys: int
) -> AsyncIterator[Sequence[Record]]:
    """Yields the records under a prefix, page by page. Raises the errors of `Backend.range`.

    `max_keys` bounds the one page in which large records follow small ones.
    """
    start_after, keys = "", min(FIRST_PAGE_KEYS, max_keys)
    while True:
        page = await backend.range(prefix, start_after=start_after, limit=keys, revision=revision)
        yield page.records
        if not page.more or not page.records:
            return
        start_after, keys = page.records[-1].key, next_page_keys(page.records, max_keys)
