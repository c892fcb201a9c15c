"""A window keeps many ordinary events, and few large ones."""

import gc
import tracemalloc
from collections.abc import Callable

import pytest

from apis.meta.storage.record import Header
from storage.cache.watch_cache import BYTES_PER_EVENT, WatchCache
from storage.etcd import records
from storage.interface import RawEvent
from tests.helpers.etcd.storage_kit import (
    EXTRACTS,
    QUOTAS,
    SHOOTS,
    a_body,
    a_record,
    put_event,
    removal,
    shoot_key,
    versions,
)

SIZE = 200
KEY = shoot_key("a")
LONG = {"text": "x" * 50_000}
MANY = {f"key-{number}": "value" for number in range(500)}
PRICE = {"cpu": "2", "gpu": "0", "memory": "8Gi"}
GRANT = {"metrics": {"cpu": "20"}, "days": 0}


def _stored(revision: int, header: Header) -> RawEvent:
    value = records.write_id(0, b"0" * 16) + records.rest(header, a_body(KEY))
    return RawEvent(KEY, records.decode(KEY, revision, value), revision, 0)


CHANGES: dict[str, Callable[[int], RawEvent]] = {
    "a long value": lambda at: put_event(KEY, at, labels=LONG, binding=f"b{at}"),
    "many labels": lambda at: put_event(KEY, at, labels=MANY, binding=f"b{at}"),
    "many prices": lambda at: _stored(at, Header(prices={"machines": dict.fromkeys(MANY, PRICE)})),
    "many grants": lambda at: _stored(at, Header(grants=dict.fromkeys(MANY, GRANT))),
}


@pytest.mark.slow
@pytest.mark.parametrize("change", CHANGES)
def test_large_events_take_no_more_memory_than_a_full_window(change: str) -> None:
    cache = WatchCache(EXTRACTS, window=SIZE)
    cache.load(1, ())
    tracemalloc.start()
    try:
        for revision in range(2, SIZE):
            cache.apply(revision, [CHANGES[change](revision)])
        gc.collect()
        kept, _ = tracemalloc.get_traced_memory()
    finally:
        tracemalloc.stop()

    assert kept < 2 * SIZE * BYTES_PER_EVENT
    floor = cache.floor(SHOOTS)
    assert cache.events_after(SHOOTS, floor - 1) is None
    later = versions(cache.events_after(SHOOTS, floor) or ())
    assert later == list(range(floor + 1000, SIZE * 1000, 1000)) != []


@pytest.mark.parametrize("change", [removal, put_event], ids=["deleted", "made small"])
def test_large_previous_values_count(change: Callable[[str, int], RawEvent]) -> None:
    keys = [shoot_key(f"s-{number:03}") for number in range(SIZE)]
    cache = WatchCache(EXTRACTS, window=SIZE)
    cache.load(1, [a_record(key, 1, labels=LONG) for key in keys])
    for revision, key in enumerate(keys, 2):
        cache.apply(revision, [change(key, revision)])

    assert 0 < cache.event_counts()[SHOOTS] < SIZE // 5


def test_ordinary_events_fill_the_window_again_after_large_ones() -> None:
    cache = WatchCache(EXTRACTS, window=SIZE)
    cache.load(1, ())
    for revision in range(2, 4 * SIZE):
        text = "x" * (50_000 if revision < SIZE else 3_000)
        cache.apply(revision, [put_event(KEY, revision, labels={"text": text})])

    assert cache.events_after(SHOOTS, 3 * SIZE * 1000) is not None


def test_the_bound_is_for_all_windows_and_the_largest_gives_way() -> None:
    cache = WatchCache(EXTRACTS, window=SIZE)
    cache.load(1, ())
    profiles = "garden.sapcloud.io/cloudprofiles/"
    for revision in range(2, SIZE):
        large = [put_event(key, revision, labels=LONG) for key in (KEY, f"{profiles}aws")]
        cache.apply(revision, [*large, put_event(f"{QUOTAS}garden-a/q", revision)])

    kept = {prefix: cache.event_counts()[prefix] for prefix in (SHOOTS, profiles, QUOTAS)}
    assert (kept[SHOOTS] + kept[profiles]) * len(LONG["text"]) < SIZE * BYTES_PER_EVENT
    assert kept[QUOTAS] == SIZE - 2
