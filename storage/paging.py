"""Reads long key ranges from etcd page by page, with bounded memory and in roughly linear time.

**Memory.** etcd can limit a response only by the number of keys, and decoding a response takes about ten
times as much memory as the records in it. The number of keys per page is therefore adapted to the size of the
records in the previous page.

**Time.** Regardless of the limit, etcd counts all keys up to the end of the requested range. If every request
extended to the end of a long range, reading that range would take quadratic time. So requests use a closer
end key where possible.

Suppose that the range is `shoots/`, and that all keys in a page start with `shoots/a`. More keys with that
prefix usually follow, so the next requests end at `shoots/b`. When those keys run out, the reader returns to
the whole range. etcd then counts the whole range about twice for each character that can follow `shoots/`,
instead of once per page.
"""

from collections.abc import AsyncIterator, Sequence
from typing import Final

from apis.meta.storage.record import Record
from storage.interface import Backend

FIRST_PAGE_KEYS: Final = 16
"""The number of keys in the first range request. Its response shows how large the records are."""

MAX_PAGE_KEYS: Final = 200
"""The default maximum number of keys in one range request."""

PAGE_BYTES: Final = 4 * 1024 * 1024
"""The approximate size of the records in one range request."""

_SHORT_RANGE_PAGES: Final = 10
"""A range of up to this many pages is read without splitting it into smaller ranges.

Splitting saves etcd from counting keys repeatedly, but for a short range the extra requests would cost more
than that.
"""


def next_page_keys(records: Sequence[Record], max_keys: int) -> int:
    """Returns how many keys to request next, assuming that all records are as large as the largest in `records`."""
    largest = max(len(record.body) for record in records)
    return max(1, min(max_keys, PAGE_BYTES // max(largest, 1)))


async def read_pages(
    backend: Backend, prefix: str, *, revision: int, end_before: str = "", max_keys: int = MAX_PAGE_KEYS
) -> AsyncIterator[Sequence[Record]]:
    """Yields the records under `prefix` in key order, one non-empty page at a time.

    If `end_before` is given, that key and all later ones are neither read nor counted. A page contains at
    most `max_keys` records, which bounds the memory use when large records suddenly follow small ones. Raises
    the same errors as `Backend.range`.
    """
    ends = [end_before]  # the end keys of the nested ranges being read, widest first
    start_after = ""
    limit = min(FIRST_PAGE_KEYS, max_keys)
    while ends:
        page = await backend.range(prefix, start_after=start_after, end_before=ends[-1], limit=limit, revision=revision)
        if not page.records:
            ends.pop()
            continue
        yield page.records
        shared = _common_prefix(start_after, page.records[-1].key)
        if not page.more:
            ends.pop()
        elif page.count > _SHORT_RANGE_PAGES * max_keys and len(shared) > len(prefix):
            nearer_end = shared[:-1] + chr(ord(shared[-1]) + 1)
            if not ends[-1] or nearer_end < ends[-1]:
                ends.append(nearer_end)
        start_after = page.records[-1].key
        limit = next_page_keys(page.records, max_keys)


def _common_prefix(first: str, second: str) -> str:
    for index, character in enumerate(first):
        if not second.startswith(character, index):
            return first[:index]
    return first
