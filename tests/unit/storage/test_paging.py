"""Long ranges are read in pages that are bounded in bytes."""

from typing import Any

from apis.meta.storage.record import encode_body
from apis.meta.storage.transaction import Put, Transaction
from storage.interface import ListOptions, RawPage
from storage.paging import FIRST_PAGE_KEYS, PAGE_BYTES, read_pages
from storage.versioner import list_version
from tests.builders import a_shoot
from tests.fakes.memory_backend import MemoryBackend
from tests.storage_kit import SHOOTS, running, shoot_key


class MeasuredBackend(MemoryBackend):
    largest_page = 0

    async def range(self, prefix: str, **options: Any) -> RawPage:
        page = await super().range(prefix, **options)
        self.largest_page = max(self.largest_page, sum(len(each.body) for each in page.records))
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
        assert len(stack.cache.entries(SHOOTS)) == 60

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
