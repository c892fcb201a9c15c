"""Uncached writes: the later revision wins, and entries that the cache has passed are dropped."""

from apis.meta.storage.transaction import Snapshot
from storage.uncached_writes import UncachedWrites
from tests.helpers.etcd.storage_kit import a_record


class _Cache:
    revision = 10


def _seen(revision: int) -> Snapshot:
    return Snapshot("a", a_record("a", revision))


def test_an_entry_is_returned_until_the_cache_has_passed_it() -> None:
    cache = _Cache()
    uncached_writes = UncachedWrites(lambda: cache.revision)
    uncached_writes.learn(12, _seen(12))
    assert uncached_writes.later_than_cache("a") == _seen(12)
    cache.revision = 11
    assert uncached_writes.later_than_cache("a") == _seen(12)
    cache.revision = 12
    assert uncached_writes.later_than_cache("a") is None


def test_a_tombstone_has_the_revision_of_the_delete() -> None:
    uncached_writes = UncachedWrites(lambda: 10)
    uncached_writes.learn(12, _seen(12))
    uncached_writes.learn(13, Snapshot("a", None))
    assert uncached_writes.later_than_cache("a") == Snapshot("a", None)


def test_an_older_value_is_ignored() -> None:
    uncached_writes = UncachedWrites(lambda: 10)
    uncached_writes.learn(13, _seen(13))
    uncached_writes.learn(12, Snapshot("a", None))
    assert uncached_writes.later_than_cache("a") == _seen(13)


def test_revisions_are_compared_as_integers() -> None:
    uncached_writes = UncachedWrites(lambda: 9)
    uncached_writes.learn(10, _seen(10))
    assert uncached_writes.later_than_cache("a") == _seen(10)


def test_passed_entries_are_dropped_and_the_others_stay() -> None:
    cache = _Cache()
    uncached_writes = UncachedWrites(lambda: cache.revision)
    for number in range(11, 16):
        uncached_writes.learn(number, Snapshot(str(number), None))
    cache.revision = 13
    uncached_writes.drop_passed()
    assert len(uncached_writes) == 2
    assert uncached_writes.known("14") is not None


def test_a_value_that_the_cache_has_is_not_kept() -> None:
    uncached_writes = UncachedWrites(lambda: 10)
    uncached_writes.learn(10, _seen(10))
    assert len(uncached_writes) == 0


def test_the_oldest_entry_is_dropped_when_there_are_too_many() -> None:
    uncached_writes = UncachedWrites(lambda: 10, bound=2)
    for number in (11, 12, 13):
        uncached_writes.learn(number, Snapshot(str(number), None))
    assert uncached_writes.known("11") is None
    assert len(uncached_writes) == 2
