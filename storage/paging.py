"""Reads long ranges in pages, with bounded memory and in about linear time.

**Memory.** etcd limits a range only by its number of keys, and decoding an answer takes about ten times the memory of
its records. So the number of keys in a page follows the size of the records that were read last.

**Time.** Whatever the limit, etcd counts all keys up to the end of the range that it is asked for. If every request
reached to the end of a long range, reading it would take quadratic time. So requests get a nearer end. Keys are paths,
and when a whole page shares a prefix, more keys with that prefix usually follow. The reader finishes that prefix
before it returns to the wider range, like a walk through a directory tree. etcd then counts a wide range about twice for
each branch instead of once for each page, and a range has at most one branch for each character that can come next.
"""

from collections.abc import AsyncIterator, Sequence
from os.path import commonprefix
from typing import Final

from apis.meta.storage.record import Record
from storage.interface import Backend

FIRST_PAGE_KEYS: Final = 16
"""The number of keys in the first range request, which shows how large the records are."""

MAX_PAGE_KEYS: Final = 200
"""The default maximum number of keys in one range request."""

PAGE_BYTES: Final = 4 * 1024 * 1024
"""The approximate size of the records in one range request."""

_SHORT_RANGE_PAGES: Final = 10
"""A range of up to this many pages is not narrowed, because the extra requests would cost more than the counting."""


def next_page_keys(records: Sequence[Record], max_keys: int) -> int:
    """Returns how many keys to request after a page of `records`, if all are as large as its largest."""
    largest = max(len(record.body) for record in records)
    return max(1, min(max_keys, PAGE_BYTES // max(largest, 1)))


async def read_pages(
    backend: Backend,
    prefix: str,
    *,
    revision: int,
    end_before: str = "",
    max_keys: int = MAX_PAGE_KEYS,
) -> AsyncIterator[Sequence[Record]]:
    """Yields the records under a prefix in key order, in pages that are never empty.

    If `end_before` is given, keys from there on are neither read nor counted. No page has more than `max_keys` records,
    which bounds the memory if large records suddenly follow small ones. Raises the errors of `Backend.range`.
    """
    ends = [end_before]  # of the ranges that are being read, from the widest to the narrowest
    start_after = ""
    limit = min(FIRST_PAGE_KEYS, max_keys)
    while ends:
        page = await backend.range(
            prefix, start_after=start_after, end_before=ends[-1], limit=limit, revision=revision
        )
        if not page.records:
            ends.pop()
            continue
        yield page.records
        shared = commonprefix([start_after, page.records[-1].key])  # noqa: RUF071 (not a file path)
        if not page.more:
            ends.pop()
        elif page.count > _SHORT_RANGE_PAGES * max_keys and len(shared) > len(prefix):
            nearer_end = shared[:-1] + chr(ord(shared[-1]) + 1)
            if not ends[-1] or nearer_end < ends[-1]:
                ends.append(nearer_end)
        start_after = page.records[-1].key
        limit = next_page_keys(page.records, max_keys)
