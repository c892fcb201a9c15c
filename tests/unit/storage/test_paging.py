"""Long ranges are read in pages that are bounded in bytes, and etcd does not count them again for every page."""

import asyncio
from collections.abc import Callable, Iterable
from hashlib import sha256
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from apis.meta.storage.keys import UNCACHED
from apis.meta.storage.record import encode_body
from apis.meta.storage.transaction import Put, Transaction
from storage.interface import ListOptions, RawPage
from storage.paging import FIRST_PAGE_KEYS, PAGE_BYTES, read_pages
from storage.versioner import list_version
from tests.helpers.etcd.storage_kit import SHOOTS, running, shoot_key
from tests.helpers.fakes.memory_backend import MemoryBackend
from tests.helpers.objects.builders import a_shoot


class MeasuredBackend(MemoryBackend):
    largest_page = 0

    async def range(self, prefix: str, **options: Any) -> RawPage:
        page = await super().range(prefix, **options)
        self.largest_page = max(self.largest_page, sum(len(record.body) for record in page.records))
        return page


async def holding(count: int, size: int) -> MeasuredBackend:
    backend = MeasuredBackend()
    body = encode_body(a_shoot() | {"padding": "x" * size})
    for number in range(count):
        key = shoot_key(f"s-{number:03}")
        await backend.commit(Transaction({key: 0}, [Put(key, body)]))
    return backend


async def test_small_records_are_read_in_pages_of_the_most_keys() -> None:
    backend = await holding(100, 10)

    pages = read_pages(backend, SHOOTS, revision=backend.revision, max_keys=50)

    assert [len(page) async for page in pages] == [16, 50, 34]


async def test_the_first_load_reads_large_records_a_few_at_a_time() -> None:
    backend = await holding(60, 200_000)

    async with running(backend, backend.commit) as stack:
        assert stack.cache.count(SHOOTS) == 60

    assert backend.largest_page <= PAGE_BYTES


async def test_small_records_do_not_make_a_list_read_all_large_ones_at_once() -> None:
    backend = await holding(300, 128_000)
    for number in range(FIRST_PAGE_KEYS + 1):
        key = shoot_key(f"a-{number}")
        await backend.commit(Transaction({key: 0}, [Put(key, encode_body(a_shoot()))]))
    version = list_version(backend.revision - 1)  # the cache has only the newest state

    async with running(backend, backend.commit) as stack:
        backend.largest_page = 0
        await stack.reader.list(SHOOTS, ListOptions(resource_version=version, match="Exact"))

    assert 0 < backend.largest_page <= 4 * PAGE_BYTES


def backend_with(keys: Iterable[str]) -> MemoryBackend:
    backend = MemoryBackend()
    for key in keys:
        backend.write(Transaction({}, [Put(key, b"{}")]))
    return backend


KEYS = st.text("ab/~", min_size=1, max_size=5)


@given(st.sets(KEYS, min_size=30), st.sampled_from(["", "a"]), st.just("") | KEYS)
def test_every_key_of_the_range_is_read_once_and_in_order(keys: set[str], prefix: str, end: str) -> None:
    backend = backend_with(keys)

    async def read() -> list[str]:
        pages = read_pages(backend, prefix, revision=backend.revision, end_before=end, max_keys=1)
        return [record.key async for page in pages for record in page]

    wanted = [key for key in keys if key.startswith(prefix) and (not end or key < end)]
    assert asyncio.run(read()) == sorted(wanted)


@pytest.mark.parametrize(
    "key_of",
    [
        lambda number: f"claims/team-{number // 7}/pod-{number}",
        lambda number: f"claims/team/{sha256(str(number).encode()).hexdigest()}",
        lambda number: f"claims/{number // 25}/{'long' * 50}-{number}",
    ],
    ids=["many namespaces", "random names", "long names"],
)
async def test_etcd_does_not_count_the_rest_of_a_long_range_for_every_page(key_of: Callable[[int], str]) -> None:
    count = 3000
    page_keys = 10
    backend = backend_with(map(key_of, range(count)))

    pages = read_pages(backend, "", revision=backend.revision, max_keys=page_keys)

    assert sum([len(page) async for page in pages]) == count
    counted_by_plain_paging = count * (count // page_keys) // 2
    assert backend.counted_keys < counted_by_plain_paging / 4
    assert backend.ranges < 1.5 * count / page_keys


async def test_the_first_load_neither_reads_nor_counts_uncached_keys() -> None:
    backend = backend_with([".hidden", *(f"{UNCACHED}days/{number}" for number in range(100))])

    async with running(backend, backend.commit):
        assert backend.counted_keys == 1
