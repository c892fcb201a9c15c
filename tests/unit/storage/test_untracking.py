"""What the watch cache holds is hidden from the cyclic garbage collector, and still freed."""

import gc
import sys
from collections import Counter

from apis.transactions.record import Header, Record
from storage.cache.untracking import untrack
from storage.cache.watch_cache import WatchCache
from storage.interface import RawEvent
from tests.storage_kit import EXTRACTS, a_body, shoot_key


def tracked() -> Counter[str]:
    gc.collect()
    names = (type(each).__name__ for each in gc.get_objects())
    return Counter(n for n in names if n in ("Record", "Header", "Facts", "Event", "CachedObject"))


def stored(key: str, revision: int, body: bytes) -> RawEvent:
    return RawEvent(key, Record(key, revision, 0, body, Header(count=revision)), revision, 0)


def test_writes_leave_no_values_for_a_full_collection_to_scan() -> None:
    cache, before = WatchCache(EXTRACTS), tracked()

    cache.load(1, [Record(shoot_key("old"), 1, 0, a_body("old"))])
    cache.apply(2, [stored(shoot_key("new"), 2, a_body("new")), stored(".ledger/a", 2, b"{}")])
    cache.apply(3, [stored(shoot_key("new"), 3, a_body("new", labels={"a": "b"}))])
    cache.apply(4, [RawEvent(shoot_key("old"), None, 4, 0)])

    assert tracked() - before == Counter()


def test_what_leaves_the_cache_and_its_window_is_freed() -> None:
    cache, key = WatchCache(EXTRACTS, window=2), shoot_key("a")
    body = a_body(key)
    references = sys.getrefcount(body)

    cache.apply(1, [stored(key, 1, body)])
    assert sys.getrefcount(body) > references
    for revision in range(2, 1_000):
        cache.apply(revision, [stored(key, revision, a_body(key))])

    assert sys.getrefcount(body) == references


def test_any_value_may_be_passed_twice() -> None:
    value = Header()

    untrack(None, "text", 1, value, value)

    assert not gc.is_tracked(value)
